//! Runs a member on a dedicated thread.

use std::ffi::OsString;
use std::path::Path;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cetera_config::flags::Stop;
use cetera_config::{Config, MemoryLimit};
use cetera_server::bootstrap::Machine;
use cetera_server::member::{Member, MemberEvent};

/// A running member, which stops when dropped.
pub(crate) struct Life {
    events: Sender<MemberEvent>,
    thread: Option<JoinHandle<Result<(), String>>>,
}

impl Life {
    /// Starts a member and waits until it is serving. No server code runs on the calling thread, which may belong to an
    /// async runtime.
    pub(crate) fn start(flags: &[OsString], directory: &Path, machine: &Machine) -> Result<Life, String> {
        let config = config(flags, directory)?;
        let machine = machine.clone();
        let (events, receiver) = mpsc::channel();
        let (serves, serving) = mpsc::channel();
        let publishes = events.clone();
        let run = move || {
            let mut member = Member::start(config, &machine, publishes)?;
            let served = member.serve(&receiver, || {
                // Unblock `start`.
                let _ = serves.send(());
            });
            drop(serves);
            let ended = member.stop(Duration::ZERO);
            served.and(ended)
        };
        let thread =
            thread::Builder::new().name("cetera-member".into()).spawn(run).map_err(|error| error.to_string())?;
        let mut life = Life { events, thread: Some(thread) };
        match serving.recv() {
            Ok(()) => Ok(life),
            Err(_) => Err(life.end().err().unwrap_or_else(|| "the server exited during startup".to_owned())),
        }
    }

    fn end(&mut self) -> Result<(), String> {
        // The member may already have exited.
        let _ = self.events.send(MemberEvent::Stop(0));
        match self.thread.take().map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(_)) => Err("the server panicked".to_owned()),
        }
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn config(flags: &[OsString], directory: &Path) -> Result<Config, String> {
    let config = Config::read(flags, std::iter::empty(), &mut Vec::new()).map_err(|stop| match stop {
        Stop::Usage(why) | Stop::Failure(why) => why,
        Stop::Help | Stop::HelpAll | Stop::Version => {
            "--help and --version cannot be used with a test server".to_owned()
        }
    })?;
    Ok(Config {
        data_dir: directory.to_owned(),
        // The cluster has no other members.
        listen_peer: Vec::new(),
        // The memory of this process mostly belongs to the tests, so only an explicit limit applies.
        memory_limit: match config.memory_limit {
            MemoryLimit::Auto => MemoryLimit::Off,
            limit => limit,
        },
        ..config
    })
}
