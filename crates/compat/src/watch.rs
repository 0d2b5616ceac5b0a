//! Implements the watch client.

mod answer;
mod options;
mod stream;

pub use crate::pb::mvccpb::event::EventType;
pub use answer::{Event, WatchResponse};
pub use options::{WatchFilterType, WatchOptions};
pub use stream::{WatchRequestSender, WatchResponseStream, WatchStream};

use crate::Result;
use crate::connection::Connection;

/// A client for watching keys.
#[derive(Clone)]
pub struct WatchClient {
    pub(crate) connection: Connection,
}

impl WatchClient {
    /// Has no effect: large responses are always fragmented and reassembled.
    pub fn max_decoding_message_size(self, _bytes: usize) -> WatchClient {
        self
    }

    /// Watches a key or a range of keys.
    ///
    /// The stream's first response confirms the watch or explains why it was rejected. If the connection fails, the
    /// watch resumes at the next revision on any endpoint.
    pub async fn watch(&mut self, key: impl Into<Vec<u8>>, options: Option<WatchOptions>) -> Result<WatchStream> {
        let mut stream = WatchStream::new(self.connection.clone());
        stream.watch(key, options).await?;
        Ok(stream)
    }
}
