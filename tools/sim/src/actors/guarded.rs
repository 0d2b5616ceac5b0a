//! A client whose rights come and go: it writes, reads and watches the keys that its role opens, whether it may or not.

use cetera_check::generate::rights::Account;
use cetera_check::history::Outcome;

use super::line::{IoDice, Line, MS, between};
use crate::client::{Client, Conn, Io, News, WatchKey};

/// The client.
pub struct GuardedClient {
    name: String,
    account: Account,
    line: Line,
    /// Where it watches.
    watches: Option<Conn>,
    watchers: WatchKey,
    /// Longest pause between two calls, microseconds.
    think_us: u64,
    winding: bool,
}

impl GuardedClient {
    /// The client with this number, which logs in as the user of `account`.
    pub fn new(number: u32, account: Account, think_us: u64, timeout_us: u64) -> Self {
        Self {
            name: format!("{}-{number}", account.user()),
            account,
            line: Line::new(timeout_us, None),
            watches: None,
            watchers: 0,
            think_us: think_us.max(1),
            winding: false,
        }
    }

    fn next(&mut self, io: &mut dyn Io) {
        if self.winding {
            return;
        }
        if io.pick(16) == 0 {
            self.watch(io);
        }
        let request = self.account.next(&mut IoDice(io));
        self.line.call(io, request);
    }

    /// Watches the keys of a role, in place of what it watched before.
    fn watch(&mut self, io: &mut dyn Io) {
        if let Some(conn) = self.watches.take() {
            io.close(conn);
        }
        let member = io.somewhere();
        let conn = io.connect(member);
        self.watches = Some(conn);
        self.watchers += 1;
        let request = self.account.watch(&mut IoDice(io));
        io.watch(conn, self.watchers, request, None);
    }
}

impl Client for GuardedClient {
    fn on(&mut self, news: News, io: &mut dyn Io) {
        match news {
            News::Begin => {
                let first = 1 + io.pick(self.think_us);
                self.line.sleep(io, first);
            }
            News::Timer(token) => {
                if self.line.wakes(token) && self.line.is_free() {
                    self.next(io);
                }
            }
            News::Answer(id, outcome) => {
                if self.line.answered(io, id, &outcome).is_some() {
                    let pause = match outcome {
                        // An outage is no reason to hammer.
                        Outcome::Unknown(_) => between(io, 10 * MS, 200 * MS),
                        _ => 1 + io.pick(2 * self.think_us),
                    };
                    self.line.sleep(io, pause);
                }
            }
            News::Broken(conn) => {
                self.line.broken(conn);
                self.watches = self.watches.filter(|watches| *watches != conn);
            }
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

    fn user(&self) -> &str {
        self.account.user()
    }
}
