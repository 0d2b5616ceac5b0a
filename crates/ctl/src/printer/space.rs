//! Renders the output of `du`: a total, then one row per folder.

use super::{bytes_text, printable};
use cetera_proto::ceterapb::{Folder, FoldersResponse};

/// The label of the empty prefix.
const ALL: &str = "(all keys)";
pub(super) const TITLES: [&str; 6] = ["size", "keys", "live", "revisions", "history", "prefix"];

/// Returns the total, followed by the folders.
pub(super) fn folders(found: &FoldersResponse) -> impl Iterator<Item = &Folder> {
    found.total.iter().chain(&found.folders)
}

/// Returns every column except the prefix.
fn sizes(folder: &Folder) -> [String; 5] {
    let size = bytes_text(folder.bytes + folder.history_bytes);
    let (live, history) = (bytes_text(folder.bytes), bytes_text(folder.history_bytes));
    [size, folder.keys.to_string(), live, folder.history_revisions.to_string(), history]
}

fn name(folder: &Folder, hex: bool) -> String {
    if folder.name.is_empty() { ALL.to_owned() } else { printable(&folder.name, hex) }
}

pub(super) fn rows(found: &FoldersResponse, hex: bool) -> impl Iterator<Item = Vec<String>> {
    folders(found).map(move |folder| sizes(folder).into_iter().chain([name(folder, hex)]).collect())
}

/// Returns aligned columns that `awk` can split: sizes contain no spaces, and the prefix is the rest of the line.
pub(super) fn lines(found: &FoldersResponse, hex: bool) -> Vec<String> {
    let [titles @ .., prefix] = TITLES.map(str::to_uppercase);
    let rows = folders(found).map(|folder| (sizes(folder).map(|cell| cell.replace(' ', "")), name(folder, hex)));
    let rows: Vec<_> = rows.collect();
    let width = |column: usize| rows.iter().map(|row| &row.0).chain([&titles]).map(|cells| cells[column].len()).max();
    let widths: [usize; 5] = std::array::from_fn(|column| width(column).unwrap_or(0));
    let line = |cells: &[String; 5]| -> String {
        cells.iter().zip(widths).map(|(cell, width)| format!("{cell:>width$}  ")).collect()
    };
    std::iter::once(line(&titles) + &prefix).chain(rows.iter().map(|(cells, name)| line(cells) + name)).collect()
}
