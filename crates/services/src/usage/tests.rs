use std::sync::Arc;

use cetera_proto::ceterapb::top_request::Order;
use cetera_proto::ceterapb::{Activity, Limit, TopRequest, TopResponse};
use cetera_rng::Rng;
use cetera_state::usage_limits::UsageLimits;

use super::counters::{Counters, Tally};
use super::rates::Rates;
use super::recent::{Interval, Recent};
use super::{Access, Cost, merge, prefixes, report};

fn requests(requests: i64) -> Tally {
    Tally(Activity { requests, ..Activity::default() })
}

#[test]
fn keys_are_grouped_by_two_folders_or_by_kubernetes_resource() {
    for (key, expected) in [
        ("/tenant/jobs/7/state", &["/tenant/", "/tenant/jobs/"][..]),
        ("/tenant/key", &["/tenant/"]),
        ("app/jobs/", &["app/", "app/jobs/"]),
        ("/key", &["/"]),
        ("key", &[""]),
        ("/registry/pods/default/web-0", &["/registry/pods/"]),
        ("/registry/services/endpoints/default/web", &["/registry/services/endpoints/"]),
        ("/registry/cert-manager.io/certificates/default/web", &["/registry/cert-manager.io/certificates/"]),
        ("/registry/health", &["/registry/"]),
    ] {
        let found: Vec<_> = prefixes::of(key.as_bytes()).map(String::from_utf8_lossy).collect();
        assert_eq!(found, expected, "{key}");
    }
}

#[test]
fn heavy_names_are_found_among_many_and_only_exact_counts_are_unmarked() {
    let (mut counters, mut rng, mut truth) = (Counters::<64>::default(), Rng::new(1), vec![0; 10_000]);
    for round in 0..200_000 {
        // Name 0 is always heavy, and name 1 becomes heavy late.
        let name = match rng.next_u64() % 10 {
            0 => 0,
            1 if round > 150_000 => 1,
            _ => 2 + (rng.next_u64() % 9_998) as usize,
        };
        truth[name] += 1;
        counters.add(name.to_string().as_bytes(), requests(1));
    }
    let summary = counters.summary(2);
    assert!(summary.is_partial);
    for row in &summary.rows {
        let name: usize = String::from_utf8_lossy(&row.name).parse().expect("a number");
        let (count, truth) = (row.tally.0.requests, truth[name]);
        assert!(name <= 1 && count <= truth && count > truth * 9 / 10, "{name}: {count} of {truth}");
        assert!(row.is_estimate || count == truth);
    }
}

fn report(recent: &mut Recent, seconds: u64, now_ms: u64) -> TopResponse {
    report::of_member(&recent.period(seconds * 1_000, now_ms), &Interval::default())
}

#[test]
fn a_spike_is_visible_for_five_minutes_and_members_are_summed() {
    let mut members = [Recent::default(), Recent::default()];
    for recent in &mut members {
        recent.start(0, 0);
        recent.current.clients.add(b"10.0.0.7 batch job", requests(500));
        recent.advance(25_000);
        recent.current.clients.add(b"10.0.0.8 ", requests(1));
    }
    let mut top = |seconds, now_ms| {
        let request = TopRequest { seconds: 0, limit: 5, order: Order::Requests.into() };
        let reports = members.each_mut().map(|recent| report(recent, seconds, now_ms));
        let rows = merge(&reports, &request).clients.expect("a ranking").rows;
        rows.into_iter().map(|row| format!("{:?} {} {:?}", row.name, row.address, row.history)).collect::<Vec<_>>()
    };
    assert_eq!(top(60, 25_000), [r#"b"batch job" 10.0.0.7 [0, 0, 1000]"#, r#"b"" 10.0.0.8 [2, 0, 0]"#]);
    assert_eq!(top(10, 25_000).len(), 1);
    assert_eq!(top(300, 305_000).len(), 2);
    assert_eq!(top(300, 335_000).len(), 0);
}

#[test]
fn a_rate_allows_one_second_of_burst_and_a_rejection_costs_nothing() {
    let limit = |client: &str, rate| Limit { client: client.into(), writes_per_second: rate, ..Limit::default() };
    let (user, host) = (limit("batch", 100), limit("10.0.0.7", 10));
    let all = Arc::new(UsageLimits::from_list(&[user.clone(), host.clone()]).expect("valid limits"));
    let mut rates = Rates::default();
    let mut accepted = |limits, from_ms: u64, seconds: u64| {
        let attempts = (from_ms..from_ms + seconds * 1_000).flat_map(|now_ms| [now_ms; 3]);
        attempts.filter(|now_ms| rates.take(&all, limits, Cost::New(Access::Write), *now_ms).is_ok()).count()
    };
    assert_eq!(accepted([Some(&user), Some(&host), None], 0, 10), 10 + 99);
    assert_eq!(accepted([Some(&user), None, None], 10_000, 10), 100 + 999);
    assert_eq!(rates.usage(&user, 20_000).writes_per_second, 100);
    assert_eq!(rates.usage(&user, 22_000).writes_per_second, 0);
    assert!(rates.take(&all, [Some(&user), None, None], Cost::New(Access::Read), 22_000).is_ok());
}

#[test]
fn borrowing_neither_raises_the_rate_nor_starves_new_work() {
    let limit = Limit { client: "a".into(), reads_per_second: 10, ..Limit::default() };
    let all = Arc::new(UsageLimits::from_list(std::slice::from_ref(&limit)).expect("a valid limit"));
    let (mut rates, mut accepted) = (Rates::default(), [0; 2]);
    for now_ms in 0..20_000 {
        for (count, cost) in accepted.iter_mut().zip([Cost::New(Access::Read), Cost::Existing(Access::Read, now_ms)]) {
            *count += i32::from(rates.take(&all, [Some(&limit), None, None], cost, now_ms).is_ok());
        }
    }
    assert!(accepted[0] + accepted[1] <= 215 && accepted.iter().all(|count| *count >= 90), "{accepted:?}");
}
