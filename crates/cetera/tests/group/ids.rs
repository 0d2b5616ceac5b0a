//! Tests that request and lease IDs do not depend on member IDs or clocks.

use cetera_state::id::member_id;
use cetera_testbed::Member;

use crate::ctl::Ctl as _;
use crate::group::named;

/// ID-5, L-1. etcd would give these members the same ID prefix, followed by nearly the same start time.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn members_with_similar_ids_use_unrelated_request_ids() {
    let cluster = named(&["one", "two"], &[]);
    let low_bits = |member: &Member, token: &str| member_id(&[member.peer_url()], token, None) as u16;
    let mut tokens = (0_u64..).map(|number| number.to_string());
    let token = tokens.find(|token| low_bits(&cluster[0], token) == low_bits(&cluster[1], token)).expect("a token");
    cluster.iter().for_each(|member| _ = member.start_with(&[&format!("--initial-cluster-token={token}")]));
    cluster.settle();
    let [one, two] = [&cluster[0], &cluster[1]].map(|member| {
        let granted = member.ctl(&["lease", "grant", "60"]).expect("a lease");
        i64::from_str_radix(granted.split(' ').nth(1).expect("an ID"), 16).expect("a positive ID")
    });
    assert!(one.abs_diff(two) > 1 << 32, "{one:x} and {two:x}");
}
