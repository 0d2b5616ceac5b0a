//! Decides when a NOSPACE alarm clears automatically: after enough of the quota has been free for a while.
//!
//! Only a member knows its own quota, so each clears its own alarm. It proposes the same entry that a client would,
//! which etcd and older releases also understand. The state in this module is not replicated.

use cetera_state::State;

use crate::limits;

/// Tracks how long the store has been below the threshold.
#[derive(Debug)]
pub(crate) struct Room {
    /// The store size below which the alarm may clear. If `None`, it must be disarmed manually.
    below: Option<u64>,
    /// When the store fell below the threshold.
    since_ms: Option<u64>,
}

impl Room {
    pub(crate) fn new(below: Option<u64>) -> Self {
        Self { below, since_ms: None }
    }

    /// Returns whether the store has been below the threshold for long enough. If so, restarts the timer, so that a
    /// lost proposal is retried later.
    pub(crate) fn has_lasted(&mut self, db_bytes: u64, now_ms: u64) -> bool {
        if self.below.is_none_or(|below| db_bytes >= below) {
            self.since_ms = None;
            return false;
        }
        let since_ms = *self.since_ms.get_or_insert(now_ms);
        let has_lasted = now_ms >= since_ms + limits::ROOM_LASTS_MS;
        if has_lasted {
            self.since_ms = None;
        }
        has_lasted
    }

    /// Resets the timer, because this member has no alarm to clear.
    pub(crate) fn forget(&mut self) {
        self.since_ms = None;
    }
}

/// Returns the store size below which a NOSPACE alarm clears for this quota.
pub fn room_below(quota_bytes: Option<u64>) -> u64 {
    quota_bytes.map_or(u64::MAX, |quota| quota - quota / limits::ROOM_SHARE)
}

/// Returns the size that counts against the quota: live keys, uncompacted history and leases, rounded up to whole pages
/// like etcd's database file.
pub(crate) fn db_bytes(state: &State) -> u64 {
    let bytes = state.store().log().live_bytes() + state.leases().len() as u64 * limits::LEASE_BYTES;
    limits::DB_EMPTY_BYTES + bytes.next_multiple_of(limits::DB_PAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_must_last() {
        const LASTS: u64 = limits::ROOM_LASTS_MS;
        let mut room = Room::new(Some(room_below(Some(1_000))));
        assert!(!room.has_lasted(900, 0) && !room.has_lasted(900, LASTS), "no distance to the quota");
        assert!(!room.has_lasted(899, 10) && !room.has_lasted(899, 9 + LASTS));
        assert!(!room.has_lasted(900, 10 + LASTS), "full again");
        assert!(!room.has_lasted(0, 20) && room.has_lasted(0, 20 + LASTS));
        assert!(!room.has_lasted(0, 21 + LASTS), "the entry is under way");
        assert!(room.has_lasted(0, 21 + 2 * LASTS), "it was lost");
        room.forget();
        assert!(!room.has_lasted(0, 22 + 3 * LASTS), "another alarm");
    }

    #[test]
    fn without_a_limit_there_is_always_room_and_a_command_is_waited_for_if_it_is_to_be() {
        let mut unlimited = Room::new(Some(room_below(None)));
        assert!(!unlimited.has_lasted(1 << 60, 0) && unlimited.has_lasted(1 << 60, limits::ROOM_LASTS_MS));
        let mut waits = Room::new(None);
        assert!(!waits.has_lasted(0, 0) && !waits.has_lasted(0, 1 << 40));
    }
}
