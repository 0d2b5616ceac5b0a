"""Defines the runbooks. Each one follows sections of the documentation and leaves a running cluster."""

import json
import os
import shutil
import signal
from collections.abc import Callable
from pathlib import Path

from . import kubeadm
from .cluster import CONFLICT, FENCING, Cluster, Procedure
from .data import Client, Json, encode, populate
from .hosts import DEADLINE_S, DROP_IN, Host, eventually
from .pages import Command
from .units import ACCOUNTS, CETERA, ETCD, Unit, assignments

BOOTSTRAP = "manual-membership.md#bootstrap-a-cluster"
SAVE = "backup.md#save-a-snapshot"
RESTORE = "recovery.md#restore-a-cluster-from-a-snapshot"
COPY = "recovery.md#restore-a-cluster-from-a-copy"
STOPPED = "recovery.md#restore-from-a-stopped-member"
FORCE = "recovery.md#force-a-new-cluster-without-auto"
FORCE_AUTO = "recovery.md#force-a-new-cluster-with-auto"
ADD = "recovery.md#add-members-without-auto"
ADD_AUTO = "recovery.md#add-members-with-auto"
SALVAGE = "recovery.md#salvage-a-quarantined-state-or-a-stopped-member"
RESOLVE = "recovery.md#resolve-a-history-conflict"
PREFLIGHT = "from-etcd.md#check-the-cluster"
SYSTEMD = "from-etcd.md#swap-members-under-systemd"
KUBEADM = "from-etcd.md#swap-members-under-kubeadm"

# Variants of a procedure, which the documentation describes in prose.
INITIAL_CLUSTER = "--initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380"
ONE_MEMBER = {INITIAL_CLUSTER: "--initial-cluster $NAME=http://$IP:2380"}
BUMP = {"--data-dir": "--bump-revision 1000000000 --mark-compacted --data-dir"}
SALVAGED = {"/backup/snapshot.db": "/backup/salvaged.db", "restored-1": "restored-2"}
MIGRATING = {"cetera status --wait 1m": "cetera migrate status --wait"}
AS_ETCD = {**MIGRATING, CETERA.data_dir: ETCD.data_dir, " cetera": " etcd"}

DATA = CETERA.data_dir

# Sections whose blocks cannot run on one machine without root.
NOT_RUN = {
    "manual-membership.md#discover-the-initial-members-through-dns": "the system resolver must serve SRV records",
}

RUNBOOKS: dict[str, Callable[[Cluster], None]] = {}


def runbook(function: Callable[[Cluster], None]) -> Callable[[Cluster], None]:
    RUNBOOKS[function.__name__] = function
    return function


# Procedures that several runbooks share.


def publish(cluster: Cluster, snapshot: Path) -> None:
    """Copies a snapshot to where the documented commands read it."""
    shutil.copy(snapshot, cluster.site.root / "backup/snapshot.db")


def restore(cluster: Cluster, *hosts: Host, edits: dict[str, str] | None = None) -> Procedure:
    """Restores and starts the hosts, without waiting for them."""
    steps = cluster.follow(RESTORE, edits)
    steps.run("mv ", *hosts)
    steps.run("snapshot restore", *hosts)
    steps.run("systemctl start", *hosts)
    return steps


def restore_all(cluster: Cluster, snapshot: Path | None = None, edits: dict[str, str] | None = None) -> None:
    if snapshot:
        publish(cluster, snapshot)
    steps = restore(cluster, *cluster.members, edits=edits)
    cluster.await_health(*cluster.members)
    cluster.check_data(steps, cluster.members[0])


def use_auto(cluster: Cluster, **settings: str) -> None:
    for member in cluster.members:
        member.add_settings(CETERA, ETCD_INITIAL_CLUSTER_STATE="auto", **settings)


def replace(cluster: Cluster, host: Host, unit: Unit = CETERA) -> None:
    was_etcd = host.environment["PATH"] == cluster.programs.etcd
    steps = cluster.follow("recovery.md#replace-a-member", AS_ETCD if unit is ETCD else MIGRATING if was_etcd else {})
    steps.run("mv ", host)
    if host.is_auto:
        steps.run("systemctl start", host)
    else:
        steps.run("member list", host)
        host.read_output("ID", rf"(\w+), started, {host.name},")
        admit(steps, host, unit)
    cluster.await_health(host)
    cluster.check_data(steps, host)


def admit(steps: Procedure, host: Host, unit: Unit = CETERA) -> None:
    """Adds a learner, starts it with the printed settings, and promotes it."""
    steps.run("member add", host)
    host.read_output("ID", r"Member +(\w+) added")
    host.remove_settings(unit, "ETCD_DISCOVERY_")
    host.add_settings(unit, **assignments(host.output))
    steps.run("member promote", host)


def admit_with_auto(cluster: Cluster, host: Host) -> None:
    """Admits a running, empty member to a cluster that has authentication but no peer certificates."""
    steps = cluster.follow(ADD_AUTO)
    start = len(host.logged())
    steps.run("member add", host)
    host.await_log("ready to serve client requests", start)
    host.execute("etcdctl member list")
    host.read_output("ID", rf"(\w+), started, {host.name},")
    steps.run("member promote", host)


def grow(cluster: Cluster, *hosts: Host) -> None:
    """Adds the hosts to a cluster of one member, without `auto`."""
    for host in hosts:
        admit(cluster.follow(ADD), host)
    cluster.check_data(cluster.follow(ADD), hosts[-1])


def start_learner(cluster: Cluster, host: Host) -> Procedure:
    steps = cluster.follow("manual-membership.md#add-a-member")
    steps.run("member add", host)
    host.read_output("ID", r"Member +(\w+) added")
    host.read_output("MEMBERS", 'ETCD_INITIAL_CLUSTER="(.*)"')
    steps.run("cetera --name", host)
    return steps


def assert_not_forcing(host: Host) -> None:
    assert "ETCD_FORCE_NEW_CLUSTER" not in host.settings(CETERA), f"{host.name} would be forced at every start"


def lose_disk(host: Host) -> None:
    host.stop(signal.SIGKILL)
    shutil.rmtree(host.path(DATA))


def start_standalone_server(cluster: Cluster) -> Host:
    host = cluster.add_host(9)
    del host.environment["ETCDCTL_USER"]
    host.run(Command(f"cetera --name $NAME --data-dir {DATA} $FLAGS"))
    cluster.await_health(host)
    return host


# Running a cluster, and recovering from its surviving members.


@runbook
def bootstrap(cluster: Cluster) -> None:
    m1 = cluster.members[0]
    cluster.follow("cluster.md#start-a-cluster").run("cetera --name", *cluster.members)
    cluster.await_health(*cluster.members)
    populate(m1)
    cluster.follow("cluster.md#check-the-cluster").run("put greeting hello", m1)
    cluster.expected.add("greeting", "hello")
    lose_disk(m1)
    cluster.follow("cluster.md#start-a-cluster").run("cetera --name", m1)
    cluster.await_health(m1)
    eventually(cluster.check_states)
    cluster.follow("cluster.md#replace-add-and-remove-members").run("shrink", m1)
    cluster.follow("recovery.md#inspect-a-members-state").run("curl", *cluster.members)


@runbook
def registry_discovery(cluster: Cluster) -> None:
    registry = start_standalone_server(cluster)
    cluster.follow("manual-membership.md#discover-the-initial-members-through-a-registry").run("put", registry)
    discovery = {INITIAL_CLUSTER: "--discovery-endpoints 10.0.0.9:2379 --discovery-token orders-1"}
    cluster.follow(BOOTSTRAP, discovery).run("cetera --name", *cluster.members)
    cluster.await_health(*cluster.members)
    registry.stop()
    populate(cluster.members[0])


@runbook
def rolling_restart(cluster: Cluster) -> None:
    restore_all(cluster, cluster.seed)
    for member in cluster.members:
        cluster.follow("cluster.md#restart-or-upgrade-the-members").run("systemctl stop", member)
        cluster.write(f"after the restart of {member.name}")
    for member in cluster.members:
        member.stop(signal.SIGKILL)
    steps = cluster.follow("recovery.md#restart-the-members")
    steps.run("systemctl start", *cluster.members)
    cluster.check_data(steps, cluster.members[0])


@runbook
def replace_after_disk_loss(cluster: Cluster) -> None:
    restore_all(cluster, cluster.seed)
    cluster.write("before the loss")
    lose_disk(cluster.members[1])
    cluster.await_health(cluster.members[0])
    replace(cluster, cluster.members[1])


@runbook
def add_and_promote_learner(cluster: Cluster) -> None:
    restore_all(cluster, cluster.seed)
    cluster.members.append(cluster.add_host(4))
    start_learner(cluster, cluster.members[3]).run("member promote", cluster.members[3])
    cluster.await_health(cluster.members[3])


@runbook
def loss_of_majority(cluster: Cluster) -> None:
    restore_all(cluster, cluster.seed)
    cluster.write("before the loss")
    cluster.check_states()
    m1, m2, m3 = cluster.members
    lose_disk(m1)
    lose_disk(m3)
    steps = cluster.follow(FORCE)
    steps.run("snapshot status", m2)
    steps.run("FORCE_NEW_CLUSTER", m2)
    assert_not_forcing(m2)
    grow(cluster, m1, m3)


@runbook
def force_with_auto_and_undo(cluster: Cluster) -> None:
    use_auto(cluster)
    restore_all(cluster, cluster.seed)
    cluster.write("before the outage")
    cluster.check_states()
    m1, *dropped = cluster.members
    for host in dropped:
        host.stop(signal.SIGKILL)
    # The member ignores the request for as long as it has a leader.
    eventually(lambda: assert_no_leader(m1))
    cluster.follow(FORCE_AUTO).run("touch", m1)
    m1.await_log("forcing restart member")
    cluster.await_health(m1)
    Client(m1, "root").put("after the mistake", "is lost")
    for host in dropped:
        host.start_unit()
    cluster.follow("recovery.md#recover-a-superseded-member").await_log("outdated", *dropped)

    steps = cluster.follow("recovery.md#undo-a-forced-recovery")
    steps.run("mv ", m1)
    steps.run("systemctl restart", *dropped)
    cluster.await_health(*dropped, reason="CLUSTER HISTORY CONFLICT")
    steps.run("touch", *dropped)

    def find_forced() -> Host:
        forced = [host for host in dropped if "forcing restart member" in host.logged()]
        assert len(forced) == 1, f"{len(forced)} members were forced"
        return forced[0]

    eventually(find_forced)
    others = [host for host in cluster.members if host is not find_forced()]
    cluster.follow(ADD_AUTO).run("mv ", *others)
    for host in others:
        admit_with_auto(cluster, host)
    cluster.check_data(steps, m1)
    # The members log a conflict only if they exchange a message before the dropped one stops.
    cluster.ignore_logged(CONFLICT, *cluster.members)


def assert_no_leader(host: Host) -> None:
    assert Client(host).request("/health")["reason"] == "RAFT NO LEADER"


def provoke_conflict(cluster: Cluster, *restored: Host) -> None:
    """Restores only some members, while the others have newer data. m3 ends up on the side without a quorum."""
    restore_all(cluster, cluster.seed)
    cluster.write("newer than the snapshot")
    cluster.check_states()
    m1, m2, m3 = cluster.members
    restore(cluster, *restored)
    steps = cluster.follow(RESOLVE)
    steps.await_log("different cluster history", m1, m2)
    cluster.await_health(m1, m2)
    cluster.await_health(m3, reason="CLUSTER HISTORY CONFLICT")
    steps.run("curl", m3)
    serving, isolated = (Client(host).request("/cetera/state") for host in (m1, m3))
    assert isolated["isolated"] and not serving["isolated"] and serving["foreign_members"] == [isolated["member_id"]]


@runbook
def conflict_keep_majority(cluster: Cluster) -> None:
    m3 = cluster.members[2]
    provoke_conflict(cluster, m3)
    all_endpoints = m3.environment["ETCDCTL_ENDPOINTS"]
    m3.environment["ETCDCTL_ENDPOINTS"] = m3.localize("10.0.0.1:2379,10.0.0.2:2379")
    replace(cluster, m3)
    m3.environment["ETCDCTL_ENDPOINTS"] = all_endpoints
    cluster.check_data(cluster.follow(RESOLVE), m3)
    cluster.accept_logged(CONFLICT, *cluster.members)


@runbook
def conflict_keep_minority(cluster: Cluster) -> None:
    m1, m2, m3 = cluster.members
    provoke_conflict(cluster, m1, m2)
    steps = cluster.follow(STOPPED)
    steps.run("snapshot status", *cluster.members)
    cluster.accept_logged(CONFLICT, *cluster.members)
    steps.run("snapshot salvage", m3)
    restore_all(cluster, edits=SALVAGED)


# Taking and restoring backups.


def save(cluster: Cluster) -> None:
    """Saves a snapshot that differs from both the seed and the cluster's final state."""
    restore_all(cluster, cluster.seed)
    cluster.write("before the snapshot")
    cluster.check_states()
    cluster.follow(SAVE).run("snapshot save", cluster.members[1])
    Client(cluster.members[0], "root").put("after the snapshot", "is lost")


@runbook
def save_and_restore(cluster: Cluster) -> None:
    save(cluster)
    restore_all(cluster)


@runbook
def restore_with_bumped_revision(cluster: Cluster) -> None:
    save(cluster)
    cluster.expected.revision += 1_000_000_000
    cluster.expected.drop_history()
    restore_all(cluster, edits=BUMP)


@runbook
def restore_from_archive_with_auto(cluster: Cluster) -> None:
    m1 = cluster.members[0]
    archive = m1.path("/backup/archive")
    archive.mkdir()
    os.chown(archive, *ACCOUNTS[CETERA.user])
    use_auto(
        cluster, ETCD_BACKUP_URL=f"file://{archive}", ETCD_BACKUP_INTERVAL="500ms", ETCD_BACKUP_AUTO_RESTORE="true"
    )
    restore_all(cluster, cluster.seed)
    cluster.write("before the loss")
    eventually(lambda: assert_archived(cluster), interval_s=1)
    steps = cluster.follow(RESTORE)
    steps.run("mv ", *cluster.members)
    steps.run("systemctl start", *cluster.members)
    cluster.await_health(*cluster.members)
    cluster.expected.revision += 1_000_000_000
    cluster.expected.drop_history()
    cluster.check_data(steps, m1)


def assert_archived(cluster: Cluster) -> None:
    host = cluster.members[0]
    host.execute(f"cetera backup list file://{host.path('/backup/archive')}")
    assert f" to {cluster.expected.revision}," in host.output, host.output


@runbook
def restore_one_and_grow(cluster: Cluster) -> None:
    m1 = cluster.members[0]
    publish(cluster, cluster.seed)
    restore(cluster, m1, edits=ONE_MEMBER)
    cluster.await_health(m1)
    # Repeat the restore with the last copy of the data, which is in the running member's open files.
    cluster.write("before the deletion")
    shutil.rmtree(m1.path(DATA))
    cluster.await_health(m1, reason="DATA DIRECTORY LOST")
    steps = cluster.follow("recovery.md#recover-from-a-lost-data-directory")
    steps.run("curl", m1)
    steps.run("snapshot save", m1)
    restore(cluster, m1, edits=ONE_MEMBER)
    cluster.await_health(m1)
    grow(cluster, *cluster.members[1:])
    cluster.check_data(steps, m1)


@runbook
def restore_from_stopped_member(cluster: Cluster) -> None:
    m1 = cluster.members[0]
    restore_all(cluster, cluster.seed)
    cluster.write("before the crash")
    cluster.check_states()
    m1.stop(signal.SIGKILL)
    cluster.follow(STOPPED).run("snapshot status", *cluster.members)
    m1.path(f"{DATA}/member").rename(m1.path(f"{DATA}/member.old"))
    steps = cluster.follow(RESTORE, {**ONE_MEMBER, "/backup/snapshot.db": f"{DATA}/member.old"})
    steps.run("snapshot restore", m1)
    steps.run("systemctl start", m1)
    cluster.await_health(m1)
    # Repeat the restore with a separate WAL.
    m1.stop()
    shutil.rmtree(m1.path(f"{DATA}/member.old"))
    m1.wal_dir = "/wal/cetera"
    m1.path(f"{DATA}/member/wal").rename(m1.path(m1.wal_dir))
    m1.start_unit()
    cluster.await_health(m1)
    m1.stop()
    cluster.follow(SALVAGE).run(f"salvage {DATA} /", m1)
    publish(cluster, m1.path("/backup/salvaged.db"))
    restore(cluster, m1, edits=ONE_MEMBER)
    cluster.await_health(m1)
    grow(cluster, *cluster.members[1:])


def copy_member(cluster: Cluster) -> None:
    """Copies the data directory of m2."""
    restore_all(cluster, cluster.seed)
    cluster.write("before the copy")
    cluster.check_states()
    steps = cluster.follow("backup.md#copy-a-data-directory")
    steps.run("systemctl stop", cluster.members[1])
    steps.run("tar -tzf", cluster.members[1])


def start_on_copy(cluster: Cluster) -> None:
    """Forces a new cluster on m1, from a copy of m2."""
    m1 = cluster.members[0]
    copy_member(cluster)
    Client(m1, "root").put("after the copy", "is lost")
    steps = cluster.follow(COPY)
    steps.run("mv ", *cluster.members)
    steps.run("tar ", m1)
    if m1.wal_dir:
        steps.run("/wal/restored", m1)
        m1.wal_dir = "/wal/restored"
    steps.run("FORCE_NEW_CLUSTER", m1)
    assert_not_forcing(m1)
    m1.read_output("ID", r"(\w+), started, m1,")
    steps.run("member update", m1)


@runbook
def cold_copy_with_auto(cluster: Cluster) -> None:
    m1, m2, m3 = cluster.members
    use_auto(cluster)
    start_on_copy(cluster)
    cluster.follow(ADD_AUTO).run("--no-block", m2)
    admit_with_auto(cluster, m2)
    # Without authentication, a member joins by itself.
    Client(m1, "root").call("auth/disable")
    steps = cluster.follow(ADD_AUTO)
    steps.run("--no-block", m3)
    cluster.await_health(m3)
    cluster.check_data(steps, m3)
    Client(m1).call("auth/enable")


@runbook
def cold_copy_with_wal_dir(cluster: Cluster) -> None:
    for member in cluster.members:
        member.wal_dir = "/wal/cetera"
    start_on_copy(cluster)
    grow(cluster, *cluster.members[1:])
    m3 = cluster.members[2]
    cluster.follow("cluster.md#move-a-data-directory-or-a-wal").run("mv ", m3)
    m3.wal_dir = "/wal/moved"
    m3.start_unit()
    cluster.await_health(*cluster.members)


@runbook
def replace_after_rollback(cluster: Cluster) -> None:
    m2 = cluster.members[1]
    copy_member(cluster)
    cluster.write("after the copy")
    cluster.check_states()
    cluster.follow(RESTORE).run("mv ", m2)
    cluster.follow(COPY).run("tar ", m2)
    m2.start_unit()
    cluster.follow("recovery.md#never-roll-back-a-single-member").await_log("acknowledged entry", m2)
    assert m2.process and m2.process.wait(DEADLINE_S) != 0
    m2.process = None
    replace(cluster, m2)
    cluster.check_data(cluster.follow("recovery.md#recover-from-reverted-disks"), m2)


@runbook
def salvage_quarantined_state(cluster: Cluster) -> None:
    m1 = cluster.members[0]
    restore_all(cluster, cluster.seed)
    cluster.write("damaged", "a value that the disk damages")
    cluster.write("intact")
    cluster.check_states()
    client = Client(m1, "root")
    for segment in m1.path(f"{DATA}/member").glob("log*/segment-*"):
        with segment.open("r+b") as file:
            offset = file.read(1 << 20).find(b"a value that the disk damages")
            if offset >= 0:
                file.seek(offset)
                file.write(b"A")

    def is_repaired() -> None:
        client.error("kv/range", key=encode("damaged"))
        assert "repair complete" in m1.logged()

    eventually(is_repaired)
    cluster.await_health(m1)
    cluster.check_contents()
    cluster.check_data(cluster.follow("recovery.md#recover-a-fenced-member"), m1)
    cluster.accept_logged(FENCING, m1)
    cluster.follow(SALVAGE).run("wrong-state", m1)
    # The WAL still has the damaged write, so the snapshot must be complete.
    restore_all(cluster, m1.path("/backup/salvaged.db"))


@runbook
def mirror(cluster: Cluster) -> None:
    restore_all(cluster, cluster.seed)
    destination, operator = start_standalone_server(cluster), cluster.add_host(10)
    cluster.follow("backup.md#mirror-the-keys").run("make-mirror", operator)

    def is_current() -> None:
        assert Client(destination).values() == {key: kv["value"] for key, kv in cluster.expected.keys.items()}

    eventually(is_current)
    cluster.write("after the first copy")
    Client(cluster.members[0], "root").call("kv/deleterange", key=encode("app/1"))
    del cluster.expected.keys[encode("app/1")]
    cluster.expected.revision += 1
    eventually(is_current)
    # The mirror must also keep up while the members are replaced.
    cluster.final_checks.append(is_current)


# Migrating from etcd.


def restore_with_etcdutl(cluster: Cluster) -> None:
    """Gives each host etcd's own tools, a unit for etcd, and a data directory that etcd's `etcdutl` restored."""
    publish(cluster, cluster.seed)
    for host in cluster.members:
        # etcd's check rejects membership changes for five seconds after each restart.
        host.environment.update(PATH=cluster.programs.etcd, ETCD_STRICT_RECONFIG_CHECK="false")
        host.configure(f"etcd --name $NAME --data-dir {ETCD.data_dir} $FLAGS")
    edits = {**AS_ETCD, "http:": f"{cluster.site.scheme}:"}
    cluster.follow(RESTORE, edits).run("snapshot restore", *cluster.members)


def start_etcd(cluster: Cluster) -> None:
    restore_with_etcdutl(cluster)
    for host in cluster.members:
        host.start_unit(ETCD)
    cluster.await_health(*cluster.members)
    cluster.write("written to etcd")


def migration_status(cluster: Cluster, phase: str, *running_cetera: Host) -> Json:
    """Checks the phase, and that exactly the given members run Cetera."""
    host = cluster.members[0]
    host.execute("cetera migrate status --wait -w json")
    status: Json = json.loads(host.output[host.output.index("{") :])
    found = {member["name"] for member in status["members"] if member["implementation"] == "cetera"}
    assert (status["phase"], found) == (phase, {it.name for it in running_cetera}), status
    return status


def swap_members(cluster: Cluster, swap: Callable[[Host], None]) -> None:
    """Swaps the members in the order that `cetera migrate status` suggests."""
    swapped: list[Host] = []
    while name := migration_status(cluster, "migrating" if swapped else "not_started", *swapped)["next_member"]:
        swapped += [host for host in cluster.members if host.name == name]
        swap(swapped[-1])
        cluster.write(f"after the swap of {name}")
    assert len(swapped) == len(cluster.members)


def finalize(cluster: Cluster) -> None:
    steps = cluster.follow("from-etcd.md#finalize")
    steps.run("migrate finalize", cluster.members[0])
    steps.run("rm -r", *cluster.members)
    migration_status(cluster, "finalized", *cluster.members)


def start_all_as_cetera(cluster: Cluster) -> Procedure:
    steps = cluster.follow("from-etcd.md#stop-all-members")
    steps.run("systemctl stop", *cluster.members)
    cluster.follow(SYSTEMD).install("ExecStart", DROP_IN, *cluster.members)
    steps.run("systemctl start", *cluster.members)
    return steps


@runbook
def swap_under_systemd(cluster: Cluster) -> None:
    start_etcd(cluster)
    cluster.follow(PREFLIGHT).run("migrate check", cluster.members[0])
    cluster.follow(SAVE).run("snapshot save", cluster.members[0])

    def swap(host: Host) -> None:
        steps = cluster.follow(SYSTEMD)
        steps.install("ExecStart", DROP_IN, host)
        steps.run("systemctl restart", host)

    swap_members(cluster, swap)
    finalize(cluster)


@runbook
def swap_under_kubeadm(cluster: Cluster) -> None:
    kubeadm.create_certificates(cluster.site, cluster.members)
    restore_with_etcdutl(cluster)
    kubelets = {host: kubeadm.Kubelet(host) for host in cluster.members}
    for kubelet in kubelets.values():
        kubelet.sync()
    cluster.follow(KUBEADM).run("export ", *cluster.members)
    for kubelet in kubelets.values():
        kubelet.await_probes()
    cluster.write("written to etcd")
    cluster.follow(PREFLIGHT).run("migrate check", cluster.members[0])

    def swap(host: Host) -> None:
        steps, kubelet = cluster.follow(KUBEADM), kubelets[host]
        steps.run("sed ", host)
        assert kubelet.changed_lines() == [f"image: {kubeadm.CETERA_IMAGE}", "failureThreshold: 360"]
        kubelet.sync()
        assert kubelet.probe("startupProbe")["failureThreshold"] == "360"
        steps.run("migrate status", host)
        kubelet.await_probes()

    swap_members(cluster, swap)
    finalize(cluster)


@runbook
def rehearse_migrate_and_go_back(cluster: Cluster) -> None:
    start_etcd(cluster)
    learner = cluster.add_host(4)
    start_learner(cluster, learner)
    cluster.write("during the rehearsal")
    steps = cluster.follow("from-etcd.md#rehearse-with-a-learner")
    steps.run("migrate status", learner)
    steps.run("member remove", learner)
    shutil.rmtree(learner.path(DATA))

    start_all_as_cetera(cluster).run("migrate status", cluster.members[0])
    migration_status(cluster, "migrating", *cluster.members)
    for host in cluster.members:
        cluster.write(f"before {host.name} goes back")
        host.etcd_unit_path = cluster.programs.etcd
        replace(cluster, host, ETCD)
        cluster.follow("from-etcd.md#before-finalizing").run("migrate status", host)
    migration_status(cluster, "not_started")


@runbook
def stock_restore_and_back(cluster: Cluster) -> None:
    restore_with_etcdutl(cluster)
    start_all_as_cetera(cluster)
    migration_status(cluster, "finalized", *cluster.members)
    cluster.write("written to Cetera")
    cluster.check_states()
    cluster.follow(SAVE).run("snapshot save", cluster.members[0])
    steps = cluster.follow(RESTORE, AS_ETCD)
    for host in cluster.members:
        host.etcd_unit_path = cluster.programs.etcd
    for keyword in ("mv ", "snapshot restore", "systemctl start"):
        steps.run(keyword, *cluster.members)
    cluster.await_health(*cluster.members)
    cluster.check_data(steps, cluster.members[0])
    migration_status(cluster, "not_started")
