//! Reads and writes all buckets except `key`.

use super::facts::Words;
use super::{AlarmMember, Auth, Cluster, Lease, Limit, Member, Meta, Removed, Role, Row, User};
use crate::file::{Database, ReadAt, ReadError, WriteError};

/// Maximum total size of the keys and values that [`Tables`] reads, in bytes, unless the database is larger. The entries
/// of a sound database never exceed its size, so every snapshot that was written can be read.
pub(crate) const TABLES_BYTES_MAX: usize = 256 << 20;

/// The contents of all buckets except `key`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tables {
    pub alarms: Vec<AlarmMember>,
    pub auth: Auth,
    pub roles: Vec<Role>,
    /// Users with their roles and hashed passwords.
    pub users: Vec<User>,
    pub cluster: Cluster,
    /// The leases. Attached keys are not listed here; each key records its own lease.
    pub leases: Vec<Lease>,
    pub members: Vec<Member>,
    pub removed: Vec<Removed>,
    /// The applied index, compactions and Raft configuration.
    pub meta: Meta,
    /// The limits on prefixes and clients. Their bucket exists only if there are any.
    pub limits: Vec<Limit>,
}

/// A destination for buckets and their entries: a planner or a writer.
pub(crate) trait TakeEntries {
    fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError>;
    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError>;
}

impl Tables {
    /// Reads the tables from an etcd database. Rows are in key order.
    pub fn read<S: ReadAt>(database: &Database<S>) -> Result<Self, ReadError> {
        let mut reader = Reader { database, bytes: 0 };
        let mut tables = Self {
            alarms: reader.rows()?,
            roles: reader.rows()?,
            users: reader.rows()?,
            leases: reader.rows()?,
            members: reader.rows()?,
            removed: reader.rows()?,
            limits: reader.rows()?,
            ..Self::default()
        };
        reader.each(Auth::BUCKET, |key, value| tables.auth.read(key, value))?;
        reader.each(Cluster::BUCKET, |key, value| tables.cluster.read(key, value))?;
        let is_there = reader.each(Meta::BUCKET, |key, value| tables.meta.read(key, value))?;
        if is_there { Ok(tables) } else { Err(ReadError::NotEtcd(Meta::BUCKET)) }
    }

    pub(crate) fn write_before_keys(&self, out: &mut impl TakeEntries) -> Result<(), WriteError> {
        write_rows(&self.alarms, out)?;
        write_words(Auth::BUCKET, self.auth.words(), out)?;
        write_rows(&self.roles, out)?;
        write_rows(&self.users, out)?;
        if !self.limits.is_empty() {
            write_rows(&self.limits, out)?;
        }
        write_words(Cluster::BUCKET, self.cluster.words(), out)
    }

    pub(crate) fn write_after_keys(&self, out: &mut impl TakeEntries) -> Result<(), WriteError> {
        write_rows(&self.leases, out)?;
        write_rows(&self.members, out)?;
        write_rows(&self.removed, out)?;
        write_words(Meta::BUCKET, self.meta.words(), out)
    }
}

fn write_words(bucket: &str, words: Words, out: &mut impl TakeEntries) -> Result<(), WriteError> {
    out.bucket(bucket.as_bytes())?;
    words.iter().try_for_each(|(word, value)| out.entry(word.as_bytes(), value))
}

/// Writes a bucket's rows in key order, sorting them if necessary.
fn write_rows<R: Row>(rows: &[R], out: &mut impl TakeEntries) -> Result<(), WriteError> {
    out.bucket(R::BUCKET.as_bytes())?;
    let mut rows: Vec<&R> = rows.iter().collect();
    if !rows.is_sorted_by_key(|row| row.key()) {
        rows.sort_by_cached_key(|row| row.key());
    }
    rows.iter().try_for_each(|row| out.entry(&row.key(), &row.value()))
}

struct Reader<'a, S> {
    database: &'a Database<S>,
    /// Total size of the keys and values read so far.
    bytes: usize,
}

impl<S: ReadAt> Reader<'_, S> {
    /// Passes each entry of a bucket to `take`, which may reject it. Returns false if the bucket does not exist.
    fn each<F>(&mut self, bucket: &'static str, mut take: F) -> Result<bool, ReadError>
    where
        F: FnMut(&[u8], &[u8]) -> Result<(), String>,
    {
        let Some(mut entries) = self.database.entries(bucket.as_bytes())? else { return Ok(false) };
        let bytes_max = TABLES_BYTES_MAX.max(usize::try_from(self.database.bytes()).unwrap_or(usize::MAX));
        while let Some(entry) = entries.next()? {
            self.bytes += entry.key.len() + entry.value.len();
            if self.bytes > bytes_max {
                return Err(ReadError::TooManyRows(bytes_max));
            }
            let bad = |flaw| ReadError::Row { bucket, key: entry.key.to_vec(), flaw };
            take(entry.key, entry.value).map_err(bad)?;
        }
        Ok(true)
    }

    fn rows<R: Row>(&mut self) -> Result<Vec<R>, ReadError> {
        let mut rows = Vec::new();
        self.each(R::BUCKET, |key, value| {
            let row = R::decode(key, value)?;
            // Otherwise, the row would be written back under a different key.
            if row.key() != key {
                return Err(format!("its value belongs under key {}", row.key().escape_ascii()));
            }
            rows.push(row);
            Ok(())
        })?;
        Ok(rows)
    }
}
