//! Tests restore and verification on archives of a real state, with chunks cut and damaged as each test needs.

mod damage;
mod fixture;
mod forks;
mod states;
mod targets;
