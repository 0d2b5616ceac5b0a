//! The administrator: turns users on, and from then on gives rights and takes them away while their users work.

use cetera_check::generate::rights::{Account, Administration};

use super::line::{IoDice, Line, MS, between};
use crate::client::{Client, Io, News};

/// Shortest and longest pause between two changes.
const PAUSE_US: (u64, u64) = (50 * MS, 1_500 * MS);

/// The administrator.
pub struct Administrator {
    name: String,
    line: Line,
    administration: Administration,
    winding: bool,
}

impl Administrator {
    /// The client with this number, for these users.
    pub fn new(number: u32, accounts: &[Account], timeout_us: u64) -> Self {
        Self {
            name: format!("administrator-{number}"),
            line: Line::new(timeout_us, None),
            administration: Administration::new(accounts),
            winding: false,
        }
    }

    fn next(&mut self, io: &mut dyn Io) {
        if !self.winding {
            let request = self.administration.next(&mut IoDice(io));
            self.line.call(io, request);
        }
    }
}

impl Client for Administrator {
    fn on(&mut self, news: News, io: &mut dyn Io) {
        match news {
            News::Begin => self.next(io),
            News::Timer(token) => {
                if self.line.wakes(token) && self.line.is_free() {
                    self.next(io);
                }
            }
            News::Answer(id, outcome) => {
                if self.line.answered(io, id, &outcome).is_some() {
                    self.administration.note(&outcome);
                    let (low, high) = if self.administration.is_between() { PAUSE_US } else { (MS, 50 * MS) };
                    let pause = between(io, low, high);
                    self.line.sleep(io, pause);
                }
            }
            News::Broken(conn) => self.line.broken(conn),
            News::Watch(..) => {}
            News::Wind => self.winding = true,
        }
    }

    fn at_rest(&self) -> bool {
        self.winding && self.line.is_free()
    }

    fn name(&self) -> &str {
        &self.name
    }
}
