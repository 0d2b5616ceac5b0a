package conformance

// These tests cover the watches that Cetera ends and etcd does not (W-7, W-22), so they fail against etcd.

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// watchProxy starts a gRPC proxy in front of a server and returns its address.
func watchProxy(t *testing.T, s *server) string {
	t.Helper()
	address := freeAddress(t)
	proxy := exec.Command(os.Getenv("CETERA"), "grpc-proxy", "start", "--endpoints", s.client, "--listen-addr", address)
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = proxy.Process.Kill()
		_ = proxy.Wait()
	})
	eventually(t, "the proxy listens", func(context.Context) bool {
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	})
	return address
}

// withReader runs a test directly and through a proxy. The user app may read the keys a, b and c, and auth is disabled.
func withReader(t *testing.T, flags []string, test func(t *testing.T, root, app, anonymous *clientv3.Client)) {
	t.Parallel()
	for _, route := range []string{"member", "proxy"} {
		t.Run(route, func(t *testing.T) {
			s, ctx := newServer(t, append([]string{"--bcrypt-cost=4"}, flags...)...), within(t)
			address := s.client
			if route == "proxy" {
				address = watchProxy(t, s)
			}
			as := func(user, address string) *clientv3.Client {
				settings := config(address)
				settings.Username, settings.Password = user, user
				return dial(t, settings)
			}
			root := as("root", s.client)
			for _, name := range []string{"root", "app"} {
				must(root.RoleAdd(ctx, name))(t)
				must(root.UserAdd(ctx, name, name))(t)
				must(root.UserGrantRole(ctx, name, name))(t)
			}
			for _, key := range []string{"a", "b", "c"} {
				must(root.RoleGrantPermission(ctx, "app", key, "", clientv3.PermissionType(clientv3.PermRead)))(t)
			}
			test(t, root, as("app", address), dial(t, config(address)))
		})
	}
}

// attended reads a watch continuously, as a program does. The client drops a final error that waits behind an unread
// response for 250 ms.
func attended(watch clientv3.WatchChan) clientv3.WatchChan {
	responses := make(chan clientv3.WatchResponse, 64)
	go func() {
		defer close(responses)
		for response := range watch {
			responses <- response
		}
	}()
	return responses
}

// nextValue checks that the next event of a watch has this value, and is not followed by another in its response.
func nextValue(t *testing.T, watch clientv3.WatchChan, value string) {
	t.Helper()
	events := collect(t, watch, 1)
	want(t, "value", string(events[0].Kv.Value), value)
	want(t, "events", len(events), 1)
}

// nextResponses checks that the next responses of a watch have exactly one event each, with these values.
func nextResponses(t *testing.T, watch clientv3.WatchChan, values ...string) {
	t.Helper()
	for _, value := range values {
		response := <-watch
		if err := response.Err(); err != nil {
			t.Fatal(err)
		}
		want(t, "events", len(response.Events), 1)
		want(t, "value", string(response.Events[0].Kv.Value), value)
	}
}

// failure returns the error that ends a watch, which must not receive any more events.
func failure(t *testing.T, watch clientv3.WatchChan) error {
	t.Helper()
	for {
		select {
		case response, open := <-watch:
			want(t, "the watch ends with an error", open, true)
			want(t, "events", len(response.Events), 0)
			if err := response.Err(); err != nil {
				return err
			}
		case <-time.After(patience):
			t.Fatal("the watch did not end")
		}
	}
}

func failsWith(t *testing.T, watch clientv3.WatchChan, messages ...string) {
	t.Helper()
	err := failure(t, watch)
	for _, message := range messages {
		if strings.Contains(err.Error(), message) {
			return
		}
	}
	t.Fatalf("the watch ended with %q, want one of %q", err, messages)
}

func TestWatchesContinueWhenAuthIsEnabled(t *testing.T) {
	withReader(t, nil, func(t *testing.T, root, app, anonymous *clientv3.Client) {
		ctx := within(t)
		must(root.Put(ctx, "a", "before the watch"))(t)
		fresh, busy := app.Watch(ctx, "a"), app.Watch(ctx, "b")
		forbidden, nameless := attended(app.Watch(ctx, "secret")), attended(anonymous.Watch(ctx, "a"))
		must(root.Put(ctx, "b", "first"))(t)
		nextValue(t, busy, "first")

		must(root.AuthEnable(ctx))(t)
		for _, key := range []string{"a", "b", "secret"} {
			must(root.Put(ctx, key, "second"))(t)
		}
		nextResponses(t, fresh, "second")
		nextResponses(t, busy, "second")
		failsWith(t, forbidden, "permission denied")
		failsWith(t, nameless, "user name is empty")

		must(root.AuthDisable(ctx))(t)
		must(root.AuthEnable(ctx))(t)
		must(root.Put(ctx, "b", "third"))(t)
		nextResponses(t, busy, "third")
	})
}

func TestAnIdleWatchSurvivesACompactionAndEnablingAuth(t *testing.T) {
	withReader(t, nil, func(t *testing.T, root, app, _ *clientv3.Client) {
		ctx := within(t)
		idle, busy := app.Watch(ctx, "a"), app.Watch(ctx, "b")
		must(root.Put(ctx, "b", "first"))(t)
		revision := must(root.Put(ctx, "b", "second"))(t).Header.Revision
		nextResponses(t, busy, "first", "second")
		must(root.Compact(ctx, revision))(t)
		must(root.Put(ctx, "other", ""))(t)
		must(root.AuthEnable(ctx))(t)
		must(root.Put(ctx, "a", "after"))(t)
		must(root.Put(ctx, "b", "after"))(t)
		nextValue(t, idle, "after")
		nextResponses(t, busy, "after")
	})
}

// The client resumes at its next endpoint, which does not know the watch.
func TestAWatchWithSeveralEndpointsContinuesWhenAuthIsEnabled(t *testing.T) {
	c, ctx := newCluster(t, "--bcrypt-cost=4"), within(t)
	asRoot := func() *clientv3.Client {
		settings := config(c.endpoints()...)
		settings.Username, settings.Password = "root", "root"
		return dial(t, settings)
	}
	root := asRoot()
	must(root.UserAdd(ctx, "root", "root"))(t)
	must(root.UserGrantRole(ctx, "root", "root"))(t)
	before := must(root.Put(ctx, "a", "before the watch"))(t).Header.Revision
	c.alike()
	var watches []clientv3.WatchChan
	for range 6 {
		watches = append(watches, asRoot().Watch(ctx, "a"))
	}
	must(root.AuthEnable(ctx))(t)
	must(root.Put(ctx, "a", "first"))(t)
	must(root.Put(ctx, "a", "second"))(t)
	for _, watch := range watches {
		nextResponses(t, watch, "first", "second")
	}
	replayed := collect(t, asRoot().Watch(ctx, "a", clientv3.WithRev(before)), 3)
	want(t, "first revision of a new watch", replayed[0].Kv.ModRevision, before)
}

func TestALostPermissionEndsOnlyItsWatch(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, bytes.Repeat([]byte("s"), 64), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tokens := range map[string]string{"simple": "simple", "signed": "jwt,sign-method=HS256,priv-key=" + secret} {
		t.Run(name, func(t *testing.T) {
			withReader(t, []string{"--auth-token", tokens}, losePermissions)
		})
	}
}

func losePermissions(t *testing.T, root, app, _ *clientv3.Client) {
	ctx := within(t)
	must(root.AuthEnable(ctx))(t)
	a, b, idle := attended(app.Watch(ctx, "a")), attended(app.Watch(ctx, "b")), attended(app.Watch(ctx, "c"))
	// The idle watch must not resume from its compacted start.
	must(root.Put(ctx, "other", ""))(t)
	must(root.Compact(ctx, must(root.Put(ctx, "other", ""))(t).Header.Revision))(t)
	must(root.RoleRevokePermission(ctx, "app", "a", ""))(t)
	must(root.RoleRevokePermission(ctx, "app", "b", ""))(t)
	// Each change outdates the signed token with which the client is resuming.
	for i := range 50 {
		must(root.RoleAdd(ctx, key(i)))(t)
	}
	for _, key := range []string{"a", "b", "c"} {
		must(root.Put(ctx, key, "after"))(t)
	}
	failsWith(t, a, "permission denied")
	failsWith(t, b, "permission denied")
	nextValue(t, idle, "after")

	must(root.UserChangePassword(ctx, "app", "another"))(t)
	must(root.Put(ctx, "c", "new password"))(t)
	nextValue(t, idle, "new password")

	// A proxy cannot tell that the user was deleted, so its client finds out when it logs in.
	must(root.UserDelete(ctx, "app"))(t)
	must(root.Put(ctx, "c", "deleted"))(t)
	failsWith(t, idle, "permission denied", "authentication failed")
}

// These values have the same CRC-32C, so only the comparison of states detects the damage.
const rightValue, wrongValue = "right-value-xfwbwslb", "wrong-value-kincfyxo"

// damager replaces rightValue with wrongValue once it is armed, and then disarms itself.
type damager struct {
	io.Writer
	armed *atomic.Bool
}

func (d damager) Write(data []byte) (int, error) {
	if bytes.Contains(data, []byte(rightValue)) && d.armed.Swap(false) {
		data = bytes.ReplaceAll(data, []byte(rightValue), []byte(wrongValue))
	}
	return d.Writer.Write(data)
}

// damagePeerTraffic puts a damager in front of the peer port of a server that is not running, and returns its switch.
func damagePeerTraffic(t *testing.T, s *server) *atomic.Bool {
	t.Helper()
	armed := new(atomic.Bool)
	s.peer = freeAddress(t)
	listener := must(net.Listen("tcp", s.peer))(t)
	t.Cleanup(func() { listener.Close() })
	relay := func(sender net.Conn) {
		defer sender.Close()
		member, err := net.Dial("tcp", s.listen)
		if err != nil {
			return
		}
		go func() {
			defer member.Close()
			_, _ = io.Copy(damager{member, armed}, sender)
		}()
		_, _ = io.Copy(sender, member)
	}
	go func() {
		for sender, err := listener.Accept(); err == nil; sender, err = listener.Accept() {
			go relay(sender)
		}
	}()
	return armed
}

func TestTheWatchesOfADivergedMemberEndAsCompacted(t *testing.T) {
	c, switches := threePlaces(t), map[*server]*atomic.Bool{}
	for _, s := range c.servers {
		switches[s] = damagePeerTraffic(t, s)
	}
	c.found()
	leader, ctx := c.leader(), within(t)
	victim, healthy := c.others(leader)[0], leader.dial()
	clients := []*clientv3.Client{victim.dial(), dial(t, config(watchProxy(t, victim)))}
	var damaged, idle []clientv3.WatchChan
	for _, client := range clients {
		damaged, idle = append(damaged, client.Watch(ctx, "a")), append(idle, client.Watch(ctx, "b"))
	}
	unharmed := healthy.Watch(ctx, "a")

	switches[victim].Store(true)
	must(healthy.Put(ctx, "a", rightValue))(t)
	nextValue(t, unharmed, rightValue)
	for i, client := range clients {
		nextValue(t, damaged[i], wrongValue)
		want(t, "compacted", errors.Is(failure(t, damaged[i]), rpctypes.ErrCompacted), true)
		want(t, "compacted", errors.Is(failure(t, idle[i]), rpctypes.ErrCompacted), true)
		var listed *clientv3.GetResponse
		eventually(t, "the member is repaired", func(ctx context.Context) bool {
			var err error
			listed, err = client.Get(ctx, "a")
			return err == nil
		})
		want(t, "reloaded", string(listed.Kvs[0].Value), rightValue)
		damaged[i] = client.Watch(ctx, "a", clientv3.WithRev(listed.Header.Revision+1))
	}
	must(healthy.Put(ctx, "a", "next"))(t)
	for _, watch := range append(damaged, unharmed) {
		nextValue(t, watch, "next")
	}
}
