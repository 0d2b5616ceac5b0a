//! Implements the key-value RPCs.

use crate::{Client, Delete, Error, Get, Put, Txn};
use cetera_etcd::Code;
use cetera_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeResponse, PutResponse, RangeRequest, RangeResponse,
    RangeStreamResponse, TxnResponse,
};
use cetera_proto::services::MethodId;
use tokio::time::timeout;

/// How often a streamed read starts over after the server has interrupted it.
const RESTARTS_MAX: u32 = 3;

impl Client {
    /// Reads a key or a range of keys (`KV/Range`).
    pub async fn get(&self, get: Get) -> Result<RangeResponse, Error> {
        self.read(MethodId::Range, get.0).await
    }

    /// Reads a range in chunks (`KV/RangeStream`) and combines them into one response.
    pub async fn get_streamed(&self, get: Get) -> Result<RangeResponse, Error> {
        let read = self.read_chunks(get.0);
        match self.timeout() {
            Some(limit) => timeout(limit, read).await.map_err(|_| Error::deadline())?,
            None => read.await,
        }
    }

    async fn read_chunks(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let mut restarts = 0..RESTARTS_MAX;
        loop {
            let mut chunks = self.etcd.stream_raw::<RangeRequest, RangeStreamResponse>(MethodId::RangeStream).await?;
            let read = async {
                chunks.send(&request).await?;
                chunks.finish()?;
                let mut whole = RangeResponse::default();
                while let Some(RangeStreamResponse { range_response }) = chunks.message().await? {
                    let Some(chunk) = range_response else { continue };
                    whole.kvs.extend(chunk.kvs);
                    // Only the last chunk sets these fields (contract KV-12).
                    whole.header = chunk.header.or(whole.header);
                    whole.more |= chunk.more;
                    whole.count += chunk.count;
                }
                Ok(whole)
            };
            match read.await {
                Ok(whole) => return Ok(whole),
                Err(status) if chunks.refresh_token(&status).await? => {}
                Err(status) if status.code == Code::Unavailable && restarts.next().is_some() => {}
                Err(status) => return Err(status.into()),
            }
        }
    }

    /// Writes a key (`KV/Put`).
    pub async fn put(&self, put: Put) -> Result<PutResponse, Error> {
        self.write(MethodId::Put, put.0).await
    }

    /// Deletes a key or a range of keys (`KV/DeleteRange`).
    pub async fn delete(&self, delete: Delete) -> Result<DeleteRangeResponse, Error> {
        self.write(MethodId::DeleteRange, delete.0).await
    }

    /// Runs a transaction (`KV/Txn`).
    pub async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        if txn.is_read_only() {
            return self.read(MethodId::Txn, txn.0).await;
        }
        self.write(MethodId::Txn, txn.0).await
    }

    /// Discards history before `revision` (`KV/Compact`). If `physical` is true, waits until it is removed from disk.
    pub async fn compact(&self, revision: i64, physical: bool) -> Result<CompactionResponse, Error> {
        self.write(MethodId::Compact, CompactionRequest { revision, physical }).await
    }
}
