//! Carries the annotations of entries from the leader to its followers.
//!
//! `raftpb.Entry` is etcd's message and has no field for them. They travel in the `context` of an append instead, which
//! etcd ignores.

use bytes::Bytes;
use prost::Message as _;

use crate::entry::Entry;

/// Longer annotations are invalid, so that a peer cannot attach data that no size limit counts.
const ANNOTATION_BYTES_MAX: usize = 32;

/// The annotations of one append, run-length encoded.
#[derive(prost::Message)]
struct Runs {
    #[prost(message, repeated, tag = "1")]
    runs: Vec<Run>,
}

/// The annotation of the entries from `first_index` until the next run.
#[derive(prost::Message)]
struct Run {
    #[prost(uint64, tag = "1")]
    first_index: u64,
    /// A `Vec`, so that a decoded annotation does not keep the message's buffer alive.
    #[prost(bytes = "vec", tag = "2")]
    annotation: Vec<u8>,
}

/// Returns the context for an append of `entries`. It is empty if none has an annotation.
pub(crate) fn encode(entries: &[Entry]) -> Bytes {
    let mut runs: Vec<Run> = Vec::new();
    for entry in entries {
        if runs.last().map_or(&[][..], |run| &run.annotation) != entry.annotation {
            runs.push(Run { first_index: entry.index, annotation: entry.annotation.to_vec() });
        }
    }
    Runs { runs }.encode_to_vec().into()
}

/// Sets the annotations of `entries` from the context of their append. Returns `None` if the context is malformed.
pub(crate) fn decode(context: Bytes, entries: &mut [Entry]) -> Option<()> {
    let mut runs = Runs::decode(context).ok()?.runs.into_iter().peekable();
    let mut annotation = Bytes::new();
    for entry in entries {
        while let Some(run) = runs.next_if(|run| run.first_index <= entry.index) {
            annotation = Some(run.annotation).filter(|it| it.len() <= ANNOTATION_BYTES_MAX)?.into();
        }
        entry.annotation = annotation.clone();
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::EntryKind;

    fn entries(annotations: &[&'static str]) -> Vec<Entry> {
        let entry = |(index, annotation): (u64, &&'static str)| Entry {
            annotation: Bytes::from_static(annotation.as_bytes()),
            ..Entry::new(index, 1, EntryKind::Normal, Bytes::new())
        };
        (5..).zip(annotations).map(entry).collect()
    }

    #[test]
    fn annotations_survive_an_append() {
        let sent = ["", "a", "a", "", "b"];
        let mut received = entries(&[""; 5]);
        decode(encode(&entries(&sent)), &mut received).unwrap();
        assert_eq!(received.iter().map(|entry| &entry.annotation).collect::<Vec<_>>(), sent);
        assert!(encode(&entries(&["", ""])).is_empty());
    }

    #[test]
    fn an_oversized_annotation_is_rejected() {
        let context = encode(&entries(&["more than thirty-two bytes of annotation"]));
        assert_eq!(decode(context, &mut entries(&[""])), None);
    }
}
