//! Renders `-w table`.

use super::{Output, hash_rows, health_rows, member_rows, space, status_rows};

/// Returns `None` if the output is not a list.
pub(super) fn text(output: &Output<'_>) -> Option<Vec<u8>> {
    let (titles, rows) = match output {
        Output::MemberList(r) => member_rows(r),
        Output::Health(list) => health_rows(list),
        Output::Status(list) => status_rows(list),
        Output::HashKv(list) => hash_rows(list),
        Output::Space(r) => space::rows(r),
        _ => return None,
    };
    Some(crate::cli::table_text(&titles, &rows).into_bytes())
}
