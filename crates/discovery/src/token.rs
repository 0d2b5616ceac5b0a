//! Bootstraps a cluster through a registry in another etcd cluster, where each initial member registers and finds the
//! others. The keys and values are etcd's, so both implementations can read them:
//!
//! ```text
//! /_etcd/registry/TOKEN/_config/size   the number of initial members; written by the operator
//! /_etcd/registry/TOKEN/members/ID     name=peer-url,name=peer-url
//! ```
//!
//! The first `size` entries by create revision form the cluster. Every member sees the same order, so all of them
//! bootstrap the same cluster, and later arrivals are rejected.

use std::time::Duration;

pub use cetera_config::RegistryOptions as Options;
use cetera_etcd::{Client, Error, Event, GetResponse, KeyValue, Tls};

/// The initial retry delay. It doubles up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(16);

fn client(options: &Options) -> Result<Client, Error> {
    let Options { identity, authorities, is_plain, skips_verification, .. } = options;
    let mut builder = Client::builder(&options.endpoints)
        .dial_timeout(options.dial_timeout)
        .keep_alive(options.keepalive.0, options.keepalive.1);
    if identity.is_some() || !authorities.is_empty() || !is_plain || *skips_verification {
        let mut tls = Tls::new();
        if let Some((cert, key)) = identity {
            tls = tls.identity_files(cert, key);
        }
        if !authorities.is_empty() {
            tls = tls.ca_file(authorities);
        }
        if *skips_verification {
            tls = tls.danger_accept_any_certificate();
        }
        builder = builder.tls(tls.flag_prefix("--discovery-"));
    } else {
        builder = builder.tls(Tls::new().https_only().flag_prefix("--discovery-"));
    }
    if let Some((name, password)) = &options.user {
        builder = builder.user(name, password);
    }
    builder.build()
}

/// Progress that [`join`] reports while it waits.
#[derive(Debug)]
pub enum Notice<'a> {
    /// A request failed and will be retried.
    Failed { error: &'a str, pause: Duration },
    /// A registry entry is malformed and was ignored.
    Odd { key: &'a str, value: &'a str },
    /// Some initial members have not registered yet.
    Waits {
        /// The expected number of members.
        size: usize,
        /// The members registered so far.
        found: &'a [String],
    },
}

/// Registers member `id` with `urls` (`name=url,name=url`) and waits indefinitely for the other initial members.
/// Returns their entries in registration order, formatted for `--initial-cluster`.
///
/// A member that is interrupted and restarts keeps its place.
///
/// # Errors
/// Fails if the token has no valid size, the cluster is full, the name is taken, or the options or credentials are
/// invalid.
pub async fn join(options: &Options, id: u64, urls: &str, say: &dyn Fn(&Notice<'_>)) -> Result<String, String> {
    let client = client(options).map_err(|error| error.to_string())?;
    let prefix = prefix(&options.token);
    let own = format!("{prefix}/members/{id:x}");
    let registry = Registry { client, timeout: options.request_timeout, prefix, own, say };
    let (mut is_written, mut pause) = (false, PAUSE);
    loop {
        let error = match registry.attempt(urls, &mut is_written).await {
            Ok(cluster) => return Ok(cluster),
            Err(Failure::Final(text)) => return Err(text),
            // Retrying cannot help.
            Err(Failure::Error(error @ (Error::Invalid(_) | Error::AuthFailed))) => return Err(error.to_string()),
            Err(Failure::Error(error)) => error.to_string(),
        };
        say(&Notice::Failed { error: &error, pause });
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

enum Failure {
    Final(String),
    Error(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Error(error)
    }
}

struct Registry<'a> {
    client: Client,
    timeout: Duration,
    prefix: String,
    /// This member's key.
    own: String,
    say: &'a dyn Fn(&Notice<'_>),
}

impl Registry<'_> {
    async fn attempt(&self, urls: &str, is_written: &mut bool) -> Result<String, Failure> {
        let client = self.client.with_timeout(self.timeout);
        if !*is_written {
            self.read(&client, urls).await?;
            client.put(&self.own, urls).await?;
            *is_written = true;
        }
        // Other members may have registered in the meantime.
        let (mut initial_members, revision) = self.read(&client, urls).await?;
        if !initial_members.is_complete() {
            // This wait has no timeout.
            let watch = self.client.watch(format!("{}/members/", self.prefix)).prefix();
            let mut comers = watch.from_revision(revision + 1).only_puts().await?;
            while !initial_members.is_complete() {
                (self.say)(&Notice::Waits { size: initial_members.size, found: &initial_members.values() });
                match comers.try_next().await? {
                    Some(Event::Put(entry)) => initial_members.take(&entry, self.say),
                    Some(Event::Delete(_)) => {}
                    None => return Err(Failure::Error(Error::WatchCanceled)),
                }
            }
        }
        Ok(initial_members.values().join(","))
    }

    /// Returns the registered members and the registry's revision.
    async fn read(&self, client: &Client, urls: &str) -> Result<(Founders, i64), Failure> {
        let refuse = |text: &str| Err(Failure::Final(format!("discovery: {text}")));
        let found = client.get(format!("{}/_config/size", self.prefix)).await?;
        let Some(size) = found.first() else { return refuse("size key not found") };
        let Some(size) = size.value_str().parse().ok().filter(|size| *size > 0) else {
            return refuse("size key is bad");
        };
        let entries: GetResponse = client.get(format!("{}/members/", self.prefix)).prefix().await?;
        let mut initial_members = Founders { size, entries: Vec::new() };
        entries.iter().for_each(|entry| initial_members.take(entry, self.say));
        let is_there = initial_members.entries.iter().take(size).any(|entry| entry.key == self.own);
        if initial_members.is_complete() && !is_there {
            return refuse("cluster is full");
        }
        let name = urls.split('=').next().unwrap_or_default();
        if let Some(other) = initial_members.entries.iter().find(|entry| entry.key != self.own && entry.name() == name)
        {
            return refuse(&format!("{name:?} is also the name of {}; give each member its own --name", other.value));
        }
        Ok((initial_members, entries.revision()))
    }
}

/// The registered members, in registration order.
struct Founders {
    size: usize,
    entries: Vec<Entry>,
}

struct Entry {
    created: i64,
    key: String,
    value: String,
}

impl Entry {
    fn name(&self) -> &str {
        self.value.split('=').next().unwrap_or_default()
    }
}

impl Founders {
    fn take(&mut self, entry: &KeyValue, say: &dyn Fn(&Notice<'_>)) {
        let (key, value) = (entry.key_str().into_owned(), entry.value_str().trim().to_owned());
        if !value.contains('=') {
            say(&Notice::Odd { key: &key, value: &value });
        } else if !self.entries.iter().any(|known| known.key == key) {
            self.entries.push(Entry { created: entry.create_revision, key, value });
            self.entries.sort_by_key(|entry| entry.created);
        }
    }

    fn is_complete(&self) -> bool {
        self.entries.len() >= self.size
    }

    fn values(&self) -> Vec<String> {
        self.entries.iter().take(self.size).map(|entry| entry.value.clone()).collect()
    }
}

/// Returns the key prefix for `token`, normalized like Go's `path.Join`.
fn prefix(token: &str) -> String {
    let mut parts = vec!["_etcd", "registry"];
    for part in token.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    fn options(server: &cetera_testing::Server, token: &str) -> Options {
        Options {
            endpoints: vec![server.endpoint().to_string()],
            token: token.to_string(),
            dial_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(10),
            keepalive: (Duration::from_secs(10), Duration::from_secs(10)),
            is_plain: true,
            ..Options::default()
        }
    }

    #[tokio::test]
    async fn the_first_members_to_register_form_the_cluster() {
        let server = cetera_testing::Server::start().expect("a server");
        let options = options(&server, "a//b/");
        let client = client(&options).expect("valid");
        client.put("/_etcd/registry/a/b/_config/size", "2").await.expect("written");
        client.put("/_etcd/registry/a/b/members/5", "nonsense").await.expect("written");
        let told = Mutex::new(Vec::new());
        let say = |notice: &Notice<'_>| told.lock().expect("no panic").push(format!("{notice:?}"));
        let (one, two) = tokio::join!(join(&options, 0xa, "a=http://a:1", &say), async {
            // Wait for the first member to register.
            let mut watch = client.watch("/_etcd/registry/a/b/members/a").from_revision(1).await.expect("a watch");
            watch.try_next().await.expect("an event");
            join(&options, 0xb, "b=http://b:1,b=http://b:2", &say).await
        });
        let cluster = "a=http://a:1,b=http://b:1,b=http://b:2";
        assert_eq!((one.as_deref(), two.as_deref()), (Ok(cluster), Ok(cluster)));
        assert!(told.lock().expect("no panic").iter().any(|notice| notice.contains("nonsense")));
        // A restarted member keeps its place.
        assert_eq!(join(&options, 0xa, "a=http://a:1", &say).await.as_deref(), Ok(cluster));
        assert_eq!(join(&options, 0xc, "c=http://c:1", &say).await, Err("discovery: cluster is full".to_string()));
    }

    #[tokio::test]
    async fn an_invalid_token_fails_with_etcds_message() {
        let server = cetera_testing::Server::start().expect("a server");
        let client = client(&options(&server, "")).expect("valid");
        for (token, size, text) in [
            ("none", None, "discovery: size key not found"),
            ("word", Some("three"), "discovery: size key is bad"),
            ("zero", Some("0"), "discovery: size key is bad"),
        ] {
            if let Some(size) = size {
                client.put(format!("/_etcd/registry/{token}/_config/size"), size).await.expect("written");
            }
            let joined = join(&options(&server, token), 1, "a=http://a:1", &|_| {}).await;
            assert_eq!(joined, Err(text.to_string()), "{token}");
        }
        client.put("/_etcd/registry/same/_config/size", "2").await.expect("written");
        client.put("/_etcd/registry/same/members/7", "a=http://b:1").await.expect("written");
        let error = join(&options(&server, "same"), 1, "a=http://a:1", &|_| {}).await.expect_err("two of a name");
        assert!(error.contains("\"a\" is also the name of a=http://b:1"), "{error}");
    }

    #[tokio::test]
    async fn discovery_works_with_an_authenticated_registry() {
        let server = cetera_testing::Server::start().expect("a server");
        let open = client(&options(&server, "t")).expect("valid");
        open.put("/_etcd/registry/t/_config/size", "1").await.expect("written");
        open.auth().add_user("root", "secret").await.expect("a user");
        open.auth().grant_role("root", "root").await.expect("granted");
        open.auth().enable().await.expect("enabled");
        let with = |password: &str| Options {
            user: Some(("root".to_string(), password.to_string())),
            ..options(&server, "t")
        };
        assert_eq!(join(&with("secret"), 1, "a=http://a:1", &|_| {}).await.as_deref(), Ok("a=http://a:1"));
        // A wrong password is not retried.
        assert_eq!(join(&with("guess"), 1, "a=http://a:1", &|_| {}).await, Err(Error::AuthFailed.to_string()));
    }
}
