//! Records whether the process runs as `cetera ctl`. As `etcdctl`, it keeps the output of etcdctl's commands.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_CETERA: AtomicBool = AtomicBool::new(false);

pub(crate) fn set_cetera() {
    IS_CETERA.store(true, Ordering::Relaxed);
}

pub(crate) fn is_cetera() -> bool {
    IS_CETERA.load(Ordering::Relaxed)
}
