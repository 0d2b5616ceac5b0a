//! Provides a queue that serves clients in turn, so that one client's backlog does not delay the others.

use std::collections::{BTreeMap, VecDeque};

use crate::caller::ClientId;

pub(crate) struct FairQueue<T> {
    /// The clients that have items, in the order in which they are served.
    order: VecDeque<ClientId>,
    items: BTreeMap<ClientId, VecDeque<T>>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        FairQueue { order: VecDeque::new(), items: BTreeMap::new() }
    }
}

impl<T> FairQueue<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(crate) fn push(&mut self, client: ClientId, item: T) {
        let items = self.items.entry(client).or_default();
        if items.is_empty() {
            self.order.push_back(client);
        }
        items.push_back(item);
    }

    /// Takes the oldest item of the client whose turn it is.
    pub(crate) fn pop(&mut self) -> Option<T> {
        let client = self.order.pop_front()?;
        let items = self.items.get_mut(&client).expect("a client in the order has items");
        let item = items.pop_front();
        if items.is_empty() {
            self.items.remove(&client);
        } else {
            self.order.push_back(client);
        }
        item
    }

    /// Removes the items for which `keep` returns false.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.items.retain(|_, items| {
            items.retain(&mut keep);
            !items.is_empty()
        });
        self.order.retain(|client| self.items.contains_key(client));
    }
}
