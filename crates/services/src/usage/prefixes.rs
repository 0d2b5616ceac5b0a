//! Chooses the prefixes under which a key is counted.

const KUBERNETES: &[u8] = b"/registry/";

/// Returns the first folder of a key and, if there is one, its second. A key outside any folder counts under `/` or the
/// empty prefix. A Kubernetes key counts only under its resource.
pub(super) fn of(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (first, second) = pair(key);
    std::iter::once(first).chain(second)
}

/// Returns the prefixes that [`of`] yields.
pub(super) fn pair(key: &[u8]) -> (&[u8], Option<&[u8]>) {
    let next = |from: usize| key[from..].iter().position(|byte| *byte == b'/').map(|at| from + at + 1);
    let root = usize::from(key.starts_with(b"/"));
    let first = next(root);
    match first.and_then(next) {
        Some(second) if key.starts_with(KUBERNETES) => {
            let name = &key[KUBERNETES.len()..second];
            // These contain several resources.
            let is_group = name.contains(&b'.') || name == b"services/";
            (&key[..next(second).filter(|_| is_group).unwrap_or(second)], None)
        }
        second => (&key[..first.unwrap_or(root)], second.map(|end| &key[..end])),
    }
}
