"""Describes the systemd units that a host emulates. Cetera's comes from the Debian package's files."""

import os
import re
from dataclasses import dataclass
from pathlib import Path

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"

# Only root can run a process under another ID. That ID needs no account.
CHECKS_OWNERS = os.geteuid() == 0
OWN_IDS = (os.geteuid(), os.getegid())
# The user and group IDs of each account.
ACCOUNTS = {"cetera": (64900, 64900) if CHECKS_OWNERS else OWN_IDS, "etcd": OWN_IDS}


@dataclass
class Unit:
    name: str
    user: str
    data_dir: str
    environment_file: str
    state_dir: str

    @staticmethod
    def read(file: Path) -> Unit:
        settings = assignments(file.read_text(encoding="utf-8"))
        return Unit(
            name=file.stem,
            user=settings["User"],
            data_dir=assignments(settings["Environment"])["ETCD_DATA_DIR"],
            environment_file=settings["EnvironmentFile"].removeprefix("-"),
            state_dir=f"/var/lib/{settings['StateDirectory']}",
        )


def assignments(text: str) -> dict[str, str]:
    """Parses the `NAME=value` lines of a unit or an environment file. The last one for a name wins."""
    return dict(re.findall(r'^(\w+)="?(.*?)"?$', text, re.MULTILINE))


def create_state_dir(directory: Path, user: str) -> None:
    """Applies `StateDirectory`. Like systemd, it changes no owners if the directory itself has the right one."""
    directory.mkdir(exist_ok=True)
    if directory.stat().st_uid != ACCOUNTS[user][0]:
        for path in (directory, *directory.rglob("*")):
            os.lchown(path, *ACCOUNTS[user])
    directory.chmod(0o700)


CETERA = Unit.read(PACKAGING / "cetera.service")
ETCD = Unit("etcd", "etcd", "/var/lib/etcd", "/etc/default/etcd", "/var/lib/etcd")
UNITS = {unit.name: unit for unit in (CETERA, ETCD)}
