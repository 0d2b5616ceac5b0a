//! Compares the voters' HashKV results at one revision.

use cetera_etcd::raw::Status;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{HashKvRequest, HashKvResponse};
use cetera_proto::services::MethodId;
use futures_util::future::join_all;

use super::{Cluster, Hash, Member, Role};
use crate::session::{Session, call, is_denied};

/// A compaction during an attempt makes the hashes incomparable. It rarely hits two attempts in a row.
const ATTEMPTS: usize = 3;

/// Hashes are comparable only if both revisions are equal.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
struct Sample {
    revision: i64,
    compacted: i64,
    hash: u32,
}

impl Cluster {
    pub(crate) async fn compare_hashes(&mut self, session: &Session) {
        let takes_part = |m: &&mut Member| m.lag_entries == Some(0) && m.role != Some(Role::Learner) && !m.is_fenced;
        let mut members: Vec<_> = self.members.iter_mut().filter(takes_part).collect();
        let mut samples = Vec::new();
        for attempt in 0..ATTEMPTS {
            let revisions = || members.iter().filter_map(|member| member.revision());
            // At the compaction revision, etcd may return a hash that it stored earlier. Revision 0 bypasses that, but
            // selects the same revision everywhere only in an idle cluster.
            let is_idle = attempt == 1 && revisions().min() == revisions().max();
            let revision = if is_idle { 0 } else { revisions().min().unwrap_or(0) };
            samples = join_all(members.iter().map(|member| sample(session, member, revision))).await;
            let is_compacted = |error: &Status| error.reason() == Cause::Compacted;
            let hashed: Vec<_> = samples.iter().flatten().copied().collect();
            if is_comparable(&hashed) && !samples.iter().any(|sample| sample.as_ref().is_err_and(is_compacted)) {
                self.hash_revision = hashed.first().map(|sample| sample.revision);
                break;
            }
            join_all(members.iter_mut().map(|member| member.refresh())).await;
        }
        let hashed: Vec<_> = samples.iter().flatten().copied().collect();
        let is_alone = self.unlisted.is_none() && members.len() == 1 && hashed.len() == 1;
        for (member, sample) in members.into_iter().zip(samples) {
            let verdict = match sample {
                Ok(sample) if hashed.len() > 1 || is_alone => judge(sample, &hashed),
                Ok(_) => Hash::NotCompared,
                Err(error) if is_denied(&error) => {
                    // A failed login explains the denial better.
                    if member.hash == Hash::NotCompared && self.login_error.is_none() {
                        cetera_ctl::connect::hint::blame(Some(&error));
                    }
                    Hash::Denied
                }
                Err(error) => Hash::Failed(error.message),
            };
            // A Cetera member's continuous comparison stands unless this one found a difference.
            if member.hash == Hash::NotCompared || verdict == Hash::Differs {
                member.hash = verdict;
            }
        }
    }
}

async fn sample(session: &Session, member: &Member, revision: i64) -> Result<Sample, Status> {
    let client = member.client.as_ref().expect("a member with a status responded").with_timeout(session.slow_timeout);
    let response: HashKvResponse = call(&client, MethodId::HashKv, HashKvRequest { revision }).await?;
    let header = response.header.unwrap_or_default();
    if header.member_id != member.id {
        return Err(Status::new(cetera_etcd::Code::Unavailable, "another member responded at its endpoint"));
    }
    // etcd 3.5 does not return the revision that it hashed.
    let hashed = [revision, response.hash_revision, header.revision].into_iter().find(|revision| *revision > 0);
    Ok(Sample { revision: hashed.unwrap_or(0), compacted: response.compact_revision, hash: response.hash })
}

fn is_comparable(samples: &[Sample]) -> bool {
    samples.windows(2).all(|pair| (pair[0].revision, pair[0].compacted) == (pair[1].revision, pair[1].compacted))
}

/// A member agrees if more than half of the hashes equal its own.
fn judge(own: Sample, all: &[Sample]) -> Hash {
    if !is_comparable(all) {
        Hash::Failed("the members' compaction revisions differ".to_owned())
    } else if all.iter().filter(|other| **other == own).count() * 2 > all.len() {
        Hash::Agrees
    } else {
        Hash::Differs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdicts(samples: &[(i64, u32)]) -> Vec<Hash> {
        let all: Vec<_> = samples.iter().map(|&(compacted, hash)| Sample { revision: 9, compacted, hash }).collect();
        all.iter().map(|own| judge(*own, &all)).collect()
    }

    #[test]
    fn only_a_majority_agrees_and_only_at_equal_compaction_revisions() {
        assert_eq!(verdicts(&[(1, 7), (1, 8), (1, 7)]), [Hash::Agrees, Hash::Differs, Hash::Agrees]);
        assert_eq!(verdicts(&[(1, 7), (1, 8)]), [Hash::Differs, Hash::Differs]);
        assert!(verdicts(&[(1, 7), (2, 7)]).iter().all(|verdict| matches!(verdict, Hash::Failed(_))));
    }
}
