//! Completes keys for the shell. It never prompts or reports an error, and gives up quickly.

use cetera_args::{Invocation, Values};

use crate::connect::{Config, GLOBAL_FLAGS, apply_environment};
use crate::transfer::client::Bounded;
use crate::walk::{Folders, Walk};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

/// The longest that the shell freezes for a slow server.
const TIMEOUT: Duration = Duration::from_secs(1);
/// More candidates than this do not help a person to choose.
const CANDIDATES_MAX: usize = 1_000;

/// A page of candidates, or `None` if there are no more.
type Pages = mpsc::SyncSender<Option<Vec<Vec<u8>>>>;

/// Returns the keys and folders that start with `typed`, up to the next `/`.
pub(crate) fn keys(invocation: &Invocation, typed: &[u8]) -> Vec<Vec<u8>> {
    let (sender, pages) = mpsc::sync_channel(1);
    let (flags, prefix) = (connection_flags(&invocation.flags), typed.to_vec());
    // On its own thread, even a blocked DNS lookup or file read cannot outlast the timeout.
    std::thread::spawn(move || fetch(&flags, &prefix, &sender));
    let (start, mut found) = (Instant::now(), Vec::new());
    while found.len() <= CANDIDATES_MAX {
        match pages.recv_timeout(TIMEOUT.saturating_sub(start.elapsed())) {
            Ok(Some(page)) => found.extend(page),
            Ok(None) => return found,
            Err(_) => break,
        }
    }
    found.truncate(CANDIDATES_MAX);
    // The list is incomplete, so keep the shell from inserting its common prefix.
    if found.first().is_some_and(|first| first != typed) {
        found.insert(0, typed.to_vec());
    }
    found
}

/// Resolves the connection flags. Shells pass a value such as `$ENDPOINTS` unexpanded.
fn connection_flags(typed: &Values) -> Values {
    let mut flags = Values::new(GLOBAL_FLAGS);
    for flag in GLOBAL_FLAGS.iter().filter(|flag| typed.changed(flag.name)) {
        let text = typed.text(flag.name);
        let variable = text.strip_prefix('$').and_then(|name| std::env::var(name.trim_matches(['{', '}'])).ok());
        let _ = flags.set(flag.name, variable.as_deref().unwrap_or(text));
    }
    apply_environment(&mut flags);
    flags
}

fn fetch(flags: &Values, prefix: &[u8], pages: &Pages) -> Option<()> {
    let (user, is_unset) = (flags.text("user"), |name| flags.text(name).is_empty());
    if !user.is_empty() && !user.contains(':') && is_unset("password") && is_unset("auth-jwt-token") {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    let (config, endpoints) = Config::read(flags, &runtime).ok()?;
    let (untried, give_up) = (Mutex::new(BTreeSet::from_iter(endpoints.clone())), pages.clone());
    let builder = config.plain_builder(&endpoints).on_failed_attempt(Arc::new(move |failed| {
        if failed.status.unreachable
            && untried.lock().is_ok_and(|mut set| set.remove(failed.endpoint) && set.is_empty())
        {
            let _ = give_up.send(None);
        }
    }));
    let client = Bounded::with(builder, &config).ok()?;
    let folders = Folders { prefix_len: prefix.len(), delimiter: b"/", depth: 1 };
    let mut walk = Walk::keys(prefix, 0, false);
    while let Some(page) = runtime.block_on(walk.next(&client, Some(&folders))).ok()? {
        pages.send(Some(page.kvs.iter().map(|pair| pair.key.to_vec()).collect())).ok()?;
    }
    pages.send(None).ok()
}
