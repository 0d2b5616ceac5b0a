//! Implements the key-value RPCs.

mod answer;
mod options;
mod txn;

pub use crate::pb::etcdserverpb::compare::CompareResult as CompareOp;
pub use crate::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
pub use answer::{
    CompactionResponse, DeleteResponse, GetResponse, GetStreamResponse, PutResponse, TxnOpResponse, TxnResponse,
};
pub use options::{CompactionOptions, DeleteOptions, GetOptions, PutOptions};
pub use txn::{Compare, Txn, TxnOp};

use crate::Result;
use crate::connection::{Connection, MethodId};

/// A client for reading and writing keys.
#[derive(Clone)]
pub struct KvClient {
    pub(crate) connection: Connection,
}

impl KvClient {
    /// Sets the maximum response size. By default, there is no limit.
    pub fn max_decoding_message_size(mut self, bytes: usize) -> KvClient {
        self.connection.max_answer = Some(bytes);
        self
    }

    /// Sets the maximum request size. By default, only the server enforces a limit.
    pub fn max_encoding_message_size(mut self, bytes: usize) -> KvClient {
        self.connection.max_request = Some(bytes);
        self
    }

    /// Writes a key.
    pub async fn put(
        &mut self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        options: Option<PutOptions>,
    ) -> Result<PutResponse> {
        let request = options.unwrap_or_default().request(key, value);
        Ok(PutResponse(self.connection.write(MethodId::Put, request).await?))
    }

    /// Reads a key or a range of keys.
    pub async fn get(&mut self, key: impl Into<Vec<u8>>, options: Option<GetOptions>) -> Result<GetResponse> {
        let request = options.unwrap_or_default().request(key);
        Ok(GetResponse(self.connection.read(MethodId::Range, request).await?))
    }

    /// Reads a range of keys in chunks. Only the last chunk has the header, the count and the `more` flag. Requires
    /// etcd 3.7 or later.
    pub async fn get_stream(
        &mut self,
        key: impl Into<Vec<u8>>,
        options: Option<GetOptions>,
    ) -> Result<GetStreamResponse> {
        let request = options.unwrap_or_default().request(key);
        Ok(GetStreamResponse(self.connection.ask(MethodId::RangeStream, request).await?))
    }

    /// Deletes a key or a range of keys.
    pub async fn delete(&mut self, key: impl Into<Vec<u8>>, options: Option<DeleteOptions>) -> Result<DeleteResponse> {
        let request = options.unwrap_or_default().request(key);
        Ok(DeleteResponse(self.connection.write(MethodId::DeleteRange, request).await?))
    }

    /// Discards history before `revision`.
    pub async fn compact(&mut self, revision: i64, options: Option<CompactionOptions>) -> Result<CompactionResponse> {
        let request = options.unwrap_or_default().request(revision);
        Ok(CompactionResponse(self.connection.write(MethodId::Compact, request).await?))
    }

    /// Runs a transaction.
    pub async fn txn(&mut self, txn: Txn) -> Result<TxnResponse> {
        Ok(TxnResponse(self.connection.write(MethodId::Txn, txn.0).await?))
    }
}
