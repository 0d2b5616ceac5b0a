//! Implements middleware for key-value operations. Everything built on a layered client, such as a recipe, uses its
//! layers.

mod leasing;
mod ordering;

use crate::client::{Layer, Running, Scope};
use crate::{Client, Error, Op, OpResponse};
use leasing::Leasing;
use ordering::Ordering;
use std::fmt;
use std::sync::Arc;

/// A layer and the scope of the client that it wraps.
struct Layered {
    kind: Kind,
    below: Scope,
}

enum Kind {
    Ordering(Ordering),
    Leasing(Leasing),
}

impl fmt::Debug for Layered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.kind {
            Kind::Ordering(_) => "Ordering",
            Kind::Leasing(_) => "Leasing",
        })
    }
}

impl Client {
    fn with_layer(&self, kind: Kind) -> Client {
        let mut client = self.clone();
        client.scope.layer = Some(Arc::new(Layered { kind, below: self.scope.clone() }));
        client
    }
}

impl Layered {
    async fn dispatch(&self, client: &Client, mut op: Op) -> Result<OpResponse, Error> {
        // The inner client applies the namespace that it had when it was wrapped, so add only the rest.
        let namespace = client.scope.namespace.within(&self.below.namespace);
        namespace.prefix_op(&mut op)?;
        let mut below = Client { scope: self.below.clone(), ..client.clone() };
        below.scope.require_leader |= client.scope.require_leader;
        // The timeout covers the whole operation, which may take several RPCs.
        below.scope.timeout = None;
        let running = async {
            match &self.kind {
                Kind::Ordering(ordering) => ordering.execute(&below, op).await,
                Kind::Leasing(leasing) => leasing.execute(&below, op).await,
            }
        };
        let mut response = match client.scope.timeout {
            Some(timeout) => crate::time::timeout(timeout, running).await.map_err(|_| Error::DeadlineExceeded)??,
            None => running.await?,
        };
        namespace.strip_response(&mut response);
        Ok(response)
    }
}

impl Layer for Layered {
    fn run<'a>(&'a self, client: &'a Client, op: Op) -> Running<'a> {
        Box::pin(self.dispatch(client, op))
    }

    fn observe(&self, revision: i64) {
        if let Kind::Ordering(ordering) = &self.kind {
            ordering.observe(revision);
        }
        if let Some(below) = &self.below.layer {
            below.observe(revision);
        }
    }
}
