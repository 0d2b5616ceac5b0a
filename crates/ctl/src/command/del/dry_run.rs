//! Implements `del --dry-run`, which only reads the range.

use crate::connect::Session;
use crate::printer::{Listing, Object, PAIR_TITLES, Row, kv_fields, pair_cells, printable};
use crate::transfer::client::{Bounded, describe};
use crate::transfer::keys;
use crate::walk::Walk;
use cetera_args::exit::Exit;
use cetera_args::print;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, RangeRequest};
use cetera_proto::mvccpb::KeyValue;
use std::io::Write as _;

/// Prints the number of keys, as `del` does, and then the keys.
pub(super) async fn run(session: &Session, delete: DeleteRangeRequest) -> Result<(), Exit> {
    let (client, mut listing) = (Bounded::new(session)?, Listing::new(session.format)?);
    let DeleteRangeRequest { key, range_end, prev_kv } = delete;
    let mut walk = Walk::new(RangeRequest { key, range_end, keys_only: !prev_kv, ..Default::default() });
    let mut header = None;
    while let Some(page) = walk.next(&client, None).await.map_err(|error| Exit::error(describe(&error)))? {
        if listing.count == 0 && session.format.is_simple() {
            print(format!("{}\n", page.count).as_bytes())?;
        }
        header = header.or(page.header);
        page.kvs.into_iter().try_for_each(|pair| listing.push(Match { pair, has_value: prev_kv }))?;
    }
    let count = listing.count;
    listing.finish(header, |object| {
        object.scalar("deleted", count);
        object.scalar("dry_run", true);
    })?;
    Ok(writeln!(std::io::stderr(), "Dry run: would delete {}", keys(count))?)
}

struct Match {
    pair: KeyValue,
    has_value: bool,
}

impl Row for Match {
    const FIELD: &str = "prev_kvs";
    const TITLES: &[&str] = PAIR_TITLES;

    fn line(&self, hex: bool) -> String {
        let key = printable(&self.pair.key, hex);
        if self.has_value { format!("{key}\n{}", printable(&self.pair.value, hex)) } else { key }
    }

    fn cells(&self, hex: bool) -> Vec<String> {
        pair_cells(&self.pair, hex)
    }

    fn json(&self, object: &mut Object) {
        kv_fields(object, &self.pair);
    }
}
