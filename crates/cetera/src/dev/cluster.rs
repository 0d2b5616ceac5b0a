//! Manages the members as a group and executes console commands.

use std::fmt::Write as _;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use cetera_formats::redact_value;

use super::member::{self, Member};
use super::options::Options;
use super::plan::Plan;
use super::say;
use super::status::{MemberStatus, StatusClient};
use crate::commands::{self, TOOLS};

/// The default line count of `logs`.
const LOG_LINES: usize = 20;

/// The usage and description of the prompt's own commands. They take precedence over the client's.
const COMMANDS: [(&str, &str); 12] = [
    ("status", "show each member's state and role"),
    ("kill N", "kill a member (SIGKILL)"),
    ("stop N", "stop a member gracefully (SIGTERM)"),
    ("start N", "restart a member with its existing data"),
    ("pause N", "suspend a member (SIGSTOP)"),
    ("resume N", "resume a paused member (SIGCONT)"),
    ("logs N [LINES]", "show the end of a member's log"),
    ("wait", "wait until the running members agree on a leader"),
    ("endpoints", "print the --endpoints flag for this cluster"),
    ("ctl ARGS...", "run `cetera ctl` on this cluster"),
    ("help [COMMAND]", "show this list, or a client command's usage"),
    ("quit", "stop the cluster and exit"),
];

#[derive(Debug)]
pub(super) enum Flow {
    Continue,
    WaitUntilReady,
    WaitForCtl(Child),
    Quit,
}

/// The cluster. `members` precedes `plan` so that the processes are killed before their directory is removed.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) members: Vec<Member>,
    pub(super) plan: Plan,
    client: StatusClient,
    current_exe: PathBuf,
}

impl Cluster {
    /// Starts every member, without waiting until it is ready.
    pub(super) fn start(options: &Options) -> Result<Cluster, String> {
        let current_exe =
            std::env::current_exe().map_err(|error| format!("cannot find the path of this program: {error}"))?;
        let program = options.binary.clone().unwrap_or_else(|| current_exe.clone());
        let client = StatusClient::new()?;
        let plan = Plan::make(options)?;
        let members = plan.places.iter().map(|place| Member::new(&plan, place, &program, &options.flags)).collect();
        let mut cluster = Cluster { members, plan, client, current_exe };
        cluster.members.iter_mut().try_for_each(Member::start)?;
        Ok(cluster)
    }

    pub(super) fn is_ready(&self) -> bool {
        let statuses = self.statuses();
        let running: Vec<Option<&MemberStatus>> = self
            .members
            .iter()
            .zip(&statuses)
            .filter(|(m, _)| m.is_running())
            .map(|(_, status)| status.as_ref())
            .collect();
        let Some(Some(first)) = running.first() else { return false };
        running.iter().all(|status| status.is_some_and(|status| status.leader == first.leader))
            && running.iter().flatten().any(|status| Some(status.id) == first.leader)
    }

    fn statuses(&self) -> Vec<Option<MemberStatus>> {
        let endpoints = self.members.iter().map(|member| member.is_running().then(|| member.place.client.clone()));
        self.client.query(&endpoints.collect::<Vec<_>>())
    }

    pub(super) fn status(&self) -> String {
        let mut table = format!(
            "{:<8}{:<18}{:<14}{:<11}{:<6}{:<10}{:<9}{:<8}version\n",
            "member", "client", "state", "role", "term", "revision", "applied", "pid"
        );
        for (member, status) in self.members.iter().zip(self.statuses()) {
            let pid = member.pid().map_or_else(|| "-".to_owned(), |pid| pid.to_string());
            let state = match (&status, member.is_running()) {
                (None, true) => "no response".to_owned(),
                _ => member.state(),
            };
            let role = status.as_ref().map_or("-", role);
            let number = |of: fn(&MemberStatus) -> u64| {
                status.as_ref().map_or_else(|| "-".to_owned(), |status| of(status).to_string())
            };
            let _ = writeln!(
                table,
                "{:<8}{:<18}{state:<14}{role:<11}{:<6}{:<10}{:<9}{pid:<8}{}",
                member.name(),
                member.place.client,
                number(|status| status.term),
                number(|status| status.revision),
                number(|status| status.applied),
                status.as_ref().map_or("-", |status| &status.version),
            );
        }
        table
    }

    /// Executes a command line. An error is a message for the user and leaves the cluster running.
    pub(super) fn execute(&mut self, words: &[String]) -> Result<Flow, String> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match words[..] {
            [] => {}
            ["status"] => say(&self.status()),
            ["endpoints"] => say(&format!("--endpoints {}\n", self.plan.endpoints())),
            ["help"] => say(&help()),
            ["help", topic] if own_names().any(|name| name == topic) => say(&help()),
            ["wait"] => return Ok(Flow::WaitUntilReady),
            ["quit" | "exit"] => return Ok(Flow::Quit),
            ["cetera", "ctl", ref words @ ..] | ["ctl" | "etcdctl", ref words @ ..] => {
                return self.ctl(words).map(Flow::WaitForCtl);
            }
            ["logs", target] => self.logs(target, LOG_LINES)?,
            ["logs", target, lines] => {
                self.logs(target, lines.parse().map_err(|_| format!("{lines:?} is not a number of lines"))?)?;
            }
            [verb @ ("kill" | "stop" | "start" | "pause" | "resume"), target] => self.act(verb, target)?,
            [verb @ ("kill" | "stop" | "start" | "pause" | "resume" | "logs"), ..] => {
                return Err(format!("{verb} takes one member: a number, `leader` or `all`"));
            }
            [verb @ ("endpoints" | "wait" | "quit" | "exit"), ..] => return Err(format!("{verb} takes no arguments")),
            ["cetera", _, ..] => return self.shared_command(&words[1..]),
            _ => return self.shared_command(&words),
        }
        Ok(Flow::Continue)
    }

    /// Handles a line, which must not be empty, that is not one of the prompt's own commands.
    fn shared_command(&self, words: &[&str]) -> Result<Flow, String> {
        let word = words[0];
        if TOOLS.iter().any(|(name, ..)| *name == word) {
            return Err(format!("{word} does not run at this prompt; run `cetera {word}` in another terminal"));
        }
        if word.starts_with('-') || commands::find(word).is_some() {
            return self.ctl(words).map(Flow::WaitForCtl);
        }
        let advice = cetera_args::did_you_mean(word, own_names().chain(commands::names()));
        let advice = advice.as_deref().unwrap_or("type `help` for a list");
        Err(format!("unknown command {:?}; {advice}", redact_value(word)))
    }

    /// Applies a command to the selected members. Tries all of them and returns the first error.
    fn act(&mut self, verb: &str, target: &str) -> Result<(), String> {
        let mut selected = self.select(target)?;
        if target == "all" {
            selected.retain(|n| self.members[*n].can(verb));
        }
        let (act, done): (Action, &str) = match verb {
            "kill" => (Member::kill, "killed"),
            "stop" => (Member::wait_stopped, "stopped"),
            "start" => (Member::start, "started"),
            "pause" => (Member::pause, "paused"),
            _ => (Member::resume, "resumed"),
        };
        let mut outcome = Ok(());
        if verb == "stop" {
            // Signal all members before waiting for any of them.
            selected.iter().for_each(|n| outcome = outcome.clone().and(self.members[*n].terminate()));
        }
        for n in selected {
            let member = &mut self.members[n];
            match act(member) {
                Ok(()) => say(&format!("{} {done}\n", member.name())),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    /// Resolves a member number, `leader` or `all` to member indexes.
    fn select(&self, word: &str) -> Result<Vec<usize>, String> {
        if word == "all" {
            return Ok((0..self.members.len()).collect());
        }
        if word == "leader" {
            let is_leader = |status: &Option<MemberStatus>| status.as_ref().is_some_and(MemberStatus::is_leader);
            let statuses = self.statuses();
            let leaders = statuses.iter().enumerate().filter(|(_, status)| is_leader(status));
            // A partitioned leader may not know yet that it was replaced.
            let leader = leaders.max_by_key(|(_, status)| status.as_ref().map_or(0, |status| status.term));
            return leader.map(|(n, _)| vec![n]).ok_or_else(|| "the cluster has no leader".to_owned());
        }
        let number = word.strip_prefix('m').unwrap_or(word).parse::<usize>().ok();
        let found = number.filter(|number| (1..=self.members.len()).contains(number));
        found.map(|number| vec![number - 1]).ok_or_else(|| format!("unknown member {word:?}"))
    }

    fn logs(&self, target: &str, lines: usize) -> Result<(), String> {
        for n in self.select(target)? {
            let member = &self.members[n];
            say(&format!("{}:\n{}", member.log.display(), member.last_lines(lines)));
        }
        Ok(())
    }

    fn ctl(&self, words: &[&str]) -> Result<Child, String> {
        let mut command = Command::new(&self.current_exe);
        // A typed `--endpoints` replaces the variable, whereas it would add to another flag.
        command.arg("ctl").args(words).env("ETCDCTL_ENDPOINTS", self.plan.endpoints());
        // An editor or a password prompt needs the terminal, but a command must not consume the rest of a script.
        if !std::io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        member::tied(&mut command).spawn().map_err(|error| format!("{}: {error}", self.current_exe.display()))
    }

    pub(super) fn reap(&mut self) -> Vec<usize> {
        (0..self.members.len()).filter(|n| self.members[*n].reap()).collect()
    }
}

type Action = fn(&mut Member) -> Result<(), String>;

fn own_names() -> impl Iterator<Item = &'static str> {
    COMMANDS.into_iter().filter_map(|(usage, _)| usage.split(' ').next())
}

fn help() -> String {
    let own: String = COMMANDS.iter().map(|(usage, about)| format!("  {usage:<16}{about}\n")).collect();
    let tools: Vec<&str> = TOOLS.iter().map(|(name, ..)| *name).filter(|name| *name != "ctl").collect();
    format!(
        "{own}\nN is a member number, `leader`, or `all` (every member that the command applies to).\n\n\
         Client commands run on this cluster. Quote their arguments as in a shell:\n{}\n\
         Run these as `cetera COMMAND` in another terminal:\n  {}\n",
        commands::client_list(2),
        tools.join(" "),
    )
}

fn role(status: &MemberStatus) -> &'static str {
    match status {
        status if status.is_learner => "learner",
        status if status.leader.is_none() => "no leader",
        status if status.is_leader() => "leader",
        _ => "follower",
    }
}
