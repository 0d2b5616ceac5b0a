//! Queues the mail of one frontend thread, and bounds the changes that wait in it.

use cetera_services::limits;
use cetera_services::transport::Mail;

/// The changes that may wait for a thread that has no use for them.
const HELD_BATCHES_MAX: usize = 1_024;
const HELD_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct MailQueue {
    mail: Vec<Mail>,
    event_bytes: usize,
}

impl MailQueue {
    /// Returns the memory of the changes in `mail`.
    pub(super) fn event_bytes(mail: &[Mail]) -> usize {
        mail.iter().map(|mail| if let Mail::Events(batch) = mail { batch.memory_bytes() } else { 0 }).sum()
    }

    /// Drains `mail`, whose changes take `event_bytes`, into the queue.
    pub(super) fn append(&mut self, mail: &mut Vec<Mail>, event_bytes: usize) {
        // Drop batches only if a newer one follows, because the hub notices a gap by the batch after it.
        if event_bytes > 0 && self.event_bytes + event_bytes > limits::MAILBOX_BYTES_MAX {
            // An empty batch reports that the state was replaced.
            self.mail.retain(|mail| !matches!(mail, Mail::Events(batch) if !batch.events.is_empty()));
            self.event_bytes = 0;
        }
        self.event_bytes += event_bytes;
        if self.mail.is_empty() {
            std::mem::swap(&mut self.mail, mail);
        } else {
            self.mail.append(mail);
        }
    }

    /// Returns whether the thread must empty the queue, even if nothing in it is urgent.
    pub(super) fn is_long(&self) -> bool {
        self.mail.len() > HELD_BATCHES_MAX || self.event_bytes > HELD_BYTES_MAX
    }

    /// Moves all mail into `empty`.
    pub(super) fn take(&mut self, empty: &mut Vec<Mail>) {
        std::mem::swap(&mut self.mail, empty);
        self.event_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use cetera_mvcc::{EventRec, Revision};
    use cetera_node::event::{EventBatch, Reply, Ticket};

    use super::*;

    #[test]
    fn a_busy_thread_keeps_replies_and_the_newest_changes() {
        let event = Bytes::from(vec![0; limits::MAILBOX_BYTES_MAX / 3]);
        let batch = |main, count| {
            let (revision, key, event) = (Revision::new(main, 0), Bytes::new(), event.clone());
            let event = EventRec { revision, tombstone: false, creates: true, key, event, large: None };
            Mail::Events(Arc::new(EventBatch { events: vec![event; count], revision: main, applied_index: 0 }))
        };
        let mut queue = MailQueue::default();
        let mut post_all = |all: Vec<Mail>| {
            for mut mail in all.into_iter().map(|mail| vec![mail]) {
                let bytes = MailQueue::event_bytes(&mail);
                queue.append(&mut mail, bytes);
            }
            let mut taken = Vec::new();
            queue.take(&mut taken);
            taken.iter().map(|mail| if let Mail::Events(batch) = mail { batch.revision } else { 0 }).collect::<Vec<_>>()
        };
        let reply = || Mail::Reply(Ticket { frontend: 0, slot: 1 }, Reply::Read);
        assert_eq!(post_all(vec![batch(1, 1), reply(), batch(2, 0), batch(3, 1), batch(4, 4), reply()]), [0, 2, 4, 0]);
        assert_eq!(post_all(vec![batch(5, 1), batch(6, 1)]), [5, 6]);
    }
}
