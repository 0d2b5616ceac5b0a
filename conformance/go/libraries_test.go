//go:build libraries

package conformance

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// deployment is what a scenario gives the programs.
type deployment struct {
	// args follow a program's name on its command line.
	args []string
	// observer is the test's own client, which bypasses TLS, the proxy and the socket.
	observer *clientv3.Client
	// faults happen in turn while the programs run. Without any, no request may fail.
	faults []func()
}

// Runs the programs of one client library. conformance/libraries/run builds them and sets the variables.
func TestLibrary(t *testing.T) {
	scenarios := map[string]func(*testing.T) deployment{
		"failover": deployThreeMembers, "tls": deployWithTLS, "proxy": deployProxy, "unix": deployOnSocket,
	}
	if os.Getenv("LIBRARY") == "jetcd" {
		// jetcd always creates a TCP channel.
		delete(scenarios, "unix")
	}
	selected := os.Getenv("SCENARIO")
	if selected != "" && scenarios[selected] == nil {
		t.Fatalf("this library has no scenario %q", selected)
	}
	for name, deploy := range scenarios {
		if selected == "" || selected == name {
			t.Run(name, func(t *testing.T) { runPrograms(t, deploy(t)) })
		}
	}
}

// deployThreeMembers makes each member the leader and kills it, so that every stream breaks, whichever member it uses.
func deployThreeMembers(t *testing.T) deployment {
	c := newCluster(t)
	d := deployment{args: []string{strings.Join(c.endpoints(), ",")}, observer: c.dial()}
	for _, s := range c.servers {
		d.faults = append(d.faults, func() {
			id := s.id(d.observer)
			for leader := c.leader(); leader != s; leader = c.leader() {
				// An election can interrupt the transfer, so only the result counts.
				_, _ = leader.dial().MoveLeader(within(t), id)
			}
			s.stop(syscall.SIGKILL)
			c.leader(c.others(s)...)
			s.start()
		})
	}
	return d
}

// deployWithTLS requires a client certificate and a password. The certificate's name is not a user.
func deployWithTLS(t *testing.T) deployment {
	address := freeAddress(t)
	pem, ca := filepath.Join(certificates, "usual.pem"), filepath.Join(certificates, "ca.pem")
	s := alsoListening(t, "https://"+address,
		"--cert-file", pem, "--key-file", pem, "--trusted-ca-file", ca, "--client-cert-auth", "--bcrypt-cost=4")
	admin, ctx := s.dial(), within(t)
	for _, name := range []string{"root", "cron"} {
		must(admin.RoleAdd(ctx, name))(t)
		must(admin.UserAdd(ctx, name, name+"-password"))(t)
		must(admin.UserGrantRole(ctx, name, name))(t)
	}
	must(admin.RoleGrantPermission(ctx, "cron", "/cron/", "/cron0", clientv3.PermissionType(clientv3.PermReadWrite)))(t)
	must(admin.AuthEnable(ctx))(t)
	root := s.config()
	root.Username, root.Password = "root", "root-password"
	return deployment{args: []string{address, ca, pem, "cron", "cron-password"}, observer: dial(t, root)}
}

func deployProxy(t *testing.T) deployment {
	s, address := newServer(t), freeAddress(t)
	proxy := exec.Command(os.Getenv("CETERA"), "grpc-proxy", "start", "--endpoints", s.client,
		"--listen-addr", address, "--advertise-client-url", address, "--data-dir", t.TempDir())
	spawnProcess(t, "grpc-proxy", proxy)
	client := dial(t, config(address))
	eventually(t, "the proxy serves", func(ctx context.Context) bool {
		_, err := client.Get(ctx, "a")
		return err == nil
	})
	return deployment{args: []string{address}, observer: s.dial()}
}

func deployOnSocket(t *testing.T) deployment {
	url := "unix://" + filepath.Join(t.TempDir(), "socket")
	return deployment{args: []string{url}, observer: alsoListening(t, url).dial()}
}

// alsoListening starts one member with a second client URL.
func alsoListening(t *testing.T, url string, flags ...string) *server {
	s := place(t, "one")
	s.cluster = s.named()
	s.extra = append(flags, "--listen-client-urls", "http://"+s.client+","+url)
	s.start()
	return s
}
