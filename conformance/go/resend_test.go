package conformance

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// slowClock is the context of a client whose clock runs slower than the server's. It always has 50 ms left.
type slowClock struct{ context.Context }

func (slowClock) Deadline() (time.Time, bool) { return time.Now().Add(50 * time.Millisecond), true }

// startProxy starts a gRPC proxy in front of one member, and returns a client of it.
func startProxy(s *server) *clientv3.Client {
	s.t.Helper()
	address := freeAddress(s.t)
	cmd := exec.Command(os.Getenv("CETERA"), "grpc-proxy", "start",
		"--endpoints="+s.client, "--listen-addr="+address, "--data-dir="+s.t.TempDir())
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	client := dial(s.t, config(address))
	must(client.Get(within(s.t), "k"))(s.t)
	return client
}

func signalAll(t *testing.T, servers []*server, signal syscall.Signal) {
	t.Helper()
	for _, s := range servers {
		if err := s.cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
	}
}

// etcd can fail this test: it resets the stream at the deadline, after which clientv3 resends the write.
func TestAWriteThatTimesOutAtTheServerIsNotResent(t *testing.T) {
	c := newCluster(t, "--election-timeout=3000")
	leader := c.leader()
	direct := leader.dial()
	for name, client := range map[string]*clientv3.Client{"direct": direct, "proxied": startProxy(leader)} {
		must(client.Put(within(t), "connected", "v"))(t)
		signalAll(t, c.others(leader), syscall.SIGSTOP)
		// A follower can take a moment to stop.
		var key string
		var err error
		for attempt := 0; err == nil; attempt++ {
			key = name + strings.Repeat("+", attempt)
			_, err = client.Put(slowClock{within(t)}, key, "v")
		}
		signalAll(t, c.others(leader), syscall.SIGCONT)
		want(t, name+" error", err.Error(), "etcdserver: request timed out")
		eventually(t, "a later write succeeds", func(ctx context.Context) bool {
			_, err := direct.Put(ctx, "later", "v")
			return err == nil
		})
		for _, kv := range must(direct.Get(within(t), key))(t).Kvs {
			want(t, name+" version", kv.Version, 1)
		}
	}
}

func TestAWriteThatIsCanceledWithoutALeaderIsDropped(t *testing.T) {
	c := newCluster(t)
	survivor := c.others(c.leader())[0]
	client := survivor.dial()
	for _, s := range c.others(survivor) {
		s.stop(syscall.SIGKILL)
	}
	eventually(t, "the survivor has no leader", func(ctx context.Context) bool {
		response, err := client.Status(ctx, survivor.client)
		return err == nil && response.Leader == 0
	})
	// Without a deadline, only the cancellation tells the member.
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(200*time.Millisecond, cancel).Stop()
	if _, err := client.Put(ctx, "canceled", "v"); err == nil {
		t.Fatal("a write succeeded without a quorum")
	}
	// The member has seen the cancellation once it responds to a later call on the same connection.
	must(client.Get(within(t), "canceled", clientv3.WithSerializable()))(t)
	c.others(survivor)[0].start()
	eventually(t, "a later write succeeds", func(ctx context.Context) bool {
		_, err := client.Put(ctx, "later", "v")
		return err == nil
	})
	want(t, "canceled keys", must(client.Get(within(t), "canceled"))(t).Count, 0)
}

// etcd can fail this test: a removed member keeps accepting requests for a second.
func TestARemovedMemberRejectsNoNewCall(t *testing.T) {
	c := newCluster(t, "--strict-reconfig-check=false")
	leader := c.leader()
	removed := c.others(leader)[0]
	admin, client := leader.dial(), c.dial()
	id := removed.id(admin)
	done := make(chan error, 1)
	go func() {
		_, err := admin.MemberRemove(within(t), id)
		done <- err
	}()
	for running := true; running; {
		select {
		case <-removed.finished:
			running = false
		default:
		}
		// An empty transaction never waits for other members, and clientv3 treats it as a write.
		must(client.Txn(within(t)).Commit())(t)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
