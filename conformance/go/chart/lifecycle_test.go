//go:build kubelet

package chart

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

var threePods = []string{"cetera-0", "cetera-1", "cetera-2"}

func TestLifecycle(t *testing.T) {
	lifecycle(newRelease(t))
}

func TestRendered(t *testing.T) {
	r := newRelease(t)
	r.rendered = new([]string)
	lifecycle(r)
}

func lifecycle(r release) {
	l := install(r, "")
	r.scenario("replace", l.replaceEachMember)
	r.scenario("scale", func(r release) { l.scale(r, 5, 3, 1, 3) })
	r.scenario("restart", l.restartAllPods)
	r.scenario("upgrade", l.upgradeThreeTimes)
	r.scenario("lose", func(r release) {
		l.stopWrites()
		r.wipe(threePods...)
		r.awaitWaiting("initial-cluster-bootstrap", threePods...)
	})
}

func TestSecure(t *testing.T) {
	r := newRelease(t)
	dir := t.TempDir()
	certificate, key := dir+"/tls.crt", dir+"/tls.key"
	r.must(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=cetera",
		"-addext", "subjectAltName=DNS:"+r.host("cetera")+",DNS:"+r.host("*.cetera-headless"),
		"-out", certificate, "-keyout", key).Run())
	config, err := transport.TLSInfo{CertFile: certificate, KeyFile: key, TrustedCAFile: certificate}.ClientConfig()
	r.must(err)
	r.credentials.TLS, r.credentials.Username, r.credentials.Password = config, "root", `a: "b" $(c)`
	r.kubectl("create", "secret", "generic", "tls", "--from-file="+dir, "--from-file=ca.crt="+certificate)
	r.kubectl("create", "secret", "generic", "root", "--from-literal=password="+r.credentials.Password)

	l := install(r, "auth.existingSecret=root,tls.client.existingSecret=tls,tls.client.requireCertificate=true")
	r.scenario("replace", l.replaceEachMember)
	r.scenario("scale", func(r release) { l.scale(r, 4, 3) })
	r.kubectl("exec", "cetera-0", "--", "etcdctl", "--user", "root:"+r.credentials.Password, "get", "key")
	_, err = r.try("kubectl", "exec", "cetera-0", "--", "env", "-u", "ETCDCTL_USER", "etcdctl", "get", "key")
	r.mustFail(err, "permission denied")
	r.scenario("password", func(r release) {
		l.stopWrites()
		r.kubectl("patch", "secret/root", `--patch={"stringData":{"password":"second"}}`)
		r.awaitOutput("OK", "exec", "cetera-0", "--", "etcdctl", "--user=root:second", "put", "key", "value")
		r.kubectl("exec", "cetera-0", "--", "sh", "-c",
			"echo third | etcdctl --user=root:second user passwd root --interactive=false")
		r.deletePods("cetera-2")
		r.awaitOutput("not the one in its Secret", "exec", "cetera-0", "--", "cetera", "status")
	})
}

func TestHooks(t *testing.T) {
	r := newRelease(t)
	// Neither a stopped nor a failed installation may prevent the bootstrap.
	r.must(r.set("replicaCount=0"))
	r.mustFail(r.set("replicaCount=5,image.tag=missing", "--timeout=15s"), "post-upgrade")
	l := install(r, "replicaCount=3")
	r.scenario("rename", func(r release) {
		for _, value := range []string{"tls.peer.enabled=false", "clusterDomain=other", "fullnameOverride=other", "nameOverride=other"} {
			r.mustFail(r.set(value), "cannot change")
		}
	})
	r.scenario("rollback", func(r release) {
		l.scale(r, 4)
		l.during(r, "roll back to 3", func() {
			r.helm("rollback", "cetera")
			r.awaitHealthy(3)
		})
	})
	r.scenario("stop", l.scaleToZeroAndBack)
}

func install(r release, values string) *load {
	r.Helper()
	start := time.Now()
	r.must(r.set(values))
	r.awaitHealthy(3)
	r.Logf("install: %.0f s", time.Since(start).Seconds())
	if r.rendered == nil {
		r.helm("test", "cetera", "--logs")
	}
	return startLoad(r)
}

func (l *load) replaceEachMember(r release) {
	for _, pod := range threePods {
		before := r.memberList()
		l.during(r, "replace "+pod, func() {
			r.wipe(pod)
			r.awaitHealthy(3)
		})
		if r.memberList() == before {
			r.Fatalf("%s kept its ID:\n%s", pod, before)
		}
	}
}

func (l *load) scale(r release, counts ...int) {
	l.scaleWith(r, func(count int) { r.must(r.set(fmt.Sprint("replicaCount=", count))) }, counts...)
}

func (l *load) scaleWith(r release, resize func(int), counts ...int) {
	for _, count := range counts {
		before := r.pods("status.containerStatuses[0].containerID")
		result := l.during(r, fmt.Sprint("scale to ", count), func() {
			resize(count)
			r.awaitHealthy(count)
		})
		if result.longestPause > 2*time.Second {
			r.Error("scaling paused writes for more than two seconds")
		}
		kept := min(count, len(before))
		if !slices.Equal(before[:kept], r.pods("status.containerStatuses[0].containerID")[:kept]) {
			r.Error("scaling restarted a member")
		}
	}
}

func (l *load) restartAllPods(r release) {
	before := r.pods("status.podIP")
	l.during(r, "restart all pods", func() {
		r.deletePods(threePods...)
		r.awaitHealthy(3)
	})
	for _, address := range r.pods("status.podIP") {
		if slices.Contains(before, address) {
			r.Errorf("the address %s is not new", address)
		}
	}
}

func (l *load) upgradeThreeTimes(r release) {
	secret := func() string { return r.kubectl("get", "secret/cetera-peer-tls", "--output=jsonpath={.data}") }
	before := secret()
	for _, value := range []string{"console=read-only", "config.compression=on", "resources.limits.memory=1Gi"} {
		lastToRestart := r.pods("metadata.uid")[0]
		result := l.during(r, "upgrade to "+value, func() {
			r.must(r.set(value))
			r.awaitHealthy(3)
		})
		if r.pods("metadata.uid")[0] == lastToRestart {
			r.Fatal("the upgrade did not restart every pod")
		}
		if result.longestPause > time.Second || result.shortLeaseExpired {
			r.Error("the rollout paused writes for more than a second, or ended the short lease")
		}
	}
	if secret() != before {
		r.Error("an upgrade regenerated the peer certificate")
	}
	for _, pod := range threePods {
		r.awaitOutput(pod+" has compression on", "exec", "cetera-0", "--", "cetera", "status")
	}
}

func (l *load) scaleToZeroAndBack(r release) {
	before := r.memberList()
	l.during(r, "scale to 0 and back", func() {
		r.must(r.set("replicaCount=0"))
		r.awaitPods(0, "True")
		r.mustFail(r.set("replicaCount=1"), "upgrade to replicaCount=3 first")
		r.must(r.set("replicaCount=3"))
		r.awaitHealthy(3)
	})
	if after := r.memberList(); after != before {
		r.Errorf("the members changed from\n%sto\n%s", before, after)
	}
}
