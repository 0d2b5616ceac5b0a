//! Implements a wait queue of keys, ordered by creation revision.

use super::{change, failed, first, line};
use crate::connection::{Connection, MethodId};
use crate::pb::etcdserverpb::response_op::Response;
use crate::pb::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, RangeResponse, ResponseHeader, TxnResponse};
use crate::{Compare, CompareOp, GetOptions, PutOptions, Result, SortOrder, SortTarget, Txn, TxnOp};
use tokio::sync::oneshot;

/// The TTL in seconds when the caller supplies no lease, as in Go's `concurrency` package.
const TTL: i64 = 60;

#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    /// The key's creation revision.
    pub(super) revision: i64,
    pub(super) lease: i64,
    pub(super) header: Option<ResponseHeader>,
}

impl Place {
    /// Joins the queue and waits to reach the front. Dropping the future leaves the queue, even if the write of the key
    /// is still in flight.
    pub(super) async fn wait_for(connection: &Connection, name: Vec<u8>, value: Vec<u8>, lease: i64) -> Result<Place> {
        let (told, answer) = oneshot::channel();
        // A separate task can finish or undo the work after the caller cancels.
        tokio::spawn(serve(connection.clone(), line(name), value, lease, told));
        let over = |_| failed("the runtime is shutting down");
        connection.in_time(async { answer.await.map_err(over)? }).await
    }

    /// Creates the key, unless this lease already has one in the queue.
    async fn take(connection: &Connection, line: &[u8], value: Vec<u8>, lease: i64) -> Result<Place> {
        let lease = match lease {
            0 => {
                let grant = LeaseGrantRequest { ttl: TTL, id: 0 };
                connection.write::<_, LeaseGrantResponse>(MethodId::LeaseGrant, grant).await?.id
            }
            lease => lease,
        };
        let key = [line, format!("{lease:x}").as_bytes()].concat();
        let is_new = Compare::create_revision(key.clone(), CompareOp::Equal, 0);
        let put = TxnOp::put(key.clone(), value, Some(PutOptions::new().with_lease(lease)));
        let own = TxnOp::get(key.clone(), None);
        let txn = Txn::new().when([is_new]).and_then([put, own.clone()]).or_else([own]);
        // This transaction is safe to retry: a second attempt finds the existing key.
        let TxnResponse { header, responses, .. } = connection.read(MethodId::Txn, txn.0).await?;
        let found = responses.into_iter().next_back().and_then(|own| own.response);
        let Some(Response::ResponseRange(found)) = found else { return Err(failed("invalid Txn response")) };
        let own = found.kvs.into_iter().next().ok_or_else(|| failed("mutex: session is expired"))?;
        Ok(Place { key, value: own.value, revision: own.create_revision, lease, header })
    }

    /// Waits until the queue has no older key.
    async fn wait(&mut self, connection: &Connection, line: &[u8]) -> Result<()> {
        let before = GetOptions::new()
            .with_sort(SortTarget::Create, SortOrder::Descend)
            .with_max_create_revision(self.revision - 1)
            .with_keys_only();
        loop {
            let (older, header) = first(connection, line, before.clone()).await?;
            self.header = header;
            let Some(older) = older else { break };
            change(connection, older.key, header).await?;
        }
        let own: RangeResponse = connection.read(MethodId::Range, GetOptions::new().request(self.key.clone())).await?;
        // A key that was deleted and created again is at the back of the queue.
        let is_same = own.kvs.iter().any(|kv| kv.create_revision == self.revision);
        if is_same { Ok(()) } else { Err(failed("mutex: session is expired")) }
    }

    async fn leave(self, connection: &Connection) {
        let is_own = Compare::create_revision(self.key.clone(), CompareOp::Equal, self.revision);
        let txn = Txn::new().when([is_own]).and_then([TxnOp::delete(self.key, None)]);
        // If no server is reachable, the key is deleted when its lease expires.
        let _ = connection.read::<_, TxnResponse>(MethodId::Txn, txn.0).await;
    }
}

/// Waits in the queue on the caller's behalf, and leaves it if the wait fails or the caller cancels.
async fn serve(
    connection: Connection,
    line: Vec<u8>,
    value: Vec<u8>,
    lease: i64,
    mut told: oneshot::Sender<Result<Place>>,
) {
    let mut place = match Place::take(&connection, &line, value, lease).await {
        Ok(place) => place,
        // The caller may have canceled.
        Err(error) => return drop(told.send(Err(error))),
    };
    let waited = tokio::select! {
        waited = place.wait(&connection, &line) => waited,
        () = told.closed() => Err(failed("request canceled")),
    };
    let is_held = waited.is_ok();
    if told.send(waited.map(|()| place.clone())).is_err() || !is_held {
        place.leave(&connection).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConnectOptions;

    #[tokio::test]
    async fn a_recreated_key_does_not_keep_its_place() {
        let server = cetera_testing::Server::start().unwrap();
        let connection = Connection::new(&[server.endpoint()], ConnectOptions::new()).await.unwrap();
        Place::take(&connection, b"job/nested/", Vec::new(), 0).await.unwrap();
        let mut waiter = Place::take(&connection, b"job/", Vec::new(), 0).await.unwrap();
        let mut holder = Place::take(&connection, b"job/", Vec::new(), 0).await.unwrap();
        waiter.clone().leave(&connection).await;
        Place::take(&connection, b"job/", Vec::new(), waiter.lease).await.unwrap();

        holder.wait(&connection, b"job/").await.unwrap();
        assert!(waiter.wait(&connection, b"job/").await.is_err());
    }
}
