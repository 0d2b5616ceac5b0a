//! A slow request is told of in the log: by whom, for which keys, and what took the time.

use std::time::Duration;

use cetera_formats::parse_duration;
use cetera_testbed::Member;
use cetera_testbed::wait::eventually;
use serde_json::Value;

use crate::ctl::Ctl as _;
use crate::group::{enable_faults, set_faults, sole};

#[test]
fn a_slow_request_names_its_client_its_keys_and_the_disk() {
    let mut member = sole("one");
    enable_faults(&mut member);
    // A readiness probe could be logged as the first slow request.
    member.start().await_log("ready to serve client requests");
    set_faults(&member, "sync_delay_us 400000\n");
    // The first may be before the server looks at the file.
    for _ in 0..3 {
        member.ok(&["put", "a key", "never told"]);
    }
    let line = |text: &str| serde_json::from_str::<Value>(&member.await_log(text)).expect("JSON");
    // On a busy machine, an earlier request may have been slow for another reason.
    let blames_disk = |line: &Value| {
        let phase = line["phases"]["write and sync the log"].as_str().and_then(|phase| parse_duration(phase).ok());
        line["msg"] == "apply request took too long" && phase >= Some(Duration::from_millis(400))
    };
    let line_of_apply = eventually("a warning that names the slow sync", || {
        let log = member.log();
        let found = log.lines().filter_map(|line| serde_json::from_str(line).ok()).find(blames_disk);
        found.ok_or(log)
    });
    let text = |name: &str| line_of_apply[name].as_str().unwrap_or_else(|| panic!("{name}: {line_of_apply}"));
    assert_eq!((text("expected-duration"), text("prefix"), text("response")), ("100ms", "", "OK"));
    assert_eq!((text("request"), text("method")), ("put:<key:\"a key\" >", "/etcdserverpb.KV/Put"));
    assert!(text("remote").starts_with("127.0.0.1:"), "{line_of_apply}");
    let trace = line("\"trace\"");
    assert_eq!((&trace["operation"], &trace["detail"]), (&"Put".into(), &"{put:<key:\"a key\" >}".into()), "{trace}");
    assert_eq!(line("request stats")["response type"], "/etcdserverpb.KV/Put");
    assert!(!member.log().contains("never told"));
    let seconds = longest_pause(&member, "sync", "disk");
    assert!(seconds >= Some(0.4), "{seconds:?}");
}

#[test]
fn a_stall_of_an_idle_member_is_reported_as_a_lack_of_cpu() {
    let member = sole("one");
    member.start().await_ready();
    member.ctl(&["get", "key"]).expect("the read succeeds");
    member.pause();
    // The stall must outlast an idle tick.
    std::thread::sleep(Duration::from_secs(2));
    member.resume();
    cetera_testbed::wait::until("the stall is reported", || {
        longest_pause(&member, "frontend_queue", "cpu") > Some(0.9)
    });
}

fn longest_pause(member: &Member, stage: &str, cause: &str) -> Option<f64> {
    let metrics = member.http_get("/metrics").expect("a response");
    let series = format!("cetera_longest_pause_seconds{{cause=\"{cause}\",stage=\"{stage}\"}} ");
    metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
}
