//! Runs a job's command and kills it on request.

use crate::Result;
use crate::job::Job;
use cetera_etcd::Client;
use rustix::process::{Pid, Signal, kill_process_group};
use std::process::Stdio;
use tokio::process::{Child, Command};
use tokio::select;

/// Runs the job's command and describes how it ended. Writing `/cron/kill/NAME` or dropping the future kills it.
pub(crate) async fn run(client: &Client, job: &Job) -> Result<String> {
    let mut kills = client.watch(format!("/cron/kill/{}", job.name)).only_puts().await?;
    let mut shell = Command::new("sh");
    // Use a new process group, so that the shell's children can be killed with it.
    let mut group = Group(shell.arg("-c").arg(&job.command).stdin(Stdio::null()).process_group(0).spawn()?);
    select! {
        status = group.0.wait() => Ok(status?.to_string()),
        kill = kills.try_next() => kill.map(|_| "killed".to_string()).map_err(Into::into),
    }
}

/// A shell whose process group is killed on drop.
struct Group(Child);

impl Drop for Group {
    fn drop(&mut self) {
        // `id` returns `None` once the shell has exited.
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id as i32)) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
