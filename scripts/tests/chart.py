"""Lints and renders the Helm chart with several sets of values. scripts/tests/chart installs its tools."""

import copy
import json
import re
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "packaging/helm/cetera"
RELEASED = ROOT / "crates/cetera/tests/released"
RUNBOOKS = "docs/operations/alerts.md"
Object = dict[str, Any]

OWN_CERTIFICATE = "--set=tls.peer.existingSecret=peers"
OPENSHIFT = "--api-versions=security.openshift.io/v1"
ADAPT = "global.compatibility.openshift.adaptSecurityContext"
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
    "commonLabels": {"team": 1},
    "commonAnnotations": {"note": AWKWARD},
    "readReplicas": {"count": 2},
    "networkPolicy": {"enabled": True, "clients": [{"podSelector": {}}]},
    "restore": {"url": "s3://old/$(a)", "toTime": "2026-03-01T09:30:00Z", "encryptionSecret": "old"},
}


class HelmError(Exception):
    """Holds the output of a failed command."""


def helm(*arguments: str, values: Object | None = None, chart: Path = CHART) -> str:
    command = ["helm", *arguments, str(chart), "--namespace=ns", "--values=-"]
    result = subprocess.run(command, input=json.dumps(values or {}), capture_output=True, text=True)
    if result.returncode:
        raise HelmError(result.stdout + result.stderr)
    return result.stdout


def render(*flags: str, release: str = "cetera", values: Object | None = None) -> list[Object]:
    return [item for item in yaml.safe_load_all(helm("template", release, *flags, values=values)) if item]


def render_parent(values: Object, files: dict[str, str] | None = None, release: str = "app") -> list[Object]:
    """Renders a chart that depends on this one under each key of `values`."""
    aliases = [{"name": "cetera", "version": "*", "alias": alias} for alias in values if alias != "global"]
    manifest = {"apiVersion": "v2", "name": "app", "version": "1.0.0", "dependencies": aliases}
    with tempfile.TemporaryDirectory() as directory:
        parent = Path(directory)
        shutil.copytree(CHART, parent / "charts/cetera")
        for name, text in {"Chart.yaml": json.dumps(manifest), **(files or {})}.items():
            (parent / name).parent.mkdir(parents=True, exist_ok=True)
            (parent / name).write_text(text)
        return [item for item in yaml.safe_load_all(helm("template", release, values=values, chart=parent)) if item]


def find(objects: list[Object], kind: str, name: str = "cetera") -> Object:
    (found,) = (item for item in objects if (item["kind"], item["metadata"]["name"]) == (kind, name))
    return found


def pods(objects: list[Object]) -> list[Object]:
    """Returns the pod templates, with the voting members' first."""
    return [item["spec"]["template"] for item in objects if item["kind"] == "StatefulSet"]


def selected(objects: list[Object], selector: Object) -> list[str]:
    """Returns the StatefulSets whose pods match."""
    sets = [item for item in objects if item["kind"] == "StatefulSet"]
    return [
        it["metadata"]["name"]
        for it in sets
        if selector.items() <= it["spec"]["template"]["metadata"]["labels"].items()
    ]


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

    def test_rendering_is_repeatable_and_needs_no_hook(self) -> None:
        self.assertEqual(render(), self.defaults)
        for objects in self.defaults, self.everything:
            names = [(item["kind"], item["metadata"]["name"]) for item in objects]
            self.assertCountEqual(names, set(names))
            self.assertNotIn("helm.sh/hook", json.dumps(objects))
        # A rendered key would overwrite the one that the members write.
        self.assertNotIn("data", find(self.defaults, "Secret", "cetera-peer-tls"))
        self.assertNotIn("updateStrategy", find(self.defaults, "StatefulSet")["spec"])

    def test_the_role_names_its_objects(self) -> None:
        for rule in find(self.defaults, "Role", "cetera-member")["rules"]:
            self.assertLessEqual(set(rule["verbs"]), {"get", "patch"})
            self.assertTrue(rule["resourceNames"] and all("cetera-" in name + "-" for name in rule["resourceNames"]))

    def test_read_replicas_have_their_own_service(self) -> None:
        for service, sets in (
            ("cetera", ["cetera"]),
            ("cetera-replica", ["cetera-replica"]),
            ("cetera-headless", ["cetera", "cetera-replica"]),
        ):
            self.assertEqual(
                selected(self.everything, find(self.everything, "Service", service)["spec"]["selector"]), sets
            )
        self.assertEqual([variables(pod).get("ETCD_READ_REPLICA") for pod in pods(self.everything)], [None, "true"])

    def test_every_object_has_the_common_labels(self) -> None:
        for item in self.everything + pods(self.everything):
            self.assertEqual(item["metadata"]["labels"]["team"], "1")

    def test_the_registry_can_be_replaced(self) -> None:
        for values, image in (
            ("image.registry=a.example", "a.example/cetera:0"),
            ("image.registry=docker.io,image.repository=localhost/cetera", "localhost/cetera:0"),
            ("global.imageRegistry=b.example,image.repository=a.example:5000/x/cetera", "b.example/x/cetera:0"),
            ("global.imageRegistry=b.example/,image.repository=x/cetera", "b.example/x/cetera:0"),
        ):
            (pod,) = pods(render(f"--set={values}", "--set-string=image.tag=0"))
            self.assertEqual(pod["spec"]["containers"][0]["image"], image)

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

    def test_values_stay_text(self) -> None:
        pod = pods(self.everything)[0]
        self.assertEqual(pod["spec"]["containers"][0]["image"], "example.com/cetera:20260101")
        self.assertEqual(pod["metadata"]["annotations"], {"note": AWKWARD, "scrape": "true"})
        expected = {
            "ETCD_QUOTA_BACKEND_BYTES": "8589934592",
            "ETCD_AUDIT_LOG": "$$(POD_NAME)",
            "ETCD_PRE_VOTE": "false",
            "ETCD_RESTORE_URL": "s3://old/$$(a)",
            "ETCD_BACKUP_URL": "s3://b/" + AWKWARD,
            "ROOT_PASSWORD": {"secretKeyRef": {"name": "123", "key": "no"}},
        }
        self.assertEqual({name: variables(pod)[name] for name in expected}, expected)
        self.assertEqual(find(self.everything, "ServiceMonitor")["metadata"]["labels"]["team"], "1")

    def test_defaults_can_be_turned_off(self) -> None:
        objects = render("--set=tls.peer.enabled=false,persistence.enabled=false,podDisruptionBudget.enabled=false")
        self.assertEqual(variables(pods(objects)[0])["ETCD_INITIAL_CLUSTER_BOOTSTRAP"], "true")
        self.assertNotRegex(json.dumps(objects), "https|Secret|volumeClaimTemplates|PodDisruptionBudget")
        self.assertIn({"name": "data", "emptyDir": {}}, pods(objects)[0]["spec"]["volumes"])

    def test_the_certificate_covers_the_endpoints(self) -> None:
        names = find(self.everything, "Certificate", "cetera-client")["spec"]["dnsNames"]
        self.assertIn("cetera.ns.svc.cluster.local", names)
        self.assertIn("cetera-replica.ns.svc.cluster.local", names)
        url = variables(pods(self.everything)[0])["ETCD_ADVERTISE_CLIENT_URLS"]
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
            "restore.url=s3://a,restore.snapshot=/b",
            "restore.toTime=2026-03-01T09:30:00Z",
            "restore.toTime=2026-03-01T09:30:00Z,restore.url=s3://a,backup.url=s3://a",
            "extraEnvVars[0].name=ETCD_DATA_DIR",
            "auth.rbac.create=true",
            "metrics.prometheusRule.enabled=true",
            "metrics.prometheusRule.runbookURL=https://example.com/alerts.html#top",
        ):
            with self.subTest(setting), self.assertRaisesRegex(HelmError, re.split(r"[=\[]", setting)[0]):
                render(OWN_CERTIFICATE, f"--set={setting}")

    def test_alerts_select_the_scraped_job(self) -> None:
        job = find(self.everything, "ServiceMonitor")["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
        for rule in alerts(self.everything):
            self.assertIn(f'{{job="{job}"', rule["expr"])
            self.assertNotIn("}{", rule["expr"])

    def test_a_stopped_cluster_expects_no_targets(self) -> None:
        stopped = alerts(render(OWN_CERTIFICATE, values={"metrics": EVERYTHING["metrics"], "replicaCount": 0}))
        self.assertEqual(stopped, [rule for rule in alerts(self.everything) if rule["alert"] != "CeteraNoTargets"])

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
            # Null removes the value, which is also absent after `--reuse-values` from a chart that lacked it.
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


def condition(code: str, severity: str) -> str:
    return f'cetera_condition{{code="{code}",severity="{severity}"}}'


# The series of one member, and the alerts that they ever fire. A number is constant, and a string has a value a minute.
Scenario = tuple[dict[str, int | str], list[str]]


class Alerts(unittest.TestCase):
    """Evaluates the chart's rules and the plain ones with promtool."""

    def evaluate(self, rules: list[Object], job: str, scenarios: list[Scenario]) -> None:
        tests = []
        for series, expected in scenarios:
            inputs = []
            for selector, values in ({"up": 1, "cetera_server_stale": 0} | series).items():
                name, _, labels = selector.rstrip("}").partition("{")
                samples = values if isinstance(values, str) else f"{values}+0x20"
                inputs.append({"series": f'{name}{{job="{job}",instance="m1",{labels}}}', "values": samples})
            query = 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))'
            fired = [{"labels": f'{{alertname="Cetera{name}"}}', "value": 1} for name in expected]
            # A failure prints the query, so a comment identifies the scenario.
            check = {"expr": f"{query} # {series}", "eval_time": "20m", "exp_samples": fired}
            tests.append({"interval": "1m", "input_series": inputs, "promql_expr_test": [check]})
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "rules").write_text(json.dumps({"groups": [{"name": "cetera", "rules": rules}]}))
            Path(directory, "tests").write_text(json.dumps({"rule_files": ["rules"], "tests": tests}))
            command = ["promtool", "test", "rules", "tests"]
            result = subprocess.run(command, cwd=directory, capture_output=True, text=True)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def check(self, *scenarios: Scenario, plain_job: str = "cetera") -> None:
        plain = yaml.safe_load((CHART / "files/alerts.yaml").read_text())["groups"][0]["rules"]
        self.evaluate(plain, plain_job, list(scenarios))
        rendered = alerts(render(OWN_CERTIFICATE, values={"metrics": EVERYTHING["metrics"]}))
        self.evaluate(rendered, "ns/cetera", list(scenarios))

    def test_a_cluster_without_targets_fires_under_any_job_name(self) -> None:
        for job in ("cetera", "other"):
            self.check(
                ({}, []),
                ({"up": "_", "cetera_server_stale": "_"}, ["NoTargets"]),
                ({"up": "1 stale", "cetera_server_stale": "0 stale"}, ["NoTargets"]),
                ({"up": "1 stale _ 1+0x20", "cetera_server_stale": "0 stale _ 0+0x20"}, []),
                plain_job=job,
            )

    def test_a_missing_member_pages_once(self) -> None:
        known, active = (f'etcd_network_{name}_peers{{Local="a",Remote="b"}}' for name in ("known", "active"))
        self.check(
            ({known: 1}, ["MemberMissing"]),
            ({known: 1, active: "1 0 0 1+0x20"}, []),
            ({known: 1, 'etcd_server_id{server_id="b"}': 1}, []),
            ({known: 1, "up": 0}, ["MemberDown"]),
            ({known: 1, "cetera_server_stale": 1, "etcd_server_has_leader": 0}, ["NoLeader"]),
        )

    def test_a_condition_fires_one_alert(self) -> None:
        self.check(
            ({condition("future", "critical"): 1}, ["ConditionCritical"]),
            ({condition("future", "warning"): 1}, ["ConditionWarning"]),
            ({condition("future", "notice"): 1, condition("corrupt", "critical"): 0}, []),
            ({condition("rollout_held", "warning"): "1+0x10 0+0x10"}, []),
            ({condition("no_leader", "critical"): 1, "etcd_server_has_leader": 0}, ["NoLeader"]),
            ({condition("log_failed", "critical"): 1, "etcd_server_has_leader": 0}, ["ConditionCritical"]),
            ({condition("fenced", "critical"): 1, "cetera_server_state_fenced": 1}, ["StateWrong"]),
            ({condition("log_full", "critical"): 1, "cetera_server_disk_low": 1}, ["DiskLow"]),
            ({condition("log_full", "critical"): 1}, ["ConditionCritical"]),
            ({condition("corrupt", "critical"): 1, "cetera_server_disk_low": 1}, ["DiskLow", "ConditionCritical"]),
            ({condition("backup_failing", "warning"): 1, "cetera_backup_failing": 1}, ["BackupFailing"]),
        )

    def test_the_rules_name_only_existing_conditions_and_alerts(self) -> None:
        rules = (CHART / "files/alerts.yaml").read_text()
        codes = re.findall(r'"(\w+)" => Row', (ROOT / "crates/node/src/conditions/table.rs").read_text())
        named = "|".join(re.findall(r'(?:code|alertname)[!=~]+"(.*?)"', rules)).split("|")
        self.assertEqual(set(named) - {*codes, *re.findall(r"alert: (\w+)", rules)}, set())


class Dependency(unittest.TestCase):
    def test_aliases_select_only_their_own_pods(self) -> None:
        for first, second in ({}, {}), ({"nameOverride": "db", "fullnameOverride": name} for name in "ab"):
            objects = render_parent({"db": first, "db_2": second}, release="db-db-2")
            for item in objects:
                if item["kind"] in ("Service", "PodDisruptionBudget"):
                    selector = item["spec"]["selector"]
                    own = item["metadata"]["name"].removesuffix("-headless")
                    self.assertEqual(selected(objects, selector.get("matchLabels", selector)), [own])

    def test_the_values_of_apisix(self) -> None:
        auth = {"rbac": {"create": True, "rootPassword": "secret"}, "tls": {"enabled": False, "verify": True}}
        values = {"enabled": True, "prefix": "/apisix", "timeout": 30, "auth": auth, "service": {"port": 12379}}
        values |= {"containerSecurityContext": {"enabled": False}, "autoCompactionRetention": "2h"}
        user = '{kind: Pod, metadata: {name: user}, secret: {{ include "common.names.fullname" .Subcharts.etcd }} }'
        objects = render_parent({"etcd": values}, {"templates/user.yaml": user})
        secret = find(objects, "Secret", find(objects, "Pod", "user")["secret"])
        self.assertEqual(secret["data"], {"etcd-root-password": "c2VjcmV0"})
        self.assertEqual(find(objects, "Service", "app-etcd")["spec"]["ports"][0]["port"], 12379)
        flags = variables(pods(objects)[0])
        self.assertEqual(flags["ETCD_ROOT_PASSWORD_FILE"], "/etc/cetera/auth/etcd-root-password")
        self.assertEqual(flags["ETCD_AUTO_COMPACTION_RETENTION"], "2h")

    def test_the_values_of_milvus(self) -> None:
        values: Object = {"name": "etcd", "pdb": {"create": False}, "service": {"port": 2379, "peerPort": 2380}}
        values |= {"auth": {"rbac": {"enabled": False, "create": False}, "token": {"enabled": False}}}
        values |= {"persistence": {"storageClass": None, "accessMode": "ReadWriteOnce"}}
        values |= {"readinessProbe": {"periodSeconds": 20}, "autoCompactionMode": "revision"}
        values |= {"extraEnvVars": [{"name": "ETCD_AUTO_COMPACTION_RETENTION", "value": "1000"}]}
        for release, name in ("app", "app-etcd"), ("my-etcd", "my-etcd"):
            objects = render_parent({"etcd": values}, release=release)
            self.assertEqual(find(objects, "StatefulSet", name)["spec"]["serviceName"], f"{name}-headless")
            self.assertNotIn("PodDisruptionBudget", json.dumps(objects))
            env = pods(objects)[0]["spec"]["containers"][0]["env"]
            compaction = [entry["value"] for entry in env if "COMPACTION" in entry["name"]]
            self.assertEqual(compaction, ["revision", "1000"])

    def test_another_charts_template_is_not_replaced(self) -> None:
        files = {
            "charts/z/Chart.yaml": "{apiVersion: v2, name: z, version: 1.0.0}",
            "charts/z/charts/common/Chart.yaml": "{apiVersion: v2, name: common, version: 1.0.0}",
            "charts/z/charts/common/templates/_names.tpl": '{{ define "common.names.fullname" }}theirs{{ end }}',
            "charts/z/templates/user.yaml": '{kind: Pod, metadata: {name: {{ include "common.names.fullname" . }} } }',
        }
        self.assertTrue(find(render_parent({"etcd": {}}, files), "Pod", "theirs"))

    def test_ignored_values_name_their_replacement(self) -> None:
        replaced = yaml.safe_load((CHART / "files/replaced-values.yaml").read_text())
        cases = [(f"{path}=true", replacement) for path, replacement in replaced.items() if path != "auth.token"]
        for setting, replacement in cases + [
            ("auth.token.type=jwt", "config.auth-token"),
            ("auth.tls.enabled=true", "tls.client.existingSecret"),
            ("image.repository=bitnamilegacy/etcd", "Cetera's"),
            ("networkPolicy.allowExternal=false", "networkPolicy.clients"),
            ("name=other", "fullnameOverride"),
        ]:
            with self.subTest(setting), self.assertRaisesRegex(HelmError, "execution error.*" + re.escape(replacement)):
                render(f"--set={setting}")


def leaves(values: Object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    for key, value in values.items():
        if value and isinstance(value, dict):
            yield from leaves(value, (*path, key))
        else:
            yield ".".join((*path, key)), value


def settings(schema: Object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    """Yields each path in the schema with values of its types, including zero, false and empty ones."""
    children = dict(schema.get("properties", {}))
    for pattern, child in schema.get("patternProperties", {}).items():
        children |= dict.fromkeys(expand(pattern.strip("^$")), child)
    for key, child in children.items():
        yield from settings(child, (*path, key))
    # A constant describes what the chart always does.
    if children or "const" in schema:
        return
    by_type: dict[str, list[Any]] = {
        "any": [False, "other"],
        "array": [[], [{"name": "other"} if schema.get("items", {}).get("type") == "object" else "other"]],
        "boolean": [False, True],
        "integer": [0, 5],
        "null": [],
        "object": [{}, {"other": 0}],
        "scalars": [{"other": 0}, {"other": False}, {"other": ""}],
        "string": [""],
    }
    texts = ("other", "9Gi", "9m", "s3://other", "2026-03-01T09:30:00Z")
    by_type["string"].append(next(text for text in texts if re.search(schema.get("pattern", ""), text)))
    types = schema.get("type", "scalars" if "$ref" in json.dumps(schema) else "any")
    typed = [value for name in ([types] if isinstance(types, str) else types) for value in by_type[name]]
    for value in schema.get("enum", typed):
        yield ".".join(path), value


def expand(pattern: str) -> list[str]:
    """Lists the strings that match a pattern of alternatives."""
    group = re.search(r"\(([^()]*)\)(\??)", pattern)
    if not group:
        return [pattern]
    options = group[1].split("|") + [""] * len(group[2])
    return sorted({text for it in options for text in expand(pattern[: group.start()] + it + pattern[group.end() :])})


class Values(unittest.TestCase):
    # The settings that change nothing and cause no warning, by reason.
    EXCEPTIONS = {
        "Helm merges a map into the default one, and only null removes a key": [
            "podSecurityContext={}",
            "resources={}",
            "securityContext={}",
        ],
        "these belong to all charts of a release": ["global={}", 'global={"other": 0}'],
        "YAML reads the default, off, as false": ["console=false"],
        "only the hooks use it, and they need an API server; see conformance/programs/chart": ['hookTimeout="9m"'],
        "this is the default of a value that values.yaml omits": [
            "auth.rbac.create=false",
            "auth.rbac.enabled=false",
            'auth.rbac.existingSecret=""',
            'auth.rbac.existingSecretPasswordKey=""',
            'auth.rbac.rootPassword=""',
            'autoCompactionMode=""',
            "extraEnvVars=[]",
            "pdb.create=true",
        ],
    }

    def test_every_value_causes_a_change_a_warning_or_an_error(self) -> None:
        defaults = dict(leaves(yaml.safe_load((CHART / "values.yaml").read_text())))
        unchanged, ignored = helm("template", "cetera"), []
        self.assertNotIn("WARNING", unchanged)
        for path, value in settings(json.loads((CHART / "values.schema.json").read_text())):
            setting = f"{path}={json.dumps(value)}"
            if json.dumps(value) == json.dumps(defaults.get(path)):
                continue
            try:
                # The manifest includes the warnings.
                if helm("template", "cetera", f"--set-json={setting}") == unchanged:
                    ignored.append(setting)
            except HelmError as error:
                self.assertRegex(str(error), "execution error at|specifications of the schema", setting)
        self.assertCountEqual(ignored, [setting for group in self.EXCEPTIONS.values() for setting in group])

    def test_zero_and_false_are_applied(self) -> None:
        values = "autoCompactionRetention=0,podLabels.a=false,commonLabels.a=b"
        objects = render(f"--set={values}")
        (pod,) = pods(objects)
        self.assertEqual(variables(pod)["ETCD_AUTO_COMPACTION_RETENTION"], "0")
        self.assertEqual(pod["metadata"]["labels"]["a"], "false")
        self.assertNotIn("WARNING", json.dumps(objects + render(values=EVERYTHING)))

    def test_an_overridden_value_is_named(self) -> None:
        for setting in (
            "replicaCount=5,replicas=1",
            "auth.peer.secureTransport=false",
            "auth.rbac.rootPassword=a,auth.rbac.create=false",
            "autoCompactionRetention=0,extraEnvVars[0].name=ETCD_AUTO_COMPACTION_RETENTION",
            "global.storageClass=a",
        ):
            annotations = find(render(f"--set={setting}"), "ConfigMap", "cetera-members")["metadata"]["annotations"]
            self.assertIn(f"WARNING: {setting.partition('=')[0]} has no effect", annotations["cetera/warnings"])

    def test_a_value_that_could_stop_an_existing_release_only_warns(self) -> None:
        unchanged = pods(render())
        for setting, *flags in (
            ["podSecurityContext.enabled=false"],
            ["podSecurityContext.enabled=false", OPENSHIFT],
            ["securityContext.enabled=false"],
            [f"{ADAPT}=force"],
            [f"{ADAPT}=auto", OPENSHIFT],
            ["image.tag=0"],
            ["auth.rbac.rootPassword=0"],
        ):
            objects = render(f"--set={setting}", *flags)
            self.assertEqual(pods(objects), unchanged, setting)
            self.assertIn(f"WARNING: {setting.partition('=')[0]} has no effect", json.dumps(objects))

    def test_the_platform_can_assign_the_user(self) -> None:
        ephemeral = "--set=persistence.enabled=false,"
        for *flags, count in (
            ['--set-json=podSecurityContext={"runAsUser": null, "runAsGroup": null, "fsGroup": null}', "0"],
            [f"{ephemeral}podSecurityContext.enabled=false", OPENSHIFT, "0"],
            [f"{ephemeral}{ADAPT}=auto", OPENSHIFT, "0"],
            # The image has no user of its own, and runAsNonRoot would reject it.
            [f"{ephemeral}{ADAPT}=force", "3"],
        ):
            context = pods(render(*flags))[0]["spec"]["securityContext"]
            self.assertEqual(len(context.keys() & {"runAsUser", "runAsGroup", "fsGroup"}), int(count), flags)

    def test_the_old_pods_keep_the_charts_account(self) -> None:
        objects = render("--set=serviceAccountName=other")
        subjects = find(objects, "RoleBinding", "cetera-member")["subjects"]
        self.assertEqual([subject["name"] for subject in subjects], ["other", "cetera-member"])
        self.assertTrue(find(objects, "ServiceAccount", "cetera-member"))


class Released(unittest.TestCase):
    """Checks that the chart values of the last release keep working."""

    release = RELEASED / "2dfcce51"

    def setUp(self) -> None:
        self.values: Object = yaml.safe_load((self.release / "values.yaml").read_text())

    def test_the_released_values_render(self) -> None:
        self.assertEqual(render(OWN_CERTIFICATE, values=self.values)[0]["metadata"]["namespace"], "ns")

    def test_the_first_charts_marker_prevents_a_second_bootstrap(self) -> None:
        container = find(render(), "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
        self.assertIn({"configMapRef": {"name": "cetera-bootstrapped", "optional": True}}, container["envFrom"])

    def test_newer_values_may_be_absent(self) -> None:
        """`helm upgrade --reuse-values` renders with the defaults of the chart that installed the release."""
        # Chart 0.1.0 lacked these.
        for key in [
            "readReplicas",
            "nameOverride",
            "commonLabels",
            "commonAnnotations",
            "restore",
            "networkPolicy",
            "rbac",
        ]:
            del self.values[key]
        del self.values["terminationGracePeriodSeconds"], self.values["initContainers"], self.values["sidecars"]
        del self.values["image"]["registry"], self.values["service"]["port"]
        with tempfile.TemporaryDirectory() as directory:
            chart = Path(shutil.copytree(CHART, Path(directory) / "cetera"))
            (chart / "values.yaml").write_text(json.dumps(self.values))
            members = find(list(yaml.safe_load_all(helm("template", "cetera", chart=chart))), "StatefulSet")["spec"]
        labels = {"name": "cetera", "instance": "cetera", "component": "member"}
        self.assertEqual(members["selector"]["matchLabels"], {f"app.kubernetes.io/{it}": labels[it] for it in labels})

    def test_the_schema_accepts_what_it_did(self) -> None:
        then, now = (dict(leaves(json.loads((at / "values.schema.json").read_text()))) for at in (self.release, CHART))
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
            "image.pullPolicy": "Never",
            "imagePullSecrets": [{"name": "other"}],
            "metrics.serviceMonitor.interval": "9m",
            "persistence.size": "9Gi",
            "restore.snapshot": "/other",
            "restore.toTime": "2027-01-01T00:00:00Z",
            "restore.url": "s3://other",
            "service.type": "NodePort",
            "tls.client.certManager.extraDnsNames": ["other"],
            "tls.client.certManager.issuerRef": {"name": "other"},
        }
        by_type = {int: 5, str: "other", dict: {"other": "value"}, list: [{"name": "other"}]}
        base = EVERYTHING | {"tls": EVERYTHING["tls"] | {"peer": {"existingSecret": "peers"}}}
        current, unchanged = dict(leaves(self.values)) | dict(leaves(base)), helm("template", "cetera", values=base)
        # Hooks are rendered only for a running Kubernetes cluster.
        for path, default in (leaf for leaf in leaves(self.values) if leaf[0] != "hookTimeout"):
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
