//! Serves `/cetera/state`, which lets operators compare members. etcd has no equivalent.

use cetera_node::published::Published;
use http::StatusCode;

use super::Page;

/// Members with the same applied index and finished compaction must report the same hash.
pub(super) fn page(published: &Published) -> Page {
    let hash = published.state_hash;
    let foreign = published.history.conflicts.iter().map(|(member, _)| member);
    let body = format!(
        "{{\"member_id\":\"{:x}\",\"applied_index\":{},\"term\":{},\"revision\":{},\"finished_compaction\":{},\
         \"state_hash\":\"{:016x}\",\"fenced\":{},\"history\":\"{}\",\"isolated\":{},\"foreign_members\":[{}],\
         \"unverified_members\":[{}],\"disagreeing_members\":[{}]}}",
        published.member_id,
        published.applied_index,
        published.term,
        published.view.revision(),
        hash.finished,
        hash.sum,
        published.fenced,
        published.history.history,
        published.history.isolated,
        ids(foreign),
        ids(published.unverified.iter()),
        ids(published.disagreeing.iter()),
    );
    Page::new(StatusCode::OK, "application/json", body)
}

fn ids<'a>(members: impl Iterator<Item = &'a u64>) -> String {
    members.map(|member| format!("\"{member:x}\"")).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use cetera_node::history::{Conflict, History, HistoryStatus};
    use cetera_node::recovery::{self, Start};
    use cetera_state::StateHash;
    use cetera_storage::vfs::{MemoryVfs, Vfs};
    use http::Method;

    use super::*;
    use crate::front::http1::Serving;
    use crate::http::{Route, route};

    #[test]
    fn reports_the_state_as_json() {
        let disk: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
        let start = Start { member_id: 1, cluster_id: 2, nonce: 1, ..Start::default() };
        let opened = recovery::open(&disk, Path::new("/data"), start).expect("an empty disk");
        let mut published = (*opened.node.published()).clone();
        published.member_id = 0xab;
        (published.applied_index, published.term, published.fenced) = (17, 3, true);
        published.state_hash = StateHash { sum: 0xfeed, finished: -1 };
        let (history, conflicts) =
            (History { origin: 1, id: 0xabc, branch: 0 }, vec![(0xcd, Conflict::Id), (0xef, Conflict::Id)]);
        published.history = Arc::new(HistoryStatus { history, conflicts, isolated: true, ..HistoryStatus::default() });
        let page = page(&published);
        assert_eq!((page.status, page.content_type), (StatusCode::OK, "application/json"));
        let actual: serde_json::Value = serde_json::from_str(&page.body).expect("JSON");
        let expected = serde_json::json!({
            "member_id": "ab", "applied_index": 17, "term": 3, "revision": 1, "finished_compaction": -1,
            "state_hash": "000000000000feed", "fenced": true, "history": "1-abc-0",
            "isolated": true, "foreign_members": ["cd", "ef"], "unverified_members": [], "disagreeing_members": [],
        });
        assert_eq!(actual, expected);
    }

    #[test]
    fn is_served_beside_the_other_paths_but_not_with_metrics_alone() {
        let at = |method, serving| route(&method, "/cetera/state", "", serving);
        for serving in [Serving::All, Serving::Http] {
            assert!(matches!(at(Method::GET, serving), Route::State));
            assert!(matches!(at(Method::POST, serving), Route::NotAllowed));
        }
        assert!(matches!(at(Method::GET, Serving::Metrics), Route::NotFound));
    }
}
