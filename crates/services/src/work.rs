//! Moves expensive responses to background threads, so that they do not delay the other clients of a frontend thread.

use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::View;

use crate::access::{NodeAccess, WorkKind};
use crate::budget::Category;
use crate::calls::wait::Wait;
use crate::context::Context;
use crate::service::CallResult;
use crate::status::Error;
use crate::transport::{CallId, Status};

impl<N: NodeAccess> Context<N> {
    /// Builds a response body on a background thread. The job reads the latest published state when it starts, or the
    /// current state if auth is enabled. It is skipped if the client has canceled by then.
    pub(crate) fn work(
        &mut self,
        call: CallId,
        kind: WorkKind,
        make: impl FnOnce(&View) -> Result<Bytes, Status> + Send + 'static,
    ) -> CallResult {
        // With auth enabled, read the same state that the permission check used.
        let allowed = self.published.auth.is_enabled().then(|| self.published.view.clone());
        let awaited = Arc::new(());
        let still = Arc::downgrade(&awaited);
        let memory = Arc::clone(&self.memory);
        let work = move |view: &View| {
            if still.strong_count() == 0 {
                return Err(Error::Canceled.into());
            }
            let view = allowed.as_ref().unwrap_or(view);
            Ok((view.revision(), vec![memory.hold(Category::Responses, make(view)?)?]))
        };
        self.wait(call, Wait::Background { _awaited: Some(awaited) });
        self.node.run_job(kind, self.ticket(call), Box::new(work));
        Ok(())
    }
}
