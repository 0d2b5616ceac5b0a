//! Who keeps house where space is short: deletes what the general clients wrote, and compacts all history, again and again.

use cetera_check::history::{Outcome, Request};
use cetera_check::keys::{self, prefix_end};
use cetera_proto::etcdserverpb as pb;

use super::line::{Line, MS, SECOND, between};
use crate::client::{Client, Io, News};

/// Longest time between two compactions.
pub(crate) const PAUSE_US_MAX: u64 = 15 * SECOND;
/// Compactions at the end of the working day, a second apart: others have a last write to do.
const LAST_ROUNDS: u32 = 6;

/// The housekeeper.
pub struct Keeper {
    name: String,
    line: Line,
    /// Left to do before it rests; `None` while others work.
    left: Option<u32>,
}

impl Keeper {
    /// The client with this number, whose calls time out after `timeout_us`.
    pub fn new(number: u32, timeout_us: u64) -> Self {
        Self { name: format!("keeper-{number}"), line: Line::new(timeout_us, None), left: None }
    }

    fn delete(&mut self, io: &mut dyn Io) {
        let (key, range_end) = (keys::KV.into(), prefix_end(keys::KV));
        self.line.call(io, Request::DeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: false }));
    }

    fn pause(&mut self, io: &mut dyn Io) {
        let pause = match &mut self.left {
            None => between(io, SECOND, PAUSE_US_MAX),
            Some(0) => return,
            Some(left) => {
                *left -= 1;
                SECOND
            }
        };
        self.line.sleep(io, pause);
    }
}

impl Client for Keeper {
    fn on(&mut self, news: News, io: &mut dyn Io) {
        match news {
            News::Begin => self.pause(io),
            News::Timer(token) => {
                if self.line.wakes(token) && self.line.is_free() {
                    self.delete(io);
                }
            }
            News::Answer(id, outcome) => match (self.line.answered(io, id, &outcome), &outcome) {
                (None, _) => {}
                (Some(Request::DeleteRange(_)), Outcome::Done(response)) => {
                    let request = pb::CompactionRequest { revision: response.revision(), physical: false };
                    self.line.call(io, Request::Compact(request));
                }
                // Somebody else may have compacted.
                (Some(Request::Compact(_)), Outcome::Done(_) | Outcome::Refused(_)) => self.pause(io),
                _ => {
                    let again = between(io, 10 * MS, 200 * MS);
                    self.line.sleep(io, again);
                }
            },
            News::Broken(conn) => self.line.broken(conn),
            News::Watch(..) => {}
            News::Wind => {
                self.left = Some(LAST_ROUNDS);
                if self.line.is_free() {
                    self.delete(io);
                }
            }
        }
    }

    fn at_rest(&self) -> bool {
        self.left == Some(0) && self.line.is_free()
    }

    fn name(&self) -> &str {
        &self.name
    }
}
