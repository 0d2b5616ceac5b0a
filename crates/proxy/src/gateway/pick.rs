//! Selects an endpoint by SRV priority and weight (RFC 2782).

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use cetera_discovery::srv::Target;
use cetera_rng::Rng;

#[derive(Debug)]
pub(super) struct Remote {
    pub(super) target: Target,
    /// False after a failed connection, until a probe succeeds.
    pub(super) is_active: AtomicBool,
}

#[derive(Debug)]
pub(super) struct Remotes {
    pub(super) all: Vec<Remote>,
    next: AtomicUsize,
}

impl Remotes {
    pub(super) fn new(targets: Vec<Target>) -> Remotes {
        let remote = |target| Remote { target, is_active: AtomicBool::new(true) };
        Remotes { all: targets.into_iter().map(remote).collect(), next: AtomicUsize::new(0) }
    }

    /// Picks an active endpoint with the lowest priority value: by weighted random choice, or round-robin if all
    /// weights are zero.
    pub(super) fn pick(&self, rng: &mut Rng) -> Option<&Remote> {
        let active = || self.all.iter().filter(|remote| remote.is_active.load(Ordering::Relaxed));
        let priority = active().map(|remote| remote.target.priority).min()?;
        let best: Vec<&Remote> = active().filter(|remote| remote.target.priority == priority).collect();
        let total: u64 = best.iter().map(|remote| u64::from(remote.target.weight)).sum();
        if total == 0 {
            let turn = self.next.fetch_add(1, Ordering::Relaxed);
            return Some(best[turn % best.len()]);
        }
        let mut chosen = rng.below(total);
        best.into_iter().find(|remote| {
            let weight = u64::from(remote.target.weight);
            let is_chosen = chosen < weight;
            chosen = chosen.saturating_sub(weight);
            is_chosen
        })
    }
}
