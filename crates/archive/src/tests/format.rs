use std::io::{self, Read, Write};

use bytes::Bytes;

use super::fixture::*;
use crate::chunk::{self, Chunk, Header};
use crate::layout::{self, BaseName, ChunkName};
use crate::records::Hex;
use crate::store::{Faults, MemoryStore};
use crate::{Cipher, Error, Store, codec};

const NAME: ChunkName = ChunkName { first: 7, last: 9, revision: 18, time_ms: 5 };
const ENTRIES: [&[u8]; 3] = [b"first entry", b"", b"last\nentry"];

/// Prefixes the data with a key byte, which is enough to tell whether the right key is used.
pub(crate) struct Keyed(pub(crate) u8);

impl Cipher for Keyed {
    fn recipients(&self) -> Vec<String> {
        vec![format!("key-{}", self.0)]
    }

    fn encrypt(&self, out: &mut dyn Write, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        out.write_all(&[self.0])?;
        fill(out)
    }

    fn decrypt<'a>(&self, mut input: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>> {
        let mut key = [0];
        input.read_exact(&mut key)?;
        if key == [self.0] { Ok(input) } else { Err(io::ErrorKind::PermissionDenied.into()) }
    }
}

fn encoded(cipher: Option<&dyn Cipher>, entries: &[&[u8]]) -> (Header, Bytes) {
    let mut fill = |out: &mut dyn Write| {
        entries.iter().try_for_each(|entry| chunk::write_entry(out, entry))?;
        let recipients = cipher.map(Cipher::recipients).unwrap_or_default();
        Ok(Header { timeline_id: ID, first: 7, last: 9, marks: vec![mark(9)], recipients, ..Header::default() })
    };
    chunk::encode(cipher, &mut fill).unwrap()
}

fn entries(data: Bytes, cipher: Option<&dyn Cipher>) -> Result<Vec<Bytes>, Error> {
    Chunk::parse("chunk".into(), data)?.entries(cipher)?.collect()
}

#[test]
fn paths_are_stable_and_only_canonical_ones_are_parsed() {
    let base = BaseName { index: 12, id: 0xff };
    let (manifest, chunk) = (base.path(3, layout::MANIFEST), NAME.path(3));
    assert_eq!(manifest, "00000003/bases/00000000000000000012-00000000000000ff/manifest.json");
    assert_eq!(chunk, "00000003/log/00000000000000000007-00000000000000000009-18-5.chunk");
    assert_eq!(BaseName::parse(3, &manifest), Some((base, layout::MANIFEST)));
    assert_eq!(ChunkName::parse(3, &chunk), Some(NAME));
    assert_eq!(layout::parse_timeline("timelines/00000003.json"), Some(3));

    assert_eq!(BaseName::parse(4, &manifest), None);
    assert_eq!(BaseName::parse(3, "00000003/bases/12-ff/manifest.json"), None);
    assert_eq!(ChunkName::parse(4, &chunk), None);
    let impossible = [ChunkName { first: 0, ..NAME }, ChunkName { first: 10, ..NAME }, ChunkName { last: !0, ..NAME }];
    let altered = [format!("{chunk}.tmp"), chunk.replace("-5.", "-5-1."), chunk.replace("-18", "-+18")];
    for path in altered.into_iter().chain(impossible.map(|name| name.path(3))) {
        assert_eq!(ChunkName::parse(3, &path), None, "{path}");
    }
}

#[test]
fn a_chunk_round_trips_and_needs_the_right_key() {
    let (header, plain) = encoded(None, &ENTRIES);
    assert_eq!(Chunk::parse("chunk".into(), plain.clone()).unwrap().header, header);
    assert_eq!(entries(plain.clone(), None).unwrap(), ENTRIES);
    // An archive keeps its earlier chunks when encryption is turned on.
    assert_eq!(entries(plain, Some(&Keyed(1))).unwrap(), ENTRIES);
    let (_, encrypted) = encoded(Some(&Keyed(1)), &ENTRIES);
    assert_eq!(entries(encrypted.clone(), Some(&Keyed(1))).unwrap(), ENTRIES);
    for cipher in [None, Some(&Keyed(2) as &dyn Cipher)] {
        let error = entries(encrypted.clone(), cipher).unwrap_err();
        assert!(matches!(&error, Error::Key { cause, .. } if cause.contains("key-1")), "{error}");
    }
}

#[test]
fn every_changed_byte_and_every_truncation_of_a_chunk_is_detected() {
    let (_, data) = encoded(None, &ENTRIES);
    let is_corrupt = |data| matches!(entries(data, None), Err(Error::Corrupt { .. }));
    for at in 0..data.len() {
        let mut changed = data.to_vec();
        changed[at] ^= 1;
        assert!(is_corrupt(changed.into()) && is_corrupt(data.slice(..at)), "byte {at}");
    }
    assert!(is_corrupt(encoded(None, &ENTRIES[..2]).1), "the header promises three entries");
}

#[test]
fn a_chunk_must_match_its_timeline_and_name() {
    let (store, renamed) = (MemoryStore::default(), ChunkName { last: 10, ..NAME });
    for name in [NAME, renamed] {
        store.put(&name.path(NUMBER), encoded(None, &ENTRIES).1).unwrap();
    }
    let read = |id, name| Chunk::read(&store, (NUMBER, id), name).map(drop);
    read(ID, NAME).unwrap();
    let foreign = read(Hex(1), NAME).unwrap_err().to_string();
    assert!(foreign.contains("another cluster or timeline") && !foreign.contains("corrupt"), "{foreign}");
    assert!(read(ID, renamed).unwrap_err().to_string().contains("its name does not match"));
    store.set_faults(Faults { lost_percent: 100, ..Faults::default() });
    assert!(matches!(read(ID, NAME), Err(Error::Store(_))));
}

#[test]
fn a_broken_download_is_distinguished_from_a_truncated_stream() {
    let (store, mut stored) = (MemoryStore::default(), Vec::new());
    codec::encode(None, &mut stored, &mut |out| out.write_all(DATA)).unwrap();
    store.put("file", stored.into()).unwrap();
    let read = || {
        let (mut input, mut data) = (codec::decode(None, "file", &[], store.read("file").unwrap())?, Vec::new());
        input.read_to_end(&mut data).map(|_| data).map_err(|error| codec::read_error("file", &error))
    };
    assert_eq!(read().unwrap(), DATA);
    store.set_faults(Faults { lost_percent: 100, ..Faults::default() });
    assert!(matches!(read(), Err(Error::Store(_))));
    store.set_faults(Faults::default());
    store.damage("file", |data| data.truncate(data.len() - 1));
    assert!(matches!(read(), Err(Error::Corrupt { .. })));
}
