"""Emulates a kubeadm control plane node: its certificates, and a kubelet that runs the static pod for etcd."""

import http.client
import re
import shutil
import ssl
import subprocess
from pathlib import Path

from .hosts import DEADLINE_S, Host, Site, eventually

SAMPLE = Path(__file__).with_name("kubeadm-etcd.yaml")
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
CETERA_IMAGE = "registry.example.com/cetera:0.4.0"


def create_certificates(site: Site, hosts: list[Host]) -> None:
    """Installs a CA and one certificate under each of kubeadm's names, and makes the site use TLS."""

    def issue(name: str, *options: str) -> None:
        command = "openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        files = f"-out {name}.crt -keyout {name}.key -subj /O={name}"
        subprocess.run([*command.split(), *files.split(), *options], cwd=site.root, capture_output=True, check=True)

    issue("ca", "-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=keyCertSign")
    # Loopback connections come from 127.0.0.1. The subject has no common name, which etcd's JSON gateway would reject.
    addresses = ",".join(
        f"IP:{ip}" for ip in ("127.0.0.1", *(it for host in hosts for it in (host.ip, localhost(host))))
    )
    issue("member", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", f"subjectAltName={addresses}")
    for host in hosts:
        directory = host.path("/etc/kubernetes/pki/etcd")
        directory.mkdir(parents=True)
        shutil.copy(site.root / "ca.crt", directory)
        for name in ("server", "peer", "healthcheck-client"):
            for suffix in ("crt", "key"):
                shutil.copy(site.root / f"member.{suffix}", directory / f"{name}.{suffix}")
    site.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    site.tls.load_verify_locations(site.root / "ca.crt")
    site.tls.load_cert_chain(site.root / "member.crt", site.root / "member.key")


def localhost(host: Host) -> str:
    """Returns the address that stands for 127.0.0.1 on this host."""
    return f"{host.site.network}{100 + int(host.ip.removeprefix(host.site.network))}"


class Kubelet:
    """Runs the command in a host's manifest, with the `etcd` program of the manifest's image."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.file = host.path(MANIFEST)
        # The manifest of the running pod.
        self.manifest = ""
        self.file.parent.mkdir(parents=True)
        sample = SAMPLE.read_text(encoding="utf-8")
        self.file.write_text(sample.replace("10.0.0.1", "$IP").replace("=m1", "=$NAME"), encoding="utf-8")

    def changed_lines(self) -> list[str]:
        lines = zip(self.manifest.splitlines(), self.file.read_text(encoding="utf-8").splitlines(), strict=True)
        return [new.strip() for old, new in lines if new != old]

    def sync(self) -> None:
        """Replaces the pod with the one in the manifest."""
        assert list(self.file.parent.iterdir()) == [self.file], "the kubelet would also start the other files"
        self.manifest = self.file.read_text(encoding="utf-8")
        pod = re.search(r"^  - command:\n((?:    - .*\n)+)    image: (.*)\n", self.manifest, re.MULTILINE)
        assert pod, f"no container in {self.file}"
        programs = self.host.programs
        path = {"registry.k8s.io/etcd:3.6.5-0": programs.etcd, CETERA_IMAGE: programs.replacement}[pod[2]]
        command = " ".join(line.removeprefix("    - ") for line in pod[1].splitlines())
        # The metrics listener takes the peer port, which is unused at that address.
        command = command.replace("127.0.0.1", localhost(self.host)).replace(":2381", ":2380")
        self.host.stop()
        self.host.start(command, path)

    def probe(self, name: str) -> dict[str, str]:
        settings = re.search(rf"^    {name}:\n((?:      .*\n)+)", self.manifest, re.MULTILINE)
        assert settings, f"no {name} in {self.file}"
        return dict(re.findall(r"(\w+): (.*)", settings[1]))

    def await_probes(self) -> None:
        def check() -> None:
            for name in ("startupProbe", "livenessProbe", "readinessProbe"):
                connection = http.client.HTTPConnection(localhost(self.host), self.host.site.peer_port, DEADLINE_S)
                try:
                    connection.request("GET", self.probe(name)["path"])
                    assert connection.getresponse().status == 200, f"the {name} of {self.host.name} fails"
                finally:
                    connection.close()

        eventually(check)
