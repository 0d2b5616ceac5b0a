//! Tests locks, watches and leases as shell scripts use them.

use crate::command_line::store::Store;
use crate::command_line::terminal::Terminal;

with_both_servers!(
    commands_read_input_only_on_request,
    a_slow_watch_survives_a_compaction,
    a_watch_that_falls_too_far_behind_fails,
    a_lost_lock_is_reported,
    a_lost_lock_can_stop_its_command,
    a_silent_server_is_not_a_lost_lease,
);

/// `start NAME COMMAND` runs a command in the background, with its PID in `$NAME` and its output in the file `NAME`.
/// `gate FILE` is a command that announces itself in `FILE.waiting` and ends once `FILE` exists.
const FUNCTIONS: &str = r#"
trap 'code=$?; kill -KILL $(jobs -p) 2>/dev/null || true; [ $code = 0 ] || tail -n 20 $started /dev/null' EXIT
set -E; trap 'echo "failed: $BASH_COMMAND ($*)" >&2' ERR
ulimit -c 0
start() { : >$1; env --default-signal "${@:2}" >>$1 2>&1 & declare -g $1=$!; started+=" $1"; }
await() { local end=$((SECONDS + 60)); until eval "$1"; do [ $SECONDS -lt $end ] || return; sleep 0.02; done; }
says() { await "grep -q -- '$2' $1"; }
exits() { await "! kill -0 ${!1} 2>/dev/null"; local code=0; wait ${!1} || code=$?; [ $code = $2 ]; }
keys() { cetera get $1/ --prefix --keys-only | grep .; }
queued() { await "[ \$(keys $1 | wc -l) = $2 ]"; }
cat >gate <<'END'
#!/bin/bash
echo $$ >$1.waiting
while [ ! -e $1 ] && [ -e gate ] && [ $SECONDS -lt 90 ]; do sleep 0.02; done
END
chmod +x gate
"#;

#[track_caller]
fn check(store: &Store, script: &str) {
    store.ok(&format!("{FUNCTIONS}{script}"));
}

fn start() -> Store {
    Store::start(crate::command_line::CETERA.as_ref())
}

fn commands_read_input_only_on_request(store: &Store) {
    assert_eq!(store.ok("{ etcdctl lock l cat; echo rest; cat; } <<<input"), "rest\ninput\n");
    assert_eq!(store.ok("etcdctl lock --stdin l cat <<<input"), "input\n");
    store.ok("cetera put k v");
    for (flag, output) in [("", "PUT\nk\nv\n"), ("--stdin", "PUT\nk\nv\ninput\n")] {
        assert_eq!(store.run(&format!("etcdctl watch k --rev=1 {flag} -- sh -c 'cat; false' <<<input"), 1).0, output);
    }
    check(
        store,
        r#"mkfifo requests; exec 7<>requests
        start w sh -c 'exec etcdctl watch -i <requests'
        echo 'watch k --rev=1 -- sh -c "cat; echo handled"' >&7
        says w handled"#,
    );
    store.reports("etcdctl watch -i --stdin", 128, "--stdin cannot be used with --interactive");
}

fn a_slow_watch_survives_a_compaction(store: &Store) {
    // The values exceed the client library's buffer. The watch on `end` shares the stream, so it shows their arrival.
    check(
        store,
        r#"cetera put k/first v
        mkfifo requests; exec 7<>requests
        start w sh -c 'exec etcdctl watch -i <requests'
        echo 'watch k/ --prefix --rev=1 -- sh -c "./gate go; echo >>handled"' >&7
        echo 'watch end --rev=1 -- touch arrived' >&7
        await '[ -e go.waiting ]'
        for batch in 1 2 3 4 5 6 7; do
            { echo; for n in {1..10}; do printf "put k/$n %0100000d\n" 0; done; echo; } | cetera txn
        done
        cetera put end v
        await '[ -e arrived ]'
        cetera compaction 10 --physical
        touch go handled
        await '[ $(wc -l <handled) = 71 ]'"#,
    );
}

fn a_watch_that_falls_too_far_behind_fails(store: &Store) {
    check(
        store,
        r#"cetera put k 2
        start command etcdctl watch k --rev=1 --max-pending-bytes=1 -- ./gate go
        start pipe bash -o pipefail -c \
            'etcdctl watch big --rev=1 --max-pending-bytes=1 | { head -c 1 >/dev/null; ./gate go; cat; }'
        await '[ -e go.waiting ]'
        revision=2
        await 'cetera put k $((++revision)); grep -q "fell too far behind" command'
        await 'printf %0200000d 0 | cetera put big; grep -q "fell too far behind" pipe'
        touch go
        exits command 5; exits pipe 5
        next=$(sed -n 's/.*resume with --rev=//p' command)
        [ $next -gt 3 ]
        [ "$(grep -xE '[0-9]+' command)" = "$(seq 2 $((next - 1)))" ]

        # History is not subject to the limit.
        start replay etcdctl watch k --rev=1 --max-pending-bytes=1 -- true
        says replay ^$revision"#,
    );
}

fn a_lost_lock_is_reported(store: &Store) {
    check(
        store,
        r#"start job etcdctl lock job ./gate go
        await '[ -e go.waiting ]'
        cetera lease revoke $(keys job | cut -d/ -f2)
        says job 'lock lost: lease .* expired or was revoked; the command is still running'
        kill -0 $(<go.waiting)
        touch go
        exits job 1

        start lock etcdctl lock lock; start elect etcdctl elect elect me; start revoked etcdctl lock revoked
        says lock ^lock/; says elect ^me; says revoked ^revoked/
        cetera del lock/ --prefix; cetera del elect/ --prefix; cetera lease revoke $(keys revoked | cut -d/ -f2)
        exits lock 1; says lock 'lock lost: its key was deleted'
        exits elect 1; says elect 'leadership lost: its key was deleted'
        exits revoked 1; says revoked 'Error: session expired'"#,
    );
}

fn a_lost_lock_can_stop_its_command(store: &Store) {
    check(
        store,
        r#"is_running() { grep -qs '^State:.[^Z]' /proc/$(<$1.waiting)/status; }
        start job cetera lock job --kill-on-loss --kill-after=100ms -- sh -c '
            (./gate orphan &); (trap "" TERM; env -u CETERA_JOB_ID ./gate stubborn); touch continued'
        await '[ -s orphan.waiting -a -s stubborn.waiting ]'
        is_running orphan; is_running stubborn
        cetera del job/ --prefix
        exits job 75; says job 'lock lost: its key was deleted; stopping the command'
        if is_running orphan || is_running stubborn || [ -e continued ]; then false; fi

        start polite cetera lock polite --kill-on-loss --kill-after=1h -- sh -c 'trap "echo cleanup" TERM; ./gate go'
        await '[ -e go.waiting ]'
        cetera lease revoke $(keys polite | cut -d/ -f2)
        exits polite 75; says polite ^cleanup"#,
    );
}

fn a_silent_server_is_not_a_lost_lease(store: &Store) {
    let server = store.server.as_ref().expect("a server").pid();
    let script = format!(
        "lease=$(cetera lease grant 5 | cut -d' ' -f2)
        start renew etcdctl lease keep-alive $lease
        start lock etcdctl lock --ttl=5 lock
        start job etcdctl lock --ttl=5 --kill-on-loss job ./gate go
        says renew keepalived; says lock ^lock/; await '[ -e go.waiting ]'
        start waiter etcdctl lock --ttl=5 lock; queued lock 2
        kill -STOP {server}
        start first etcdctl lease keep-alive $lease
        start query cetera lease timetolive $lease --command-timeout=100ms
        exits renew 2; exits first 2; exits query 2; exits lock 1; exits waiter 1; exits job 75
        for output in renew lock waiter job; do says $output 'no response from'; done
        if grep -E 'expired|revoked' $started; then false; fi"
    );
    check(store, &script);
}

#[test]
fn a_signaled_holder_keeps_the_lock_until_its_command_ends() {
    check(
        &start(),
        r#"for signal in HUP INT QUIT TERM; do
            start job etcdctl lock job -- sh -c "
                trap './gate $signal; exit 7' $signal; echo ready; while [ -e gate ]; do sleep 0.02; done"
            says job ready
            kill -$signal $job
            await "[ -e $signal.waiting ]"
            queued job 1
            touch $signal
            exits job 7; [ -z "$(keys job)" ]
        done

        # The shell dies at once, while its child is still cleaning up.
        start job etcdctl lock job -- sh -c 'sh -c "trap \"./gate cleanup\" TERM; ./gate work"; touch continued'
        await '[ -e work.waiting ]'
        kill $job
        await '[ -e cleanup.waiting ]'
        start waiter etcdctl lock job touch waited; queued job 2
        kill -HUP $waiter; exits waiter 1; [ $(keys job | wc -l) = 1 ]
        touch cleanup
        exits job 143; [ -z "$(keys job)" -a ! -e continued -a ! -e waited ]

        start lock etcdctl lock lock; start elect etcdctl elect elect me
        says lock ^lock/; says elect ^me
        kill -HUP $lock; kill -INT $elect
        exits lock 129; exits elect 0; [ -z "$(keys lock; keys elect)" ]

        start job nohup etcdctl lock job -- sh -c './gate go; kill -HUP $$'
        await '[ -e go.waiting ]'
        kill -HUP $job $(<go.waiting); touch go
        exits job 0"#,
    );
}

#[test]
fn a_signal_that_reaches_the_command_by_itself_is_not_repeated() {
    check(
        &start(),
        r#"printf '%s\n' 'cleanup() { trap : TERM; ./gate cleanup && echo cleaned; exit; }' \
            'trap cleanup TERM; ./gate work & wait' >handler
        # While the holder is stopped, the cleanup starts. A second signal would kill it.
        start group setsid etcdctl lock job bash handler
        await '[ -e work.waiting ]'
        has_witness() { grep -qs "^[0-9]* (cat) [^Z] $group " /proc/[0-9]*/stat; }
        await has_witness
        kill -STOP $group; await "grep -q '^State:.T' /proc/$group/status"
        kill -TERM -- -$group
        await '[ -e cleanup.waiting ] && ! has_witness'
        kill -CONT $group
        # The holder replaces the witness when it handles the signal.
        await has_witness
        cetera get k
        touch cleanup
        exits group 0; says group ^cleaned

        # A witness that was killed earlier says nothing about a later signal.
        start group etcdctl lock job ./gate other
        await has_witness; await '[ -e other.waiting ]'
        witness=$(grep -ls "^[0-9]* (cat) [^Z] $group " /proc/[0-9]*/stat | cut -d/ -f3)
        kill $witness
        await "[ ! -e /proc/$witness ] && has_witness"
        kill $group; exits group 143"#,
    );
}

#[test]
fn a_holder_notices_a_deletion_after_its_permission_comes_back() {
    let store = start();
    store.restrict();
    check(
        &store,
        r#"export ETCDCTL_USER=root:pw
        start job cetera lock /app/job --user=ann:pw --ttl=300 --kill-on-loss ./gate go
        await '[ -e go.waiting ]'
        cetera role grant-permission app write /app/ --prefix
        says job 'cannot watch the held key'
        cetera role grant-permission app readwrite /app/ --prefix
        cetera del /app/job/ --prefix
        exits job 75; says job 'its key was deleted; stopping the command'"#,
    );
}

#[test]
fn a_killed_command_fails_the_holder() {
    let store = start();
    store.reports("cetera lock l -- sh -c 'kill -KILL $$'", 137, "Error: signal: killed");
    store.reports("etcdctl lock l -- sh -c 'kill -KILL $$'", 255, "Error: signal: killed");
    store.reports("etcdctl lock l missing", 1, "executable file not found");
    assert_eq!(store.ok("cetera get l/ --prefix"), "");
}

#[test]
fn a_signaled_watch_waits_for_its_command() {
    check(
        &start(),
        r#"cetera put k 1; cetera put k 2
        printf '%s\n' 'echo run; trap "./gate cleanup; echo clean" TERM; ./gate go' >handler
        mkfifo requests; exec 7<>requests; echo 'watch k --rev=1 -- sh handler' >&7
        for arguments in 'k --rev=1 -- sh handler' '-i <requests'; do
            start w sh -c "exec etcdctl watch $arguments"
            await '[ -e go.waiting ]'
            kill $w
            await '[ -e cleanup.waiting ]'
            kill -0 $w; touch cleanup
            exits w 143; [ "$(grep -xE 'run|clean' w)" = $'run\nclean' ]
            rm go.waiting cleanup cleanup.waiting
        done"#,
    );
}

#[test]
fn a_command_can_use_the_terminal_and_gets_ctrl_c_once() {
    let store = start();
    // While the holder is stopped, the command handles the terminal's signal, so a second one could not merge with it.
    store.ok(r#"cat >job <<'END'
        trap 'count=$((count + 1)); echo "got $count"; kill -CONT $PPID; kill -TERM $PPID' INT
        trap 'echo "total $count."; exit 0' TERM
        echo password:; read -r password </dev/tty
        kill -STOP $PPID; echo "read $password"
        while [ -e job ]; do sleep 0.02; done
END"#);
    let script = "trap : INT; env --default-signal etcdctl lock l -- sh job; true";
    let mut terminal = Terminal::spawn(store.shell(script));
    terminal.press("", &["password:"]);
    terminal.press("secret\n", &["read secret"]);
    terminal.press("\x03", &["got 1", "total 1."]);
    terminal.await_clean_exit();
    assert_eq!(store.ok("cetera get l/ --prefix"), "");
}

#[test]
fn a_canceled_watch_handles_earlier_changes_and_prints_the_reason() {
    let store = start();
    store.restrict();
    check(
        &store,
        r#"export ETCDCTL_USER=root:pw
        cetera put /app/k 1; cetera put /app/k 2
        start w cetera watch /app/k --user=ann:pw --rev=1 -- sh -c './gate go; echo handled'
        await '[ -e go.waiting ]'
        cetera user revoke-role ann app; cetera put /app/k 3
        touch go
        exits w 5; says w 'watch was canceled (.*permission denied'
        [ $(grep -c ^handled w) = 2 ]"#,
    );
}

#[test]
fn only_the_usage_after_an_etcdctl_error_omits_the_added_flags() {
    let store = Store::without_server();
    assert!(!store.run("etcdctl lock -x", 1).1.contains("--kill-on-loss"));
    store.reports("cetera lock --kill-on-los", 1, "--kill-on-loss");
    for script in ["etcdctl lock --help", "etcdctl __complete lock --ki"] {
        assert!(store.ok(script).contains("--kill-on-loss"), "{script}");
    }
}

/// Inside a new PID namespace, the IDs of the session and of the process group are 0.
#[test]
#[ignore = "needs user namespaces: run ./scripts/test --long"]
fn signals_are_forwarded_when_the_session_leader_is_in_another_pid_namespace() {
    check(
        &start(),
        r#"cat >inner <<'END'
# The child sends the signal, because a child that started after it would miss it and delay the trap.
etcdctl lock job -- sh -c "trap 'exit 7' $1; (kill -$1 \$PPID; exec ./gate never)"
echo "status $?"
END
        for signal in HUP TERM; do
            start outer unshare --user --map-root-user --pid --kill-child --mount-proc sh inner $signal
            exits outer 0; says outer 'status 7'; [ -z "$(keys job)" ]
        done"#,
    );
}
