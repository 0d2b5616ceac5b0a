//! Marks a learner as *pending* while the member that it replaces still has its peer URLs.
//!
//! The member list has etcd's format, so the learner holds those URLs with a suffix, which makes them unique and keeps
//! members from dialing them.

use cetera_state::member::Member;

const PENDING: &str = "/pending-";

pub(super) fn pending_urls(id: u64, urls: &[String]) -> Vec<String> {
    urls.iter().map(|url| format!("{url}{PENDING}{id:x}")).collect()
}

pub(super) fn is_pending(member: &Member) -> bool {
    claimed_urls(member) != member.peer_urls
}

/// Returns the member's peer URLs without the suffix of a pending learner.
pub(super) fn claimed_urls(member: &Member) -> Vec<String> {
    let suffix = format!("{PENDING}{:x}", member.id);
    member.peer_urls.iter().map(|url| url.strip_suffix(&suffix).unwrap_or(url).to_owned()).collect()
}
