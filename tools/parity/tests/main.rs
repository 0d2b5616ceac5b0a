//! Tests the script runner and the recorded scripts.

mod runner;
mod scripts;
