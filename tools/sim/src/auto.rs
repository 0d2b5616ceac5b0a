//! Defines the flags, state and events of a process with `--initial-cluster-state=auto`.

use cetera_node::auto::{Applicant, JoinReply, Plan, Policy, Removal, Report, Silence, Survey};
use cetera_storage::vfs::MemoryVfs;

/// The part of an `auto` machine that outlasts its processes.
pub(crate) struct Auto {
    pub(crate) plan: Plan,
    pub(crate) policy: Policy,
    /// `--backup-auto-restore`.
    pub(crate) restores: bool,
    /// Whether the next start creates the data directory.
    pub(crate) creates: bool,
    /// The next creation loses power after this many disk operations.
    pub(crate) crash_next_creation: Option<u64>,
    /// The machine and start number of the only process that can tell this member that it was dropped.
    pub(crate) sole_witness: Option<(usize, u32)>,
    /// `None` while no process runs.
    pub(crate) shell: Option<Shell>,
}

#[derive(Default)]
pub(crate) struct Shell {
    /// `None` if the process has data.
    pub(crate) applicant: Option<Applicant>,
    /// Identifies the current pause, survey or join request. It is 0 in a process that idles after its removal.
    pub(crate) round: u64,
    pub(crate) survey: Survey,
    pub(crate) unanswered: usize,
    /// The leader's URL, and the number of further requests that it gets before the next survey.
    pub(crate) joining: (String, u32),
    /// A disk with the restored member. The in-memory disk cannot rename directories.
    pub(crate) staged: Option<MemoryVfs>,
    pub(crate) removal: Removal,
    /// Whether a peer has rejected this member as removed.
    pub(crate) is_rejected: bool,
}

/// A timer of a process, or a stage of one of its requests.
#[derive(Debug)]
pub(crate) enum AutoEvent {
    /// A member dials its peers. The round is the number of its start.
    Dial,
    Survey,
    /// A request for the report at a URL reaches a machine.
    Ask(String, usize),
    Answer(String, Result<Report, Silence>),
    SurveyTimeout,
    Join,
    /// The request of the applicant with this URL reaches the leader's machine.
    Request(String, usize),
    /// The leader's request for the applicant's report reaches the machine `at`.
    Fetch {
        leader: usize,
        at: usize,
    },
    /// That report reaches the leader's machine.
    Admit(Report, usize),
    Reply(JoinReply),
}

/// Returns the ticket slot of a join request.
pub(crate) fn join_slot(host: usize, round: u64) -> u64 {
    round << 8 | host as u64
}

/// Returns the arguments of [`join_slot`].
pub(crate) fn requester(slot: u64) -> (usize, u64) {
    (usize::from(slot as u8), slot >> 8)
}
