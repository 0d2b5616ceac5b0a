//! Renders `-w table`.

use super::{Output, hash_rows, health_rows, member_rows, printable, space, status_rows};
use cetera_proto::etcdserverpb::LeaseTimeToLiveResponse;
use cetera_proto::mvccpb::KeyValue;

/// The value comes last, because it may overflow its column.
pub(crate) const PAIR_TITLES: &[&str] = &["key", "create rev", "mod rev", "version", "lease", "value"];

/// Returns `None` if the output is not a list.
pub(super) fn text(output: &Output<'_>, hex: bool) -> Option<Vec<u8>> {
    let (titles, rows) = match output {
        Output::Get(r) if crate::program::is_cetera() => {
            return Some(of_text(PAIR_TITLES, r.kvs.iter().map(|pair| pair_cells(pair, hex))));
        }
        Output::MemberList(r) => member_rows(r),
        Output::Health(list) => health_rows(list),
        Output::Status(list) => status_rows(list),
        Output::HashKv(list) => hash_rows(list),
        Output::Space(r) => {
            let rows: Vec<_> = space::rows(r, hex).collect();
            return Some(cetera_args::narrow_table_text(&space::TITLES, &rows).into_bytes());
        }
        _ => return None,
    };
    Some(cetera_args::table_text(&titles, &rows).into_bytes())
}

/// Draws a table that contains keys or values.
pub(super) fn of_text(titles: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Vec<u8> {
    cetera_args::left_table_text(titles, &rows.collect::<Vec<_>>()).into_bytes()
}

pub(crate) fn pair_cells(pair: &KeyValue, hex: bool) -> Vec<String> {
    let [created, modified, version] = [pair.create_revision, pair.mod_revision, pair.version].map(|n| n.to_string());
    vec![printable(&pair.key, hex), created, modified, version, lease_text(pair.lease), printable(&pair.value, hex)]
}

pub(crate) fn lease_text(id: i64) -> String {
    if id == 0 { String::new() } else { format!("{id:016x}") }
}

/// Draws a table of leases, each with its number of keys if that is known.
pub(crate) fn leases(leases: &[(LeaseTimeToLiveResponse, Option<usize>)]) -> String {
    let rows = leases.iter().map(|(lease, keys)| {
        let keys = keys.map_or_else(|| "-".to_owned(), |count| count.to_string());
        vec![lease_text(lease.id), format!("{}s", lease.granted_ttl), format!("{}s", lease.ttl), keys]
    });
    cetera_args::table_text(&["ID", "granted TTL", "remaining", "keys"], &rows.collect::<Vec<_>>())
}
