//! Cells in which Cetera answers otherwise on purpose.

use crate::permissions::cast::Caller;
use crate::permissions::side::Way;
use crate::permissions::table::Row;

/// Cells that differ for one reason.
pub(crate) struct Difference {
    /// The row of the contract that tells of it.
    pub(crate) contract: &'static str,
    /// `Some(true)` if it occurs only with signed tokens that predate the last change of users, and `Some(false)` if it
    /// occurs only in the other run.
    old_tokens: Option<bool>,
    is_here: fn(&Row, Caller, Way) -> bool,
}

const DIFFERENCES: &[Difference] = &[
    // Who may not add a member is told so, whatever its addresses.
    Difference {
        contract: "A-20",
        old_tokens: None,
        is_here: |row, caller, way| {
            row.path == "/v3/cluster/member/add"
                && row.what.ends_with("address")
                && caller != Caller::Root
                && (caller, way) != (Caller::Certificate, Way::Json)
        },
    },
    // A client with a certificate can log in with a password, and learns from these calls that it must.
    Difference {
        contract: "J-14",
        old_tokens: Some(false),
        is_here: |row, caller, way| {
            let paths =
                ["/v3/auth/authenticate", "/v3/auth/status", "/v3/cluster/member/list", "/v3/maintenance/status"];
            (caller, way) == (Caller::Certificate, Way::Json) && paths.contains(&row.path)
        },
    },
    // Nothing is asked for, so that it is no matter who asks.
    Difference {
        contract: "A-12",
        old_tokens: Some(true),
        is_here: |row, _, _| row.path == "/v3/kv/txn" && row.what == "nothing",
    },
    // A denied observer gets the error, where etcd ends its stream with OK.
    Difference {
        contract: "EL-4",
        old_tokens: Some(false),
        is_here: |row, caller, way| {
            let may_read = row.what.ends_with("own keys") || row.what.ends_with("be read");
            row.path == "/v3/election/observe"
                && match (caller, way) {
                    (Caller::Root, _) | (Caller::Certificate, Way::Json) => false,
                    (Caller::With | Caller::Certificate, _) => !may_read,
                    _ => true,
                }
        },
    },
    Difference { contract: "EL-4", old_tokens: Some(true), is_here: |row, _, _| row.path == "/v3/election/observe" },
    // A revoked token is also rejected by the calls that ignore its auth revision.
    Difference {
        contract: "A-12",
        old_tokens: Some(true),
        is_here: |row, caller, _| {
            let is_revoked = row.what.contains("password was changed") || row.what.contains("it was deleted");
            caller == Caller::Guest && is_revoked && !row.path.starts_with("/v3/kv/")
        },
    },
];

impl Difference {
    /// The difference that this cell shows.
    pub(crate) fn of(row: &Row, caller: Caller, way: Way, old_tokens: bool) -> Option<&'static Difference> {
        Difference::all(old_tokens).find(|difference| (difference.is_here)(row, caller, way))
    }

    /// Removes the notes that mark differences from a recording. They are not part of what etcd answered.
    pub(crate) fn unmarked(text: &str) -> String {
        DIFFERENCES.iter().fold(text.to_owned(), |text, it| text.replace(&format!("({})", it.contract), ""))
    }

    /// All that should be met.
    pub(crate) fn all(old_tokens: bool) -> impl Iterator<Item = &'static Difference> {
        DIFFERENCES.iter().filter(move |difference| difference.old_tokens.is_none_or(|only| only == old_tokens))
    }
}
