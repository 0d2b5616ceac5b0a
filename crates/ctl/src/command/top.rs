//! Implements `top`, which ranks the clients, prefixes and keys of the whole cluster by their recent activity.

mod keyboard;

use std::io::IsTerminal as _;
use std::time::Duration;

use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_args::report::json_line;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_formats::{printable, report_line};
use cetera_proto::ceterapb::top_request::Order;
use cetera_proto::ceterapb::{Activity, Ranking, RankingRow, TopRequest, TopResponse};
use serde_json::{Value, json};

use self::keyboard::Keyboard;
use super::{MAINTENANCE, limit};
use crate::connect::{Session, rpc};
use crate::printer::columns::{self, size};

pub(super) const COMMAND: Command = Command {
    long: "Ranks the clients, key prefixes and keys of the whole cluster by their recent activity. A row that starts with ~ is
an estimate, whose true counts may be higher. Requires a Cetera server, and the root role if authentication is enabled.

The view refreshes until it is interrupted. It is printed once if the output is not a terminal, unless --interval is set.",
    example: "  cetera top
  cetera top --once --window=5m --sort-by=READ",
    flags: &[
        Flag::bool("once", "Print the view once and exit"),
        Flag::duration("interval", "2s", "Time between refreshes"),
        Flag::duration("window", "1m0s", "Period to cover, from 10s to 5m"),
        Flag::text("sort-by", "LOAD", "Sort by REQUESTS, WRITTEN, READ, WATCHES, LEASES, ERRORS or LOAD (the largest share of the first four)"),
        Flag::int("limit", "10", "Rows in each table, up to 200"),
    ],
    needs_full_name: true,
    ..Command::new("top", "Shows which clients and key prefixes use a Cetera cluster", run).group(MAINTENANCE)
};

const INTERVAL_MIN: Duration = Duration::from_millis(500);
/// Moves the cursor to the top left, and clears the screen.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "top takes no arguments")?;
    let flags = &invocation.flags;
    let order = Order::from_str_name(&flags.text("sort-by").to_uppercase());
    let order = order.ok_or_else(|| Exit::new(BAD_FEATURE, format!("bad sort target {}", flags.text("sort-by"))))?;
    let (seconds, limit) = (flags.duration("window").as_secs(), flags.int("limit"));
    if !(10..=300).contains(&seconds) || !(1..=200).contains(&limit) || flags.duration("interval") < INTERVAL_MIN {
        return Err(Exit::bad_args(
            "--window must be from 10s to 5m, --limit from 1 to 200, and --interval at least 500ms",
        ));
    }
    let (request, session) =
        (TopRequest { seconds: seconds as i64, limit, order: order.into() }, Session::open(invocation)?);
    if !session.format.is_simple() && !session.format.is_json() {
        return Err(Exit::new(BAD_FEATURE, "top supports only the simple and json formats"));
    }
    let is_screen = std::io::stdout().is_terminal() && session.format.is_simple() && !flags.bool("once");
    let mut top = session.call_own("top", &request)?;
    if is_screen {
        return session.block_on(async {
            let mut keyboard = Keyboard::open()?;
            tokio::select! {
                quit = keyboard.wait_for_quit() => quit,
                failed = refresh(&session, &request, top, flags.duration("interval")) => failed,
            }
        });
    }
    loop {
        print(
            match session.format.is_json() {
                true => json_line(&to_json(&top).to_string()),
                false => lines(&top, usize::MAX).join("\n") + "\n",
            }
            .as_bytes(),
        )?;
        if flags.bool("once") || !flags.changed("interval") {
            return Ok(());
        }
        std::thread::sleep(flags.duration("interval"));
        top = session.call_own("top", &request)?;
    }
}

/// Redraws the screen until it cannot be written.
async fn refresh(session: &Session, request: &TopRequest, mut top: TopResponse, every: Duration) -> Result<(), Exit> {
    let mut problem = None;
    loop {
        print(screen(&top, problem).as_bytes())?;
        tokio::time::sleep(every).await;
        // An operator needs the view most while members fail.
        match rpc::quietly(rpc::paced(&session.client, request)).await {
            Ok(next) => (top, problem) = (next, None),
            Err(_) => problem = Some("The cluster is not responding, so this view is out of date."),
        }
    }
}

/// Returns as much of the view as fits the terminal.
fn screen(top: &TopResponse, problem: Option<&str>) -> String {
    let window = rustix::termios::tcgetwinsize(std::io::stdout()).ok().filter(|it| it.ws_row > 1 && it.ws_col > 0);
    let (height, width) = window.map_or((usize::MAX, usize::MAX), |it| (usize::from(it.ws_row) - 1, it.ws_col.into()));
    let footer = || std::io::stdin().is_terminal().then(|| "Press q to quit.".to_owned());
    let with_rows =
        |rows| problem.map(str::to_owned).into_iter().chain(lines(top, rows)).chain(footer()).collect::<Vec<_>>();
    let fitting = (3..=200).rev().map(with_rows).find(|lines| lines.len() <= height).unwrap_or_else(|| with_rows(3));
    let lines = fitting.iter().take(height).map(|line| line.chars().take(width).chain(['\n']).collect::<String>());
    lines.fold(CLEAR_SCREEN.to_owned(), |screen, line| screen + &line)
}

fn total(top: &TopResponse) -> Activity {
    let sum = |value: fn(&Activity) -> i64| top.intervals.iter().map(value).sum();
    Activity {
        requests: sum(|it| it.requests),
        written_bytes: sum(|it| it.written_bytes),
        read_bytes: sum(|it| it.read_bytes),
        watches: sum(|it| it.watches),
        leases: sum(|it| it.leases),
        errors: sum(|it| it.errors),
    }
}

/// Returns the requests per second in the last 3 to 13 seconds.
fn current_rate(top: &TopResponse, history: &[i64]) -> f64 {
    let earlier = i64::from(top.current_ms < 3_000);
    let ms = (top.current_ms + earlier * top.interval_ms).min(top.period_ms).max(1_000);
    (history.iter().take(1 + earlier as usize).sum::<i64>() as f64 * 10_000.0 / ms as f64).round() / 10.0
}

fn lines(top: &TopResponse, rows_max: usize) -> Vec<String> {
    let Activity { requests, written_bytes, read_bytes, watches, errors, .. } = total(top);
    let mut lines = vec![format!(
        "Last {}s on {} member{}: requests {requests}, written {}, read {}, errors {errors}, watches {watches}",
        (top.period_ms + 500) / 1_000,
        top.members,
        if top.members == 1 { "" } else { "s" },
        size(written_bytes),
        size(read_bytes),
    )];
    lines.extend(top.missing.iter().chain([&top.growth]).filter(|it| !it.is_empty()).map(|it| report_line(it)));
    let mut has_estimate = false;
    for (title, ranking) in [("CLIENT", &top.clients), ("PREFIX", &top.prefixes), ("KEY", &top.keys)] {
        let rows: Vec<_> = ranking.iter().flat_map(|ranking| &ranking.rows).take(rows_max).collect();
        has_estimate |= rows.iter().any(|row| row.is_estimate);
        let cells: Vec<_> = rows.into_iter().map(|row| cells(top, row)).collect();
        let titles = ["REQUESTS", "NOW/S", "WRITTEN", "READ", "WATCHES", "LEASES", "ERRORS", title];
        lines.push(String::new());
        lines.extend(columns::lines(&titles, 7, &cells));
    }
    lines.extend(has_estimate.then(|| "~ marks an estimate, whose true counts may be higher.".to_owned()));
    if !top.limits.is_empty() {
        lines.push(String::new());
        lines.extend(limit::lines(&top.limits));
    }
    lines
}

fn cells(top: &TopResponse, row: &RankingRow) -> Vec<String> {
    let Activity { requests, written_bytes, read_bytes, watches, leases, errors } = row.activity.unwrap_or_default();
    let name = match (row.name.is_empty(), row.address.is_empty()) {
        (true, true) => "(no folder)".to_owned(),
        (true, false) => printable(row.address.as_bytes()),
        (false, true) => printable(&row.name),
        (false, false) => format!("{} at {}", printable(&row.name), printable(row.address.as_bytes())),
    };
    let requests = format!("{}{requests}", if row.is_estimate { "~" } else { "" });
    let rate = format!("{:.1}", current_rate(top, &row.history));
    let [watches, leases, errors] = [watches, leases, errors].map(|count| count.to_string());
    vec![requests, rate, size(written_bytes), size(read_bytes), watches, leases, errors, name]
}

fn activity_json(activity: &Activity) -> Value {
    let Activity { requests, written_bytes, read_bytes, watches, leases, errors } = activity;
    json!({
        "requests": requests,
        "written_bytes": written_bytes,
        "read_bytes": read_bytes,
        "watches": watches,
        "leases": leases,
        "errors": errors,
    })
}

fn to_json(top: &TopResponse) -> Value {
    let rows = |ranking: &Option<Ranking>, field: &str| -> Vec<Value> {
        let row = |row: &RankingRow| {
            let mut object = activity_json(&row.activity.unwrap_or_default());
            columns::add_name(&mut object, field, &row.name);
            if !row.address.is_empty() {
                object["address"] = row.address.clone().into();
            }
            object["requests_per_second"] = current_rate(top, &row.history).into();
            object["estimate"] = row.is_estimate.into();
            object
        };
        ranking.iter().flat_map(|ranking| &ranking.rows).map(row).collect()
    };
    json!({
        "seconds": top.period_ms as f64 / 1_000.0,
        "members": top.members,
        "missing": top.missing,
        "total": activity_json(&total(top)),
        "clients": rows(&top.clients, "name"),
        "prefixes": rows(&top.prefixes, "prefix"),
        "keys": rows(&top.keys, "key"),
        "limits": limit::usages_json(&top.limits),
    })
}
