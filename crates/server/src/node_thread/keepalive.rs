//! Repeats a member's heartbeats from a helper thread while the node thread is in a long apply.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use cetera_node::event::Keepalive;
use cetera_proto::ceterapb::PeerMessage;

/// Stops the repetition when dropped.
pub(super) struct Repeater {
    _stop: mpsc::Sender<()>,
}

impl Repeater {
    /// Calls `send` with a copy of the messages after each interval, until the keepalive's time is up.
    pub(super) fn start(keepalive: Keepalive, send: impl Fn(Vec<PeerMessage>) + Send + 'static) -> Repeater {
        let Keepalive { messages, every_ms, for_ms } = keepalive;
        let (stop, stopped) = mpsc::channel();
        let until = Instant::now() + Duration::from_millis(for_ms);
        // A spawn failure is not fatal: at worst, the long apply causes an election.
        let _ = std::thread::Builder::new().name("cetera-beats".into()).spawn(move || {
            while stopped.recv_timeout(Duration::from_millis(every_ms)) == Err(RecvTimeoutError::Timeout)
                && Instant::now() < until
            {
                send(messages.clone());
            }
        });
        Repeater { _stop: stop }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_repeat_until_the_apply_ends_or_its_time_is_up() {
        let start = |for_ms| {
            let (sender, sent) = mpsc::channel();
            let keepalive = Keepalive { messages: vec![PeerMessage::default()], every_ms: 1, for_ms };
            (Repeater::start(keepalive, move |messages| sender.send(messages.len()).unwrap()), sent)
        };
        let (repeater, sent) = start(3_600_000);
        assert_eq!(sent.iter().take(3).sum::<usize>(), 3);
        drop(repeater);
        // The channel closes when the thread exits.
        assert!(sent.iter().all(|count| count == 1));
        let (_repeater, sent) = start(5);
        assert!(sent.iter().count() <= 5);
    }
}
