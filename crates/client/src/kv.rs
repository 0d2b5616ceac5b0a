//! Implements the key-value RPCs.

use crate::{Client, Delete, Error, Get, Put, Txn};
use cetera_etcd::raw::is_read_only;
use cetera_etcd::time::timeout;
use cetera_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse,
};
use cetera_proto::services::MethodId;

impl Client {
    /// Reads a key or a range of keys (`KV/Range`).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](cetera_etcd#cancel-safety).
    pub async fn get(&self, get: Get) -> Result<RangeResponse, Error> {
        self.read(MethodId::Range, get.0).await
    }

    /// Reads a range in chunks (`KV/RangeStream`) and combines them into one response.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](cetera_etcd#cancel-safety).
    pub async fn get_streamed(&self, get: Get) -> Result<RangeResponse, Error> {
        let read = async { self.etcd.range_streamed_raw(&get.0).await.map_err(Error::from) };
        match self.timeout() {
            Some(limit) => timeout(limit, read).await.map_err(|_| Error::deadline())?,
            None => read.await,
        }
    }

    /// Writes a key (`KV/Put`).
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](cetera_etcd#cancel-safety).
    pub async fn put(&self, put: Put) -> Result<PutResponse, Error> {
        self.write(MethodId::Put, put.0).await
    }

    /// Deletes a key or a range of keys (`KV/DeleteRange`).
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](cetera_etcd#cancel-safety).
    pub async fn delete(&self, delete: Delete) -> Result<DeleteRangeResponse, Error> {
        self.write(MethodId::DeleteRange, delete.0).await
    }

    /// Runs a transaction (`KV/Txn`).
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](cetera_etcd#cancel-safety).
    pub async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        if is_read_only(&txn.0) {
            return self.read(MethodId::Txn, txn.0).await;
        }
        self.write(MethodId::Txn, txn.0).await
    }

    /// Discards history before `revision` (`KV/Compact`). If `physical` is true, waits until it is removed from disk.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](cetera_etcd#cancel-safety).
    pub async fn compact(&self, revision: i64, physical: bool) -> Result<CompactionResponse, Error> {
        self.write(MethodId::Compact, CompactionRequest { revision, physical }).await
    }
}
