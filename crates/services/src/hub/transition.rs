//! Defines the single function that changes a watcher's state.

use std::sync::Arc;

use super::Hub;
use super::loads::Reader;
use super::targets::Place;
use super::watcher::{State, Watcher};

impl Hub {
    /// Moves a watcher to a new state, updating the lists and counters.
    ///
    /// No other code changes a watcher's state or place, a stream's parked list, or the counters of states. The
    /// counters therefore always match the watchers' states.
    pub(super) fn transition(&mut self, watcher: u32, to: State) {
        let Watcher { stream, state: from, place, .. } = *self.watchers.at(watcher);
        let owner = self.streams.at_mut(stream);

        // The last watcher in the list takes the removed one's position.
        let moved = match from.group() {
            Some(group) => Arc::make_mut(&mut self.groups[group].targets).remove(place),
            None if from == State::Parked => {
                owner.parked.swap_remove(place.at as usize);
                owner.parked.get(place.at as usize).copied()
            }
            None if from == State::Loading => {
                self.loads.remove(Reader::Watcher(watcher));
                None
            }
            None => None,
        };
        if let Some(moved) = moved {
            self.watchers.at_mut(moved).place = place;
        }

        let moving = self.watchers.at_mut(watcher);
        moving.state = to;
        if let Some(group) = to.group() {
            (moving.place, moving.keys) = Arc::make_mut(&mut self.groups[group].targets).add(&moving.keys, watcher);
        } else if to == State::Parked {
            moving.place = Place { target: 0, at: owner.parked.len() as u32 };
            owner.parked.push(watcher);
        }

        owner.slow = owner.slow + u32::from(to.is_slow()) - u32::from(from.is_slow());
        owner.behind = owner.behind + u32::from(to.is_behind()) - u32::from(from.is_behind());
        self.slow = self.slow + usize::from(to.is_slow()) - usize::from(from.is_slow());
        self.compacted = self.compacted + usize::from(to == State::Compacted) - usize::from(from == State::Compacted);
    }
}
