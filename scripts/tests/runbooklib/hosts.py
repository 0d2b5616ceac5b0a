"""Runs documented commands on simulated hosts, each with its own loopback address and scratch directory.

Commands run as printed, apart from their addresses, ports, paths and accounts. `systemctl` is emulated with the units
in units.py. A command that could reach anything outside its runbook fails before it runs.
"""

import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .pages import Command, shows
from .units import ACCOUNTS, CETERA, ETCD, OWN_IDS, PACKAGING, UNITS, Unit, assignments, create_state_dir

DEADLINE_S = 60

# The documentation tells the operator to retry after these errors.
RETRY = re.compile("unhealthy cluster|can only promote a learner member which is in sync")

SERVER = re.compile("(cetera|etcd) --")

# Each of these flags defaults to localhost.
URL_FLAGS = ("--listen-client-urls", "--advertise-client-urls", "--listen-peer-urls", "--initial-advertise-peer-urls")

# A `sed` expression that replaces the value of one YAML key, and so cannot name a file or run a command.
SUBSTITUTION = r" -e '(/\w+:/,/\w+:/ )?s\|\w+: \.\*\|\w+: [\w./:]+\|'"

# The file that overrides the command of etcd's systemd unit.
DROP_IN = "/etc/systemd/system/etcd.service.d/cetera.conf"

cancelled = threading.Event()


def eventually(check: Callable[[], object], interval_s: float = 0.2) -> None:
    """Calls `check` until it stops failing, and raises its last failure at the deadline."""
    deadline = time.monotonic() + DEADLINE_S
    while True:
        try:
            check()
            return
        except AssertionError, ConnectionError, TimeoutError:
            if time.monotonic() > deadline or cancelled.wait(interval_s):
                raise


@dataclass
class Programs:
    """Values of PATH. They have only the programs that the documentation uses."""

    # `etcdctl` and `etcdutl` are Cetera.
    cetera: str
    # `etcd`, `etcdctl` and `etcdutl` are etcd's own.
    etcd: str
    # `etcd` is Cetera, as in the package's /usr/lib/cetera/bin and in the image.
    replacement: str


@dataclass
class Site:
    """The addresses and files of one runbook."""

    root: Path
    # The first three bytes of its addresses, such as `127.12.3.`.
    network: str
    client_port: int
    peer_port: int
    # The client's configuration, if the members use TLS.
    tls: ssl.SSLContext | None = None

    @property
    def scheme(self) -> str:
        return "https" if self.tls else "http"

    def confine(self, command: str) -> None:
        """Fails unless every address and path in the expanded `command` belongs to this site."""
        own_address = rf"(https?://)?{re.escape(self.network)}\d+:({self.client_port}|{self.peer_port})\b[\w/]*"
        own_path = rf"(file://)?{re.escape(str(self.root))}(/\w[\w.-]*)*"
        rest = re.sub(f"{own_address}|{own_path}", "OWN", command)
        rest = re.sub(r" put /\S+| get app/\d+| --exclude='[\w/*]+'", "", rest)  # keys, and a pattern for `tar`
        rest = re.sub(rf"^sed -i(\.orig({SUBSTITUTION})+| /\w+/d(?= ))", "sed", rest)
        rest = re.sub(r"^chown -R \w+: ", "chown ", rest)
        stray = re.search(r"\S*([.:/~$`;|&]|localhost|--discovery-srv)\S*", rest)
        if stray:
            raise ValueError(f"`{stray[0]}` is not mapped to this runbook in: {command}")
        required = list(URL_FLAGS) if SERVER.match(rest) else ["--discovery-endpoints"] * ("--discovery" in rest)
        required += [word for word in ("curl -s", "make-mirror") if word.split()[0] in rest]
        for before in required:
            if not re.search(f"{before}[ =]OWN", rest):
                raise ValueError(f"`{before}` needs a mapped address in: {command}")

    def note(self, text: str) -> None:
        with (self.root / "transcript").open("a", encoding="utf-8") as transcript:
            print(time.strftime("%T"), text.rstrip(), file=transcript)


class Host:
    """The machine that the documentation calls 10.0.0.N, with a shell and at most one background process."""

    def __init__(self, site: Site, number: int, programs: Programs, environment: dict[str, str]) -> None:
        self.site = site
        self.programs = programs
        self.name = f"m{number}"
        self.ip = f"{site.network}{number}"
        self.root = site.root / self.name
        self.log = self.root / "log"
        self.environment = dict(environment)
        self.variables: dict[str, str] = {}
        # The PATH in which etcd's unit finds `etcd`, as of the last `systemctl daemon-reload`.
        self.etcd_unit_path = programs.etcd
        self.wal_dir: str | None = None
        self.process: subprocess.Popen[bytes] | None = None
        # The output of the last command.
        self.output = ""
        for directory in (self.root / "var/lib", self.root / "etc/default", self.root / "wal", site.root / "backup"):
            directory.mkdir(parents=True, exist_ok=True)
        os.chown(self.root / "wal", *ACCOUNTS[CETERA.user])
        self.log.touch()

    def localize(self, text: str) -> str:
        """Expands the shell variables in `text`, and maps the documented addresses, ports and paths."""
        roots = {"/var/lib/": self.root, "/wal/": self.root, "/etc/": self.root, "/backup/": self.site.root}
        text = re.sub(r"\b10\.0\.0\.", self.site.network, text)
        text = re.sub(r":2379\b", f":{self.site.client_port}", text)
        text = re.sub(r":2380\b", f":{self.site.peer_port}", text)
        text = re.sub(rf"(?<![^\s=])({'|'.join(roots)})", lambda path: f"{roots[path[0]]}{path[0]}", text)
        return re.sub(r"\$(\w+)", lambda name: self.variables[name[1]], text)

    def path(self, documented: str) -> Path:
        return Path(self.localize(documented))

    def run(self, command: Command) -> None:
        text = command.text
        if re.fullmatch("systemctl stop (cetera|etcd)", text):
            self.stop()
        elif text == "systemctl daemon-reload":
            self.reload_etcd_unit()
        elif job := re.fullmatch("systemctl (re)?start (--no-block )?(cetera|etcd)", text):
            if job[1]:
                self.stop()
            start = len(self.logged())
            self.start_unit(UNITS[job[3]])
            if job[3] == "cetera" and not job[2]:
                self.await_log("ready to serve client requests", start)
        elif SERVER.match(text):
            self.start_unit(self.configure(text))
        elif "make-mirror" in text:
            self.start(text)
        elif any(
            text.startswith(f"mv -T {it.data_dir} ") and not self.path(it.data_dir).exists() for it in UNITS.values()
        ):
            self.site.note(f"{self.name}: no data directory to move aside")
        elif quoted := re.fullmatch(r'(\w+)="(.*)"', text):
            self.variables[quoted[1]] = self.localize(quoted[2])
        elif re.fullmatch(r"(export )?(\w+=\S+ ?)+", text):
            scope = self.environment if text.startswith("export ") else self.variables
            localized = self.localize(text)
            if scope is self.environment:
                self.site.confine(localized)
            scope.update(re.findall(r"(\w+)=(\S+)", localized))
        else:
            self.execute(text)
            for line in command.output:
                assert shows(self.output, self.localize(line)), f"`{text}` did not print `{line}`"
            self.discard_old_data()

    def configure(self, command: str) -> Unit:
        """Turns the flags of a server's command into the settings of its unit, as cluster.md tells the operator to."""
        program, *words = self.localize(command).split()
        unit, flags = UNITS[program], dict(zip(words[::2], words[1::2], strict=True))
        assert Path(flags.pop("--data-dir")) == self.path(unit.data_dir), f"not the unit's data directory: {command}"
        shutil.copy(PACKAGING / "cetera.default", self.path(unit.environment_file))
        self.add_settings(unit, **{f"ETCD_{flag[2:].upper().replace('-', '_')}": it for flag, it in flags.items()})
        return unit

    def add_settings(self, unit: Unit, **settings: str) -> None:
        with self.path(unit.environment_file).open("a", encoding="utf-8") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())

    def remove_settings(self, unit: Unit, prefix: str) -> None:
        file = self.path(unit.environment_file)
        file.write_text(re.sub(rf"(?m)^{prefix}.*\n", "", file.read_text(encoding="utf-8")), encoding="utf-8")

    def settings(self, unit: Unit) -> dict[str, str]:
        defaults = {"ETCD_DATA_DIR": self.localize(unit.data_dir)}
        if self.wal_dir:
            defaults["ETCD_WAL_DIR"] = self.localize(self.wal_dir)
        return defaults | assignments(self.path(unit.environment_file).read_text(encoding="utf-8"))

    @property
    def is_auto(self) -> bool:
        return self.settings(CETERA).get("ETCD_INITIAL_CLUSTER_STATE") == "auto"

    def start_unit(self, unit: Unit = CETERA) -> None:
        settings = self.settings(unit)
        flags = (f"--{name.removeprefix('ETCD_').lower().replace('_', '-')}={it}" for name, it in settings.items())
        equivalent = " ".join([unit.name, *flags])
        self.site.confine(equivalent)
        self.site.note(f"{self.name}: starting as {unit.user}: {equivalent}")
        create_state_dir(self.path(unit.state_dir), unit.user)
        path = self.etcd_unit_path if unit is ETCD else self.programs.cetera
        self.spawn([unit.name], {**settings, "PATH": path}, ACCOUNTS[unit.user])

    def reload_etcd_unit(self) -> None:
        """Applies the drop-in file as systemd does: `ExecStart` adds a command, and an empty one clears the list."""
        section, *settings = self.path(DROP_IN).read_text(encoding="utf-8").splitlines()
        assert section == "[Service]"
        commands = ["/usr/bin/etcd"]
        for name, command in (setting.split("=", 1) for setting in settings):
            assert name == "ExecStart", f"{name} is not emulated"
            commands = [*commands, command] if command else []
        assert len(commands) == 1, f"a service needs exactly one command: {commands}"
        installed = {"/usr/bin/etcd": self.programs.etcd, "/usr/lib/cetera/bin/etcd": self.programs.replacement}
        self.etcd_unit_path = installed[commands[0]]

    def prepare(self, text: str) -> list[str]:
        if self.wal_dir and "snapshot restore" in text:
            text += f" --wal-dir {self.wal_dir}"
        if self.wal_dir and text.startswith("chown ") and self.path(self.wal_dir).exists():
            text += f" {self.wal_dir}"
        text = self.localize(text)
        self.site.confine(text)
        if "ETCDCTL_ENDPOINTS" not in self.environment:
            raise ValueError(f"etcdctl would default to localhost in: {text}")
        if cancelled.is_set():
            raise InterruptedError
        self.site.note(f"{self.name}$ {text}")
        text = re.sub(r"(?<=^chown -R )(\w+):", lambda user: "{}:{}".format(*ACCOUNTS[user[1]]), text)
        return ["/bin/sh", "-c", f"exec env {text}"]

    def execute(self, text: str) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while True:
            result = subprocess.run(
                self.prepare(text),
                cwd=self.root,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                encoding="utf-8",
                timeout=DEADLINE_S,
                check=False,
            )
            self.output = result.stdout
            self.site.note(self.output)
            if result.returncode == 0:
                return
            may_retry = "endpoint health" in text or RETRY.search(self.output)
            assert may_retry and time.monotonic() < deadline, f"`{text}` failed on {self.name}: {self.output}"
            cancelled.wait(1)

    def discard_old_data(self) -> None:
        """Deletes a data directory that was moved aside, and its WAL, so that the step can be repeated."""
        for old in filter(Path.exists, (self.path(f"{unit.data_dir}.old") for unit in UNITS.values())):
            shutil.rmtree(old)
            if self.wal_dir:
                shutil.rmtree(self.path(self.wal_dir))

    def read_output(self, variable: str, pattern: str) -> None:
        """Sets a shell variable from the last output, where the documentation asks the operator to."""
        match = re.search(pattern, self.output)
        assert match, f"no value for {variable} in: {self.output}"
        self.variables[variable] = match[1]

    def start(self, text: str, path: str | None = None) -> None:
        self.spawn(self.prepare(text), {"PATH": path or self.environment["PATH"]}, OWN_IDS)

    def spawn(self, arguments: list[str], environment: dict[str, str], ids: tuple[int, int]) -> None:
        assert self.process is None, f"{self.name} is already running"
        if cancelled.is_set():
            raise InterruptedError
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                arguments,
                cwd=self.root,
                env=self.environment | environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                user=ids[0],
                group=ids[1],
                extra_groups=None if ids == OWN_IDS else [],
            )

    def check_running(self) -> None:
        if not self.process or self.process.poll() is not None:
            raise ChildProcessError(f"{self.name} is not running")

    def await_log(self, text: str, start: int = 0) -> None:
        """Waits until the running process has logged `text` after the offset `start`."""

        def check() -> None:
            self.check_running()
            assert text in self.logged()[start:], f"{self.name} did not log `{text}`"

        eventually(check)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process:
            self.site.note(f"{self.name}: {how.name}")
            self.process.send_signal(how)
            status = self.process.wait(DEADLINE_S)
            self.process = None
            assert how == signal.SIGKILL or status in (0, -how), f"{self.name} exited with {status}"

    def logged(self) -> str:
        return self.log.read_text(encoding="utf-8", errors="replace")
