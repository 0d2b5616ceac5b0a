use super::fixture::*;
use crate::catalog::{self, Catalog};
use crate::layout::{self, BaseName, MANIFEST};
use crate::records::{self, Hex, Manifest, Mark, Timeline};
use crate::store::Faults;
use crate::{Error, Store};

#[test]
fn a_window_starts_at_a_base_and_ends_at_the_first_missing_entry() {
    let check = |bases: &[u64], chunks: &[(u64, u64)], expected: &[(u64, u64)]| {
        assert_eq!(windows(&load(&archive(bases, chunks))), expected, "{bases:?} {chunks:?}");
    };
    check(&[], &[(1, 9)], &[]);
    check(&[5], &[], &[(5, 5)]);
    check(&[5], &[(1, 3), (4, 7), (8, 9)], &[(5, 9)]);
    check(&[5], &[(6, 7), (9, 10)], &[(5, 7)]);
    check(&[5], &[(6, 20), (7, 8), (15, 22)], &[(5, 22)]);
    check(&[5, 9], &[(6, 9), (10, 12)], &[(5, 12)]);
    check(&[5, 12], &[(6, 7), (9, 14), (15, 16)], &[(5, 7), (12, 16)]);
    check(&[5, 12, 30], &[(13, 14), (32, 33)], &[(5, 5), (12, 14), (30, 30)]);
}

#[test]
fn the_head_extends_the_time_of_only_the_window_that_reaches_it() {
    let store = archive(&[5], &[(6, 9)]);
    set_head(&store, 9, 50);
    let catalog = load(&store);
    assert_eq!(catalog.windows()[0].to, Mark { time_ms: mark(50).time_ms, ..mark(9) });
    assert_eq!(catalog.modified_ms, mark(50).time_ms);
    set_head(&store, 12, 50);
    let catalog = load(&store);
    assert_eq!(catalog.windows()[0].to, mark(9));
    assert_eq!(catalog.reach(), Some(Mark { time_ms: mark(50).time_ms, ..mark(12) }));
}

#[test]
fn damaged_and_foreign_records_are_reported_and_ignored() {
    let store = archive(&[1, 2, 3, 4, 5, 6, 7], &[(2, 9)]);
    let path = |index, file| BaseName { index, id: 0 }.path(NUMBER, file);
    store.damage(&path(1, MANIFEST), |data| data.truncate(9));
    put(&store, 2, &path(2, MANIFEST), records::encode(&Manifest { timeline_id: Hex(9), ..manifest(2) }));
    put(&store, 3, &path(3, MANIFEST), records::encode(&manifest(1)));
    store.delete(&path(4, TABLES)).unwrap();
    store.damage(&path(5, SNAPSHOT), |data| data.push(0));
    // An unfinished base is no problem.
    store.delete(&path(6, MANIFEST)).unwrap();
    put(&store, 9, &layout::head(NUMBER), "{");
    let catalog = load(&store);
    assert_eq!(windows(&catalog), [(7, 9)]);
    let named = catalog.problems.iter().map(|problem| match problem {
        Error::Corrupt { path, .. } | Error::Foreign { path } => path.clone(),
        problem => panic!("{problem}"),
    });
    let manifests = [1, 2, 3].map(|index| path(index, MANIFEST));
    let expected = [&[layout::head(NUMBER)], &manifests[..], &[path(4, TABLES), path(5, SNAPSHOT)]].concat();
    assert_eq!(named.collect::<Vec<_>>(), expected);
    assert_eq!(catalog.foreign_bases().map(|name| name.index).collect::<Vec<_>>(), [2]);
}

#[test]
fn a_store_failure_is_never_mistaken_for_damage() {
    let store = archive(&[1, 5], &[(2, 9)]);
    set_head(&store, 9, 9);
    let counted = store.fork();
    load(&counted);
    for (after, last_takes_effect) in (0..counted.calls()).flat_map(|after| [(after, false), (after, true)]) {
        store.set_faults(Faults { fail_after: Some(after), last_takes_effect, ..Faults::default() });
        assert!(matches!(Catalog::load(&store, NUMBER, timeline()), Err(Error::Store(_))), "after {after} calls");
    }
}

#[test]
fn timelines_are_listed_in_order_and_a_newer_format_is_refused() {
    let store = archive(&[], &[]);
    for path in [layout::timeline(10), layout::timeline(9), "timelines/9.json".into()] {
        put(&store, 0, &path, records::encode(&timeline()));
    }
    assert_eq!(catalog::timelines(&store).unwrap(), [(9, timeline()), (10, timeline())]);
    put(&store, 0, &layout::timeline(11), records::encode(&Timeline { format: 99, ..timeline() }));
    assert!(catalog::timelines(&store).unwrap_err().to_string().contains("needs a newer release"));
}
