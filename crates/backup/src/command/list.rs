//! Implements `cetera backup list`, which shows the timelines with their restorable windows and gaps.

use cetera_archive::catalog::{Base, Catalog, Window};
use cetera_archive::restore::{Gap, find_fork, gaps, time_text};
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use serde_json::{Value, json};

use super::output::{bytes, cause_text, count, field, mark_json};
use super::session::Session;

pub(super) const COMMAND: Command = Command {
    long: "Show each timeline with its restorable windows, gaps, bases and size.

This reads names, manifests and the few chunks that can reveal a fork, and needs no key. Use verify to check the data.",
    ..Command::new("list URL", "Show the restorable windows and gaps", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let session = Session::open(invocation)?;
    let mut archive = session.load()?;
    for catalog in archive.catalogs.iter_mut().filter(|it| session.timeline.is_none_or(|number| number == it.number)) {
        let fork = find_fork(&session.store, catalog).unwrap_or_else(Some);
        catalog.problems.extend(fork);
    }
    let catalogs = archive.select(session.timeline)?;
    let unreadable = || archive.unreadable.iter().filter(|_| session.timeline.is_none());
    let mut sections: Vec<_> = catalogs.iter().map(text).collect();
    sections.extend(unreadable().map(|(number, error)| vec![format!("Timeline {number}"), field("Problem", error)]));
    let value = json!({
        "timelines": catalogs.iter().map(value).collect::<Vec<_>>(),
        "problems": unreadable().map(|(_, error)| error.to_string()).collect::<Vec<_>>(),
    });
    session.format.print(&sections.join(&String::new()), &value)
}

fn text(catalog: &Catalog) -> Vec<String> {
    let Catalog { number, timeline, .. } = catalog;
    let mut lines = vec![
        format!("Timeline {number}"),
        field("Cluster", format!("{:x}", timeline.cluster_id.0)),
        field("Began", format!("{} ({})", time_text(timeline.created_ms), cause_text(timeline.cause))),
    ];
    let gaps = gaps(catalog);
    for Window { from, to } in catalog.windows() {
        let times = format!("{} to {}", time_text(from.time_ms), time_text(to.time_ms));
        lines.push(field("Window", format!("revisions {} to {}, {times}", from.revision, to.revision)));
        lines.extend(gaps.iter().filter(|gap| gap.after == to).map(|gap| field("Gap", gap)));
    }
    if catalog.bases.is_empty() {
        lines.push(field("Window", "none, because there is no complete base"));
    }
    for base in &catalog.bases {
        let (mark, size) = (base.manifest.mark, bytes(base_bytes(base)));
        let encryption = if base.manifest.recipients.is_empty() { "not encrypted" } else { "encrypted" };
        let time = time_text(mark.time_ms);
        lines.push(field("Base", format!("revision {}, {time}, {size}, {encryption}", mark.revision)));
    }
    let chunks = count(catalog.chunks.len() as u64, "chunk", "chunks");
    lines.push(field("Log", format!("{chunks}, {}", bytes(log_bytes(catalog)))));
    lines.push(field("Size", bytes(total_bytes(catalog))));
    lines.extend(recipients(catalog).into_iter().map(|key| field("Public key", key)));
    lines.extend(catalog.problems.iter().map(|problem| field("Problem", problem)));
    lines
}

fn value(catalog: &Catalog) -> Value {
    let window = |window: Window| json!({ "from": mark_json(window.from), "to": mark_json(window.to) });
    let gap = |gap: Gap| {
        let (after, until) = (mark_json(gap.after), mark_json(gap.until));
        json!({ "after": after, "until": until, "tail": gap.is_tail, "pending": gap.is_pending })
    };
    let base = |base: &Base| {
        let mut value = mark_json(base.manifest.mark);
        value["bytes"] = base_bytes(base).into();
        value["encrypted"] = (!base.manifest.recipients.is_empty()).into();
        value["path"] = base.name.path(catalog.number, &base.manifest.snapshot.name).into();
        value
    };
    json!({
        "timeline": catalog.number,
        "cluster_id": format!("{:x}", catalog.timeline.cluster_id.0),
        "cause": cause_text(catalog.timeline.cause),
        "created": time_text(catalog.timeline.created_ms),
        "windows": catalog.windows().into_iter().map(window).collect::<Vec<_>>(),
        "gaps": gaps(catalog).into_iter().map(gap).collect::<Vec<_>>(),
        "bases": catalog.bases.iter().map(base).collect::<Vec<_>>(),
        "chunks": catalog.chunks.len(),
        "log_bytes": log_bytes(catalog),
        "bytes": total_bytes(catalog),
        "recipients": recipients(catalog),
        "problems": catalog.problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}

fn base_bytes(base: &Base) -> u64 {
    base.manifest.snapshot.bytes + base.manifest.tables.bytes
}

fn log_bytes(catalog: &Catalog) -> u64 {
    catalog.chunks.iter().map(|(_, bytes)| bytes).sum()
}

fn total_bytes(catalog: &Catalog) -> u64 {
    log_bytes(catalog) + catalog.base_files.iter().map(|(_, file)| file.bytes).sum::<u64>()
}

/// Returns the public keys that the bases are encrypted to.
fn recipients(catalog: &Catalog) -> std::collections::BTreeSet<&String> {
    catalog.bases.iter().flat_map(|base| &base.manifest.recipients).collect()
}
