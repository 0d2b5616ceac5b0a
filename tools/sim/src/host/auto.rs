//! Opens the data directory of a starting process, which under `auto` may have to apply for membership first.

use std::path::Path;
use std::sync::Arc;

use cetera_node::auto::{Applicant, Report, check_identity};
use cetera_node::recovery::{self, Opened, Start, StartError};
use cetera_storage::vfs::Vfs;

use super::{DATA_DIR, Host};
use crate::auto::{AutoEvent, Shell};
use crate::core::Core;

impl Host {
    pub(crate) fn shell(&mut self) -> Option<&mut Shell> {
        self.auto.as_mut()?.shell.as_mut()
    }

    /// Returns the response to a survey, if a process runs.
    pub(crate) fn report(&self) -> Option<Report> {
        let applicant = self.auto.as_ref()?.shell.as_ref()?.applicant.as_ref();
        applicant.map(|it| it.report().clone()).or_else(|| Some(self.node()?.report()))
    }

    /// Returns `None` if the process is an applicant.
    pub(super) fn open(&mut self, vfs: &Arc<dyn Vfs>, start: Start) -> Result<Option<Opened>, StartError> {
        let dir = Path::new(DATA_DIR);
        let Some(auto) = &mut self.auto else { return recovery::open(vfs, dir, start).map(Some) };
        let start = Start { joins: auto.policy, ..start };
        if std::mem::take(&mut auto.creates) {
            return recovery::open(vfs, dir, start).map(Some);
        }
        let opened = recovery::reopen(vfs, dir, start)?;
        match &opened {
            Some(opened) => check_identity(&opened.node.report(), &auto.plan.own.peer_urls)?,
            None => drop(recovery::discard_unfinished(vfs, dir)?),
        }
        Ok(opened)
    }

    pub(super) fn start_shell(&mut self, core: &mut Core) {
        let (host, now_ms) = (self.index, self.now_ms(core));
        let Some(auto) = &mut self.auto else { return };
        let applicant = self.process.is_none().then(|| Applicant::new(auto.plan.clone(), core.rng.bits(), now_ms));
        if applicant.is_some() {
            core.ids[host] = 0;
            core.checks.assign(host, 0);
        }
        core.unique += 1;
        auto.shell = Some(Shell { applicant, round: core.unique, ..Shell::default() });
        core.auto_after(0, (host, core.unique), AutoEvent::Survey);
        core.auto_after(0, (host, self.starts.into()), AutoEvent::Dial);
    }
}
