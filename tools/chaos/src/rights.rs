//! Users among the load: an administrator who gives them rights and takes them away, and clients that ask for what they may
//! and for what they may not. Everybody else logs in as `root`, with tokens that expire.

use std::rc::Rc;
use std::time::Duration;

use cetera_check::generate::rights::{Account, Administration, ROOT};
use cetera_check::history::{Outcome, Request};
use cetera_rng::Rng;
use tokio::time::{Instant, sleep, timeout};

use crate::load::{Follower, Load, Numbers, RECONNECT_PAUSE, Reach, Shared, TIMEOUTS_MAX, call};
use crate::nemesis::Stage;

/// Seconds after which a token that nobody used has expired, and passwords that take little time.
pub const FLAGS: [&str; 2] = ["--auth-token-ttl=2", "--bcrypt-cost=4"];
/// Members without faults have done it by then.
const SET_UP_PATIENCE: Duration = Duration::from_secs(30);
/// Longest pause between two changes, in milliseconds.
const CHANGE_PAUSE_MS: u64 = 500;
/// Longest that one thing is watched, in milliseconds.
const WATCH_MS: u64 = 3_000;

/// The users of a round.
pub struct Users {
    accounts: Vec<Account>,
    administration: Administration,
}

/// Makes them, and turns them on: from then on everybody must log in.
///
/// # Errors
/// The members do not do it.
pub async fn turn_on(shared: &Rc<Shared>, stage: &Stage, rng: &mut Rng) -> Result<Users, String> {
    let accounts: Vec<Account> = (0..rng.within(1, 4)).map(|number| Account::new(&format!("user{number}"))).collect();
    let mut administration = Administration::new(&accounts);
    let client = shared.client();
    let begun = Instant::now();
    while administration.is_setting_up() {
        let conn = stage.members[0].dial(SET_UP_PATIENCE).await.ok_or("no connection to turn users on")?;
        let request = administration.next(&mut Numbers(rng, &shared.recorder));
        let (outcome, _) = call(&shared.recorder, client, 0, &conn, &request, SET_UP_PATIENCE).await;
        administration.note(&outcome);
        if begun.elapsed() > SET_UP_PATIENCE {
            return Err(format!("users are not turned on within {SET_UP_PATIENCE:?}: {outcome:?}"));
        }
    }
    shared.has_users.set(true);
    stage.members.iter().for_each(|member| member.has_users.set(true));
    stage.scout.log_in_as(ROOT, ROOT);
    Ok(Users { accounts, administration })
}

/// Starts what belongs to them.
pub fn start(users: Users, shared: &Rc<Shared>, load: &mut Load, patience: Duration, rng: &mut Rng) {
    let Users { accounts, mut administration } = users;
    for account in accounts {
        for _ in 0..rng.within(1, 3) {
            load.callers.spawn_local(watch(Rc::clone(shared), account.clone(), rng.next_u64()));
            let (asks, asked) = (account.clone(), Rc::clone(shared));
            let next = move |numbers: &mut Numbers<'_>, _: Option<&Outcome>| (asks.next(numbers), 0);
            load.callers.spawn_local(ask(asked, account.user().to_owned(), next, patience, rng.next_u64()));
        }
    }
    let next = move |numbers: &mut Numbers<'_>, last: Option<&Outcome>| {
        if let Some(outcome) = last {
            administration.note(outcome);
        }
        let pause_ms = if administration.is_between() { CHANGE_PAUSE_MS } else { 0 };
        (administration.next(numbers), pause_ms)
    };
    load.callers.spawn_local(ask(Rc::clone(shared), ROOT.to_owned(), next, patience, rng.next_u64()));
}

/// One client of a user: what `next` makes of the last outcome, after a pause of up to so many milliseconds.
async fn ask(
    shared: Rc<Shared>,
    user: String,
    mut next: impl FnMut(&mut Numbers<'_>, Option<&Outcome>) -> (Request, u64),
    patience: Duration,
    seed: u64,
) {
    let mut rng = Rng::new(seed);
    let client = shared.client();
    let reach = Reach::of(Rc::clone(&shared), &user, &mut rng);
    let (mut connected, mut last, mut timeouts) = (None, None, 0);
    while shared.runs() {
        let Some((member, conn)) = &connected else {
            connected = reach.connect(&mut rng, patience).await;
            if connected.is_none() {
                sleep(RECONNECT_PAUSE).await;
            }
            continue;
        };
        let (request, pause_ms) = next(&mut Numbers(&mut rng, &shared.recorder), last.as_ref());
        sleep(Duration::from_millis(rng.within(0, (pause_ms + 20) * u64::from(shared.slowdown)))).await;
        let (outcome, broken) = call(&shared.recorder, client, *member as u32, conn, &request, patience).await;
        timeouts = if matches!(outcome, Outcome::Unknown(_)) { timeouts + 1 } else { 0 };
        if broken || timeouts >= TIMEOUTS_MAX {
            (connected, timeouts) = (None, 0);
        }
        last = Some(outcome);
    }
}

/// Watches what a user may see or not, one thing after the other.
async fn watch(shared: Rc<Shared>, account: Account, seed: u64) {
    let mut rng = Rng::new(seed);
    while shared.runs() {
        let request = account.watch(&mut Numbers(&mut rng, &shared.recorder));
        let reach = Reach::of(Rc::clone(&shared), account.user(), &mut rng);
        let follower = Follower::new(Rc::clone(&shared), reach, request, Rng::new(rng.next_u64()));
        // Nobody owes it anything: its right may be gone when it connects again.
        let _ = timeout(Duration::from_millis(rng.within(50, WATCH_MS)), follower.follow()).await;
    }
}
