"""Lints and renders the Helm chart with several sets of values. scripts/lint runs this with helm on the PATH."""

import copy
import json
import re
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "packaging/helm/cetera"
RELEASED = ROOT / "crates/cetera/tests/released/c906508c"
RUNBOOKS = "docs/operations/alerts.md"
Object = dict[str, Any]

# Generating the peer certificate is the slowest part of rendering.
OWN_CERTIFICATE = "--set=tls.peer.existingSecret=peers"
AWKWARD = 'a: "b" # {{ c }}'
EVERYTHING: Object = {
    "image": {"repository": "example.com/cetera", "tag": 20260101},
    "console": "read-only",
    "config": {"quota-backend-bytes": 8 << 30, "audit-log": "$(POD_NAME)", "pre-vote": False},
    "tls": {"client": {"certManager": {"issuerRef": {"name": "internal"}}, "requireCertificate": True}},
    "auth": {"existingSecret": "123", "passwordKey": "no"},
    "backup": {"url": "s3://b/" + AWKWARD, "existingSecret": "s3", "encryptionSecret": "age", "autoRestore": True},
    "metrics": {"serviceMonitor": {"enabled": True, "labels": {"team": 1}}, "prometheusRule": {"enabled": True}},
    "podAnnotations": {"note": AWKWARD, "scrape": True},
    "tolerations": [{"operator": "Exists"}],
}


class HelmError(Exception):
    """Holds the output of a failed command."""


def helm(*arguments: str, values: Object | None = None) -> str:
    command = ["helm", *arguments, str(CHART), "--namespace=ns", "--values=-"]
    result = subprocess.run(command, input=json.dumps(values or {}), capture_output=True, text=True)
    if result.returncode:
        raise HelmError(result.stdout + result.stderr)
    return result.stdout


def render(*flags: str, release: str = "cetera", values: Object | None = None) -> list[Object]:
    return [item for item in yaml.safe_load_all(helm("template", release, *flags, values=values)) if item]


def find(objects: list[Object], kind: str, name: str = "cetera") -> Object:
    (found,) = (item for item in objects if (item["kind"], item["metadata"]["name"]) == (kind, name))
    return found


def pods(objects: list[Object]) -> list[Object]:
    """Returns the pods and pod templates, with the members' first."""
    kinds = ("StatefulSet", "Job", "Pod")
    return [item["spec"].get("template", item) for kind in kinds for item in objects if item["kind"] == kind]


def alerts(objects: list[Object]) -> list[Object]:
    return [rule for group in find(objects, "PrometheusRule")["spec"]["groups"] for rule in group["rules"]]


def variables(pod: Object) -> Object:
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in pod["spec"]["containers"][0]["env"]}


class Chart(unittest.TestCase):
    defaults: list[Object]
    everything: list[Object]

    @classmethod
    def setUpClass(cls) -> None:
        cls.defaults = render()
        cls.everything = render(OWN_CERTIFICATE, values=EVERYTHING)

    def test_lint(self) -> None:
        helm("lint", "--strict")
        helm("lint", "--strict", OWN_CERTIFICATE, values=EVERYTHING)

    def test_defaults(self) -> None:
        members = find(self.defaults, "StatefulSet")["spec"]
        self.assertEqual((members["replicas"], members["podManagementPolicy"]), (3, "Parallel"))
        self.assertIn("volumeClaimTemplates", members)
        self.assertIn("podAntiAffinity", members["template"]["spec"]["affinity"])
        flags = variables(members["template"])
        self.assertEqual(flags["ETCD_INITIAL_CLUSTER_STATE"], "auto")
        self.assertEqual(flags["ETCD_AUTO_COMPACTION_RETENTION"], "1h")
        self.assertIn("ETCD_PEER_TRUSTED_CA_FILE", flags)
        self.assertCountEqual(
            find(self.defaults, "Secret", "cetera-peer-tls")["data"], ["ca.crt", "tls.crt", "tls.key"]
        )
        self.assertEqual(find(self.defaults, "PodDisruptionBudget")["spec"]["maxUnavailable"], 1)
        self.assertTrue(find(self.defaults, "Service", "cetera-headless")["spec"]["publishNotReadyAddresses"])

    def test_pods_are_restricted_and_have_their_files(self) -> None:
        for pod in pods(self.defaults) + pods(self.everything):
            (container,) = pod["spec"]["containers"]
            context = pod["spec"]["securityContext"] | container["securityContext"]
            self.assertTrue(context["runAsNonRoot"] and context["readOnlyRootFilesystem"])
            self.assertFalse(context["allowPrivilegeEscalation"])
            self.assertEqual(context["capabilities"], {"drop": ["ALL"]})
            self.assertEqual(context["seccompProfile"], {"type": "RuntimeDefault"})
            mounts = [mount["mountPath"] for mount in container.get("volumeMounts", [])]
            for value in map(str, variables(pod).values()):
                if value.startswith("/"):
                    self.assertIn(str(Path(value).parent), mounts)

    def test_the_service_selects_no_hook(self) -> None:
        selector = find(self.defaults, "Service")["spec"]["selector"].items()
        selected = [selector <= pod["metadata"]["labels"].items() for pod in pods(self.defaults)]
        self.assertEqual(selected, [True, False, False, False])

    def test_scaling_keeps_the_pod_template(self) -> None:
        template = pods(self.everything)[0]
        url = variables(template)["ETCD_INITIAL_ADVERTISE_PEER_URLS"]
        for key, count in ("replicaCount", 1), ("replicas", 5), ("replicas", 0):
            objects = render(OWN_CERTIFICATE, f"--set={key}={count}", values=EVERYTHING)
            names = [f"cetera-{n}" for n in range(count)]
            self.assertEqual(pods(objects)[0], template)
            self.assertEqual(find(objects, "StatefulSet")["spec"]["replicas"], count)
            listed = find(objects, "ConfigMap", "cetera-members")["data"]["ETCD_INITIAL_CLUSTER"]
            self.assertEqual(listed, ",".join(f"{name}={url.replace('$(POD_NAME)', name)}" for name in names))
            if count:
                shrink = find(objects, "Job", "cetera-shrink")["spec"]["template"]["spec"]
                self.assertIn(",".join(names), shrink["containers"][0]["command"])
            else:
                self.assertEqual(pods(objects), [template])

    def test_values_stay_text(self) -> None:
        pod = pods(self.everything)[0]
        self.assertEqual(pod["spec"]["containers"][0]["image"], "example.com/cetera:20260101")
        self.assertEqual(pod["metadata"]["annotations"], {"note": AWKWARD, "scrape": "true"})
        expected = {
            "ETCD_QUOTA_BACKEND_BYTES": "8589934592",
            "ETCD_AUDIT_LOG": "$$(POD_NAME)",
            "ETCD_PRE_VOTE": "false",
            "ETCD_BACKUP_URL": "s3://b/" + AWKWARD,
            "ROOT_PASSWORD": {"secretKeyRef": {"name": "123", "key": "no"}},
        }
        self.assertEqual({name: variables(pod)[name] for name in expected}, expected)
        self.assertEqual(find(self.everything, "ServiceMonitor")["metadata"]["labels"]["team"], "1")

    def test_defaults_can_be_turned_off(self) -> None:
        objects = render("--set=tls.peer.enabled=false,persistence.enabled=false,podDisruptionBudget.enabled=false")
        self.assertNotRegex(json.dumps(objects), "https|Secret|volumeClaimTemplates|PodDisruptionBudget")
        self.assertIn({"name": "data", "emptyDir": {}}, pods(objects)[0]["spec"]["volumes"])

    def test_the_certificate_covers_the_endpoints(self) -> None:
        names = find(self.everything, "Certificate", "cetera-client")["spec"]["dnsNames"]
        self.assertIn("cetera.ns.svc.cluster.local", names)
        for url in variables(find(self.everything, "Pod", "cetera-test"))["ETCDCTL_ENDPOINTS"].split(","):
            self.assertIn(re.sub(r"https://[^.]+(.*):2379", r"*\1", url), names)

    def test_any_release_name_gives_valid_names(self) -> None:
        for release in "1.5", "x" * 53:
            for item in render(OWN_CERTIFICATE, release=release):
                limit = {"StatefulSet": 52, "ConfigMap": 253}.get(item["kind"], 63)
                self.assertRegex(item["metadata"]["name"], rf"^[a-z][-a-z0-9]{{,{limit - 1}}}$")
                self.assertEqual(item["metadata"]["labels"]["app.kubernetes.io/instance"], release)

    def test_bad_values_are_named(self) -> None:
        for setting in (
            "replicaCount=-1",
            "replicaCont=3",
            "console=on",
            "config.data-dir=/data",
            "backup.autoRestore=true",
            "tls.client.requireCertificate=true",
            "tls.client.existingSecret=a,tls.client.certManager.issuerRef.name=b",
            "tls.peer.enabled=false,auth.existingSecret=root",
            "metrics.prometheusRule.enabled=true",
            "metrics.prometheusRule.runbookURL=https://example.com/alerts.html#top",
        ):
            with self.subTest(setting), self.assertRaisesRegex(HelmError, setting.partition("=")[0]):
                render(OWN_CERTIFICATE, f"--set={setting}")

    def test_alerts_select_the_scraped_job(self) -> None:
        job = find(self.everything, "ServiceMonitor")["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
        for rule in alerts(self.everything):
            self.assertIn(f'{{job="{job}"}}', rule["expr"])
            self.assertNotIn("}{", rule["expr"])

    def test_each_alert_has_a_severity_a_summary_and_a_runbook(self) -> None:
        parts = re.split(r"^## (Cetera\w+)\n", (ROOT / RUNBOOKS).read_text(), flags=re.M)
        sections = dict(zip(parts[1::2], parts[2::2], strict=True))
        rules = alerts(self.everything)
        self.assertCountEqual(parts[1::2], [rule["alert"] for rule in rules], f"{RUNBOOKS} needs one section per alert")
        for rule in rules:
            name = rule["alert"]
            with self.subTest(name):
                severity = rule["labels"]["severity"]
                self.assertIn(severity, ("critical", "warning", "info"))
                self.assertIn(f"Severity: {severity}.", sections[name])
                self.assertRegex(parts[0], rf"(?m)^\| `{severity}` \|.*\[{name}\]\(#{name.lower()}\)")
                # The job tells the clusters of one Prometheus apart.
                self.assertIn("{{ $labels.job }}", rule["annotations"]["summary"])
                self.assertEqual(rule["annotations"]["runbook_url"], f"{RUNBOOKS}#{name.lower()}")

    def test_the_runbook_url_replaces_only_the_page(self) -> None:
        for url, page in (
            ("https://example.com/operations/alerts.html", "https://example.com/operations/alerts.html"),
            ("https://example.com/a b?c=$1&d=\\1: '\"%s<é>", "https://example.com/a b?c=$1&d=\\1: '\"%s<é>"),
            ("https://example.com/{{ up }}", "https://example.com/%7B%7B up %7D%7D"),
            ("", RUNBOOKS),
            # Null removes the value, which is also absent after `--reuse-values` from an older release.
            (None, RUNBOOKS),
        ):
            metrics = EVERYTHING["metrics"] | {"prometheusRule": {"enabled": True, "runbookURL": url}}
            expected = copy.deepcopy(alerts(self.everything))
            for rule in expected:
                rule["annotations"]["runbook_url"] = f"{page}#{rule['alert'].lower()}"
            with self.subTest(url):
                self.assertEqual(alerts(render(OWN_CERTIFICATE, values={"metrics": metrics})), expected)

    def test_the_app_version_is_the_servers(self) -> None:
        version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
        self.assertEqual(re.findall(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), re.M), [version])


def leaves(values: Object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    for key, value in values.items():
        if value and isinstance(value, dict):
            yield from leaves(value, (*path, key))
        else:
            yield ".".join((*path, key)), value


class Released(unittest.TestCase):
    """Checks that the chart values of the last release keep working."""

    values: Object = yaml.safe_load((RELEASED / "values.yaml").read_text())

    def test_the_released_values_render(self) -> None:
        self.assertEqual(render(OWN_CERTIFICATE, values=self.values)[0]["metadata"]["namespace"], "ns")

    def test_the_schema_accepts_what_it_did(self) -> None:
        then, now = (dict(leaves(json.loads((at / "values.schema.json").read_text()))) for at in (RELEASED, CHART))
        for path, rule in then.items():
            keyword = path.rpartition(".")[2]
            with self.subTest(path):
                if keyword in ("type", "enum", "$ref"):
                    old, new = (set(it) if isinstance(it, list) else {it} for it in (rule, now.get(path)))
                    self.assertLessEqual(old, new)
                elif keyword != "description" and path in now:
                    self.assertEqual(rule, now[path])

    def test_every_value_has_an_effect(self) -> None:
        special = {
            "backup.url": "s3://other",
            "console": "read-write",
            "hookTimeout": "9m",
            "image.pullPolicy": "Never",
            "imagePullSecrets": [{"name": "other"}],
            "metrics.serviceMonitor.interval": "9m",
            "persistence.size": "9Gi",
            "service.type": "NodePort",
            "tls.client.certManager.extraDnsNames": ["other"],
            "tls.client.certManager.issuerRef": {"name": "other"},
        }
        by_type = {int: 5, str: "other", dict: {"other": "value"}, list: [{"name": "other"}]}
        base = EVERYTHING | {"tls": EVERYTHING["tls"] | {"peer": {"existingSecret": "peers"}}}
        current, unchanged = dict(leaves(self.values)) | dict(leaves(base)), helm("template", "cetera", values=base)
        for path, default in leaves(self.values):
            other = not current[path] if isinstance(default, bool) else special.get(path, by_type[type(default)])
            with self.subTest(path):
                try:
                    changed = helm("template", "cetera", f"--set-json={path}={json.dumps(other)}", values=base)
                except HelmError as error:
                    # A template that rejects a combination of values has read this one.
                    self.assertIn("execution error at", str(error))
                else:
                    self.assertTrue(changed != unchanged, "the templates ignore this value")


if __name__ == "__main__":
    unittest.main()
