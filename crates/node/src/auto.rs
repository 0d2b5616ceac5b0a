//! Decides how members bootstrap, join and replace themselves under `--initial-cluster-state=auto`.
//!
//! Every process describes itself in a [`Report`]. The shell collects these into a [`Survey`], and acts on the decision:
//!
//! - An [`Applicant`] is a process without data. It asks the leader to admit it, or bootstraps with the others.
//! - The leader turns each request into one membership change, and later promotes the learner unless it is a read
//!   replica.
//! - A member with data learns from [`review`] that it was removed, and from [`is_safe_to_be_ready`] that a rolling
//!   restart may continue.
//!
//! Invariants:
//!
//! - An applicant takes an initial member's ID only if no election has begun, so a member that voted or acknowledged
//!   entries and then lost its disk never returns as the same voter.
//! - An applicant restores the backup only if every known member has shown that it has nothing newer.
//! - The leader never removes a member that it is in contact with.
//! - The member list alone records the progress of a replacement, so any leader can continue it.

mod action;
mod admission;
mod advice;
mod applicant;
mod compression;
mod learners;
mod membership;
mod notices;
mod pending;
mod protection;
mod report;
mod review;
mod status;
#[cfg(test)]
mod tests;
mod warnings;

pub(crate) use self::action::Action;
pub(crate) use self::admission::MIGRATING;
pub use self::admission::{JoinReply, Outcome, Policy};
pub use self::applicant::{Applicant, Joined, Plan, Step, check_list};
pub use self::compression::CompressionReport;
pub use self::learners::is_replica;
pub(crate) use self::membership::AutoMembership;
pub use self::protection::are_secure;
pub use self::report::{BackupEnd, Exposure, Listed, Phase, Report, Silence, Survey};
pub use self::review::{
    ForceRequest, Removal, Verdict, check_identity, is_cut_off, is_rival, is_safe_to_be_ready, review,
};
pub use self::status::{MemberStatus, RoundTrip, Status};
pub use self::warnings::{Topic, Warning};
pub use cetera_rng::member_id::is_automatic;
