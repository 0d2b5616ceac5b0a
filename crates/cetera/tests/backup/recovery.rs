//! Follows the reports of `cetera backup` as an operator would.

use std::process::Command;

use cetera_testbed::Cluster;
use serde_json::Value;

use crate::backup::archive::Archive;
use crate::programs::Implementation::Cetera;

/// Returns the first and last revision of each window that `backup list` shows for a timeline.
#[track_caller]
pub(crate) fn windows(archive: &Archive, timeline: u32) -> Vec<(i64, i64)> {
    let report = archive.json("list", &["--timeline", &timeline.to_string()]);
    let windows = report["timelines"][0]["windows"].as_array().unwrap_or_else(|| panic!("{report}"));
    let revision = |point: &Value| point["revision"].as_i64().unwrap();
    windows.iter().map(|window| (revision(&window["from"]), revision(&window["to"]))).collect()
}

/// Creates the data directory of every member with the command that a restore printed.
pub(crate) fn restore_cluster(cluster: &mut Cluster, report: &Value) {
    let command = report["next_command"].as_str().unwrap_or_else(|| panic!("{report}"));
    for member in &cluster.members {
        member.restore(Command::new(Cetera.program()).args(command.split(' ').skip(1)));
    }
}
