"""Connects the documentation to a runbook's hosts, and checks the cluster that results."""

import base64
import copy
import re
import signal
from collections.abc import Callable
from pathlib import Path

from .data import PASSWORDS, Client, Contents, encode
from .hosts import Host, Programs, Site, eventually
from .pages import Block, shows

# The key that the operator reads after a recovery.
KEY = "app/0"
CHECK = "recovery.md#check-the-data"

FENCING = re.compile("state of this member|fenced member|repair complete")
CONFLICT = re.compile("different cluster history|no quorum within its cluster history")


class Procedure:
    """The blocks of one section, which must be used in the order in which they are printed.

    `edits` are the substitutions that the documentation asks the operator to make in the commands.
    """

    def __init__(self, blocks: list[Block], section: str, edits: dict[str, str]) -> None:
        self.section = section
        self.edits = edits
        self.blocks = [block for block in blocks if block.section == section]

    def next(self, keyword: str) -> Block:
        """Advances to the next block that contains `keyword`."""
        while self.blocks:
            block = self.blocks.pop(0)
            if keyword in block.text:
                return block
        raise LookupError(f"{self.section} has no further block with `{keyword}`")

    def run(self, keyword: str, *hosts: Host) -> str:
        """Runs the block on each host, and returns the output of its programs."""
        block, output = self.next(keyword), ""
        for host in hosts:
            for command in block.commands():
                for printed, edited in self.edits.items():
                    command.text = command.text.replace(printed, edited)
                host.output = ""
                host.run(command)
                output += host.output
            block.used = True
        return output

    def install(self, keyword: str, path: str, *hosts: Host) -> None:
        """Writes the block to a file on each host."""
        block = self.next(keyword)
        for host in hosts:
            host.path(path).parent.mkdir(parents=True, exist_ok=True)
            host.path(path).write_text(block.text, encoding="utf-8")
            block.used = True

    def await_log(self, keyword: str, *hosts: Host) -> None:
        """Waits until each host has logged the sample in the block."""
        block = self.next(keyword)

        def check() -> None:
            for host in hosts:
                assert shows(host.logged(), block.text), f"{host.name} did not log the sample in {block}"

        eventually(check)
        block.used = True


class Cluster:
    """The hosts of one runbook, and the contents that its members must have."""

    # The snapshot of etcd that the runbook starts from.
    seed: Path
    expected: Contents

    def __init__(self, site: Site, blocks: list[Block], programs: Programs) -> None:
        self.site = site
        self.blocks = blocks
        self.programs = programs
        self.hosts: list[Host] = []
        # Conditions that must hold after the members have been replaced.
        self.final_checks: list[Callable[[], None]] = []
        # The length of the start of each log in which a pattern is expected.
        self.provoked: dict[tuple[Host, re.Pattern[str]], int] = {}
        self.members = [self.add_host(number) for number in (1, 2, 3)]

    def add_host(self, number: int) -> Host:
        environment = {
            "PATH": self.programs.cetera,
            "ETCD_BCRYPT_COST": "4",
            "ETCDCTL_USER": f"root:{PASSWORDS['root']}",
            "ETCDCTL_DIAL_TIMEOUT": "20s",
            "ETCDCTL_COMMAND_TIMEOUT": "20s",
        }
        usual_start = self.follow("manual-membership.md#bootstrap-a-cluster").next("cetera --name").commands()[0].text
        host = Host(self.site, number, self.programs, environment)
        self.hosts.append(host)
        steps = self.follow("cluster.md#set-up-the-shell")
        steps.run("NAME=", host)
        host.variables.update(NAME=host.name, IP=host.ip, KEY=KEY)
        steps.run("FLAGS=", host)
        host.configure(usual_start)
        return host

    def use_seed(self, seed: Path, contents: Contents) -> None:
        self.seed = seed
        self.expected = copy.deepcopy(contents)

    def follow(self, section: str, edits: dict[str, str] | None = None) -> Procedure:
        return Procedure(self.blocks, section, edits or {})

    def write(self, key: str, value: str = "written during the runbook") -> None:
        Client(self.members[0], "root").put(key, value)
        self.expected.add(key, value)

    def await_health(self, *hosts: Host, reason: str = "") -> None:
        """Waits for /health, which costs less than running the documented check repeatedly."""

        def check() -> None:
            for host in hosts:
                host.check_running()
                health = Client(host).request("/health")
                assert health == {"health": str(not reason).lower(), "reason": reason}, f"{host.name}: {health}"

        eventually(check)

    def check_data(self, steps: Procedure, host: Host) -> None:
        """Runs the procedure's own check or else the shared one, and compares its output with the expected contents."""
        if not any("--count-only" in block.text for block in steps.blocks):
            steps = self.follow(CHECK, steps.edits)
        lines = steps.run("--count-only", host).splitlines()
        value = base64.b64decode(self.expected.keys[encode(KEY)]["value"]).decode()
        for line in (f'"Revision" : {self.expected.revision}', f'"Count" : {len(self.expected.keys)}', KEY, value):
            assert line in lines, f"the check in {steps.section} did not print `{line}`"

    def check_contents(self) -> None:
        for member in self.members:
            self.expected.check(member)

    def check_states(self) -> None:
        """Checks that the members are the cluster's only members, are all voters, and have the same state."""
        listed = Client(self.members[0], "root").call("cluster/member/list", linearizable=True)["members"]
        voters = sorted((member.get("name"), member["peerURLs"], "isLearner" in member) for member in listed)
        peer_url = f"{self.site.scheme}://$IP:2380"
        assert voters == [(it.name, [it.localize(peer_url)], False) for it in self.members], listed

        def check() -> None:
            states = [Client(member).request("/cetera/state") for member in self.members]
            for field in ("applied_index", "finished_compaction", "state_hash", "history"):
                assert len({state[field] for state in states}) == 1, f"{field} differs: {states}"
            for field in ("fenced", "isolated", "foreign_members", "unverified_members", "disagreeing_members"):
                assert not any(state[field] for state in states), f"{field} is set: {states}"

        eventually(check)

    def check_logs(self) -> None:
        for host in self.hosts:
            log = host.logged()
            for pattern in (FENCING, CONFLICT):
                match = pattern.search(log, self.provoked.get((host, pattern), 0))
                assert not match, f"{host.name} logged: {log[match.start() :].splitlines()[0]}"

    def accept_logged(self, pattern: re.Pattern[str], *hosts: Host) -> None:
        """Accepts the log lines that the runbook has provoked so far. A later occurrence still fails it."""
        assert any(pattern.search(host.logged()) for host in hosts), f"no log matches `{pattern.pattern}`"
        self.ignore_logged(pattern, *hosts)

    def ignore_logged(self, pattern: re.Pattern[str], *hosts: Host) -> None:
        """Works like `accept_logged`, but does not require a line."""
        self.provoked.update({(host, pattern): len(host.logged()) for host in hosts})

    def kill(self) -> None:
        for host in self.hosts:
            host.stop(signal.SIGKILL)
