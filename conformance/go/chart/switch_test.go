//go:build kubelet

package chart

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestEarlier upgrades a release of chart 0.1.0 through the previous chart, and rolls back to that one.
func TestEarlier(t *testing.T) {
	r := newRelease(t)
	r.helm("install", "cetera", os.Getenv("EARLIER_CHART"), image, "--set=config.max-txn-ops=77")
	l := startLoad(r)
	secret := func() string { return r.kubectl("get", "secret/cetera-peer-tls", "--output=jsonpath={.data}") }
	before, members := secret(), r.memberList()
	keeps := func(r release, name string, args ...string) {
		l.during(r, name, func() {
			r.helm(args...)
			r.awaitHealthy(3)
		})
		if secret() != before || r.memberList() != members {
			r.Error("the peer certificate or the members changed")
		}
		r.awaitOutput("77", "exec", "cetera-0", "--", "printenv", "ETCD_MAX_TXN_OPS")
	}
	r.scenario("upgrade", func(r release) {
		r.mustFail(r.set("replicaCount=3"), "to 0.3.0 first")
		keeps(r, "upgrade to the previous chart", "upgrade", "cetera", os.Getenv("PREVIOUS_CHART"), "--reuse-values")
		keeps(r, "upgrade the chart", "upgrade", "cetera", chart, "--reuse-values")
		keeps(r, "upgrade again", "upgrade", "cetera", chart, "--reuse-values")
		l.scale(r, 2, 3)
		members = r.memberList()
	})
	r.scenario("rollback", func(r release) { keeps(r, "roll back the chart", "rollback", "cetera", "2") })
}

func TestAliases(t *testing.T) {
	r := newRelease(t)
	parent := func(chart, values string, aliases ...string) string {
		dir, manifest := r.TempDir(), "apiVersion: v2\nname: app\nversion: 1.0.0\ndependencies:\n"
		r.must(os.CopyFS(dir+"/charts/cetera", os.DirFS(chart)))
		all := ""
		for _, alias := range aliases {
			manifest += fmt.Sprintf("  - {name: cetera, version: '*', alias: %s}\n", alias)
			all += fmt.Sprintf("%s: {replicaCount: 1, image: {repository: localhost/cetera, tag: test}, %s}\n",
				alias, strings.ReplaceAll(values, "ALIAS", alias))
		}
		r.must(os.WriteFile(dir+"/Chart.yaml", []byte(manifest), 0o600))
		r.must(os.WriteFile(dir+"/values.yaml", []byte(all), 0o600))
		return dir
	}
	exec := func(pod string, args ...string) []string {
		return append([]string{"exec", pod, "--", "etcdctl"}, args...)
	}
	r.scenario("one", func(r release) {
		r.helm("install", "one", parent(os.Getenv("EARLIER_CHART"), "", "etcd"))
		r.kubectl(exec("one-cetera-0", "put", "key", "kept")...)
		for _, next := range []string{os.Getenv("PREVIOUS_CHART"), chart, chart} {
			r.helm("upgrade", "one", parent(next, "", "etcd"), "--wait")
			r.awaitOutput("kept", exec("one-cetera-0", "--endpoints=one-cetera:2379", "get", "key")...)
		}
	})
	r.scenario("two", func(r release) {
		r.helm("install", "two", parent(os.Getenv("EARLIER_CHART"), "fullnameOverride: ALIAS", "config", "locks"))
		r.kubectl(exec("config-0", "put", "key", "kept")...)
		for _, next := range []string{os.Getenv("PREVIOUS_CHART"), chart} {
			r.helm("upgrade", "two", parent(next, "fullnameOverride: ALIAS", "config", "locks"), "--wait")
		}
		r.awaitOutput("<config-0>", "get", "endpointslices", "--selector=kubernetes.io/service-name=config",
			"--output=jsonpath=<{.items[*].endpoints[*].targetRef.name}>")
		r.awaitOutput("kept", exec("locks-0", "--endpoints=config:2379", "get", "key")...)
	})
}

// TestAdoption follows docs/operations/from-bitnami.md, with etcd in pods that have the layout of Bitnami's.
func TestAdoption(t *testing.T) {
	r := newRelease(t)
	r.kubectl("label", "namespace", r.namespace, "pod-security.kubernetes.io/enforce-")
	pods, err := os.ReadFile("conformance/kubelet/config/bitnami.yaml")
	r.must(err)
	r.must(r.apply(strings.NewReplacer("NAMESPACE", r.namespace, "PROGRAMS", os.Getenv("REAL_ETCD")).Replace(string(pods))))
	r.awaitOutput("OK", "exec", "cetera-0", "--", "etcdctl", "put", "key", "value")
	r.ctl("user", "add", "root:secret")
	r.ctl("auth", "enable")
	r.credentials.Username, r.credentials.Password = "root", "secret"
	l := startLoad(r)
	const values = "fullnameOverride=cetera,auth.rbac.rootPassword=secret"
	r.scenario("refused", func(r release) {
		r.mustFail(r.set(values), "from-bitnami.md")
		r.kubectl("delete", "statefulset/cetera", "service/cetera", "service/cetera-headless", "--cascade=foreground")
		r.must(r.set("fullnameOverride=other", "--no-hooks"))
		r.awaitOutput("set fullnameOverride=cetera", "logs", "other-0")
		r.helm("uninstall", "cetera", "--cascade=foreground", "--wait")
		r.must(r.set(values, "--no-hooks"))
		r.awaitOutput("etcd's files were not changed", "logs", "cetera-0")
	})
	r.scenario("served", func(r release) {
		r.must(r.set("tls.peer.enabled=false"))
		r.awaitHealthy(3)
		// The client resolves the same name again, and keeps its password.
		l.awaitWrite(r)
		l.verify(r)
		r.kubectl("exec", "cetera-0", "--", "cetera", "migrate", "finalize")
	})
	r.scenario("replace", l.replaceEachMember)
	r.scenario("grow", func(r release) {
		r.must(r.set("replicaCount=4"))
		r.awaitOutput("verified peer certificate", "logs", "cetera-3")
		r.ctl("member", "add", "cetera-3", "--learner", "--peer-urls=http://"+r.host("cetera-3.cetera-headless")+":2380")
		r.awaitOutput("promoted", "exec", "cetera-0", "--", "sh", "-c",
			"etcdctl member promote $(etcdctl member list | grep cetera-3 | cut -d, -f1)")
		r.awaitHealthy(4)
	})
}
