//! Tests that request and lease IDs do not depend on member IDs or clocks.

use cetera_state::id::member_id;

use crate::group::cluster;
use crate::group::member::{Member, Place, ctl};

/// ID-5, L-1. etcd would give these members the same ID prefix, followed by nearly the same start time.
#[test]
fn members_with_similar_ids_use_unrelated_request_ids() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = ["one", "two"].map(|name| Place::new(name, dir.path()));
    let low_bits = |place: &Place, token: &str| member_id(std::slice::from_ref(&place.peer), token, None) as u16;
    let mut tokens = (0_u64..).map(|number| number.to_string());
    let token = tokens.find(|token| low_bits(&places[0], token) == low_bits(&places[1], token)).expect("a token");
    let flags = [cluster(&places.each_ref()), format!("--initial-cluster-token={token}")];
    let members = places.each_ref().map(|place| place.start(&[&flags[0], &flags[1]]));
    members.iter().for_each(Member::await_serving);
    let [one, two] = places.each_ref().map(|place| {
        let granted = ctl(&place.client, &["lease", "grant", "60"]).expect("a lease");
        i64::from_str_radix(granted.split(' ').nth(1).expect("an ID"), 16).expect("a positive ID")
    });
    assert!(one.abs_diff(two) > 1 << 32, "{one:x} and {two:x}");
}
