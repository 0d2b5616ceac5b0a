//! Tests permissions: every RPC from every kind of caller, over gRPC and JSON, must get the response that etcd gives.
//!
//! With `REAL_ETCD`, an etcd with the same users, roles, keys and IDs receives the same requests in the same order, and
//! the responses must be identical except for the fields that [`answer`] omits. Without it, Cetera's responses are
//! compared with etcd's recorded ones ([`recording`]). [`differences`] lists the intentional differences.
//!
//! [`routes`], [`arbitrary`] and [`secrets`] test Cetera alone: the access policy of every listener, arbitrary
//! requests, and the handling of keys and passwords. `guards` tests the memory and the audit line of the most expensive
//! requests.

#![cfg(unix)]

mod answer;
mod arbitrary;
mod cast;
mod certificate_and_password;
mod deployment;
mod differences;
#[cfg(all(feature = "fault-hooks", target_os = "linux"))]
mod guards;
mod recording;
mod routes;
mod secrets;
mod side;
mod table;
mod wire;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cast::{Caller, Player};
use cetera_proto::services::{METHODS, MethodId};
use differences::Difference;
use recording::Recording;
use side::{Way, of_gateway};
use table::Row;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");
/// Cells that are told of when they are not as expected: one that went wrong may take others with it.
const TOLD_MAX: usize = 40;

/// The servers, and what was found.
struct Stage {
    /// None: what is written down speaks for it.
    etcd: Option<Player>,
    cetera: Player,
    recording: Recording,
    began: Instant,
    cells: usize,
    /// Calls that were done for somebody.
    done: BTreeSet<&'static str>,
    /// Tokens are signed, and older than the last change of users.
    old_tokens: bool,
    /// Listed differences that were met, by their rows of the contract.
    met: BTreeSet<&'static str>,
    wrong: Vec<String>,
    _data: tempfile::TempDir,
}

impl Stage {
    async fn set(recording: &str, flags: &[String], signed: bool) -> Stage {
        let (began, data) = (Instant::now(), tempfile::tempdir().expect("a scratch directory"));
        let (theirs, ours) = (data.path().join("etcd"), data.path().join("cetera"));
        let etcd = async {
            let program = PathBuf::from(std::env::var_os("REAL_ETCD")?).join("etcd");
            Some(Player::start(&program, &theirs, flags, signed).await)
        };
        let (etcd, cetera) = tokio::join!(etcd, Player::start(Path::new(CETERA), &ours, flags, signed));
        let (recording, done, met) = (Recording::open(recording), BTreeSet::new(), BTreeSet::new());
        Stage {
            etcd,
            cetera,
            recording,
            began,
            cells: 0,
            done,
            old_tokens: signed,
            met,
            wrong: Vec::new(),
            _data: data,
        }
    }

    async fn play(&mut self, row: &Row, callers: &[Caller]) {
        let gateway = of_gateway(row.path);
        let ways = if gateway.is_some() { &[Way::Grpc, Way::Json][..] } else { &[Way::Grpc] };
        for &caller in callers {
            for &way in ways {
                let cell = format!("{} {} as {caller:?} over {way:?}", row.path, row.what);
                self.prepare(row, &cell).await;
                let expected = Difference::of(row, caller, way, self.old_tokens).map(|difference| difference.contract);
                self.met.extend(expected);
                let ours = self.cetera.answer(caller, way, row);
                let (theirs, ours) = match &mut self.etcd {
                    Some(etcd) => {
                        let (theirs, ours) = tokio::join!(etcd.answer(caller, way, row), ours);
                        self.recording.hear(row, caller, way, &theirs, expected);
                        (theirs, ours)
                    }
                    None => (self.recording.answer(row, caller, way), ours.await),
                };
                self.cells += 1;
                if theirs.is_good() {
                    self.done.insert(gateway.map_or(row.path, |call| call.method().path));
                }
                if theirs.agrees(&ours) == expected.is_some() {
                    let listed = if expected.is_some() { " (listed as different)" } else { "" };
                    self.wrong.push(format!("{cell}{listed}:\n  etcd   {theirs:?}\n  Cetera {ours:?}"));
                }
            }
        }
    }

    async fn prepare(&mut self, row: &Row, cell: &str) {
        for before in &row.before {
            let Some(etcd) = &mut self.etcd else {
                self.cetera.prepare(before).await;
                continue;
            };
            let (theirs, ours) = tokio::join!(etcd.prepare(before), self.cetera.prepare(before));
            if theirs != ours {
                self.wrong.push(format!("before {cell}:\n  etcd   {theirs}\n  Cetera {ours}"));
            }
        }
    }

    fn end(mut self) {
        let missed = Difference::all(self.old_tokens).filter(|difference| !self.met.contains(difference.contract));
        self.wrong.extend(missed.map(|difference| format!("the difference of {} is met nowhere", difference.contract)));
        self.wrong.extend(self.recording.check());
        let (cells, wrong, seconds) = (self.cells, self.wrong.len(), self.began.elapsed().as_secs_f64());
        let judge = if self.etcd.is_some() { "beside etcd" } else { "against what etcd answered once" };
        println!("{cells} cells {judge} in {seconds:.1} s, {} listed differences met", self.met.len());
        let told = self.wrong.iter().take(TOLD_MAX).map(|wrong| format!("{wrong}\n")).collect::<String>();
        assert!(wrong == 0, "{wrong} times in {cells} cells it was not as expected:\n{told}");
    }
}

/// Sends each row as each of its callers, and compares the responses with etcd's.
async fn check_matrix(recording: &str, rows: &[Row]) {
    let mut stage = Stage::set(recording, &[], false).await;
    for row in rows {
        stage.play(row, row.callers).await;
    }
    for method in METHODS.iter().filter(|method| !table::OURS.contains(&method.service_id)) {
        // A learner that never starts is never promoted.
        let is_done = stage.done.contains(method.path) || method.id == MethodId::MemberPromote;
        assert!(is_done, "{method} was done for nobody, so that its cells show little");
    }
    stage.end();
}

/// J-14.
#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn every_rpc_is_authorized_correctly_for_every_caller() {
    check_matrix("plain", &table::rows()).await;
}

/// The small version of the test above, for the default tier.
#[tokio::test]
async fn a_sample_of_every_rpc_is_authorized_correctly() {
    check_matrix("sample", &table::sample()).await;
}

/// a signed token is valid for one auth revision. Tests start in alphabetical order, so this slow one comes first.
#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn an_auth_change_invalidates_signed_tokens() {
    let keys = tempfile::tempdir().expect("a scratch directory");
    let key = keys.path().join("secret");
    std::fs::write(&key, "the same for both").expect("written");
    let tokens = format!("--auth-token=jwt,sign-method=HS256,priv-key={},ttl=10m", key.display());
    let mut stage = Stage::set("signed", &[tokens], true).await;
    for row in &table::rows() {
        let callers = if row.callers == [Caller::Guest] { row.callers } else { &[Caller::With, Caller::Root] };
        stage.play(row, callers).await;
    }
    stage.end();
}
