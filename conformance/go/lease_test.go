package conformance

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// onTime repeats an attempt until it takes at most limit. A busy machine delays some attempts, but a server that is
// late delays all of them.
func onTime(t *testing.T, limit time.Duration, attempt func() time.Duration) {
	t.Helper()
	for start := time.Now(); ; {
		took := attempt()
		if took <= limit {
			return
		}
		if time.Since(start) > patience {
			t.Fatalf("every attempt took more than %v; the last took %v", limit, took)
		}
	}
}

// keepAliveThenExpire renews a lease through keeper for longer than its TTL, and then lets it expire. It observes the
// lease through observer.
func keepAliveThenExpire(t *testing.T, keeper, observer *clientv3.Client) {
	t.Helper()
	// Long enough that a renewal is in time on a busy machine.
	const ttl = 5
	ctx := within(t)
	lease := must(keeper.Grant(ctx, ttl))(t).ID
	keeping, stop := context.WithCancel(ctx)
	defer stop()
	answers := must(keeper.KeepAlive(keeping, lease))(t)
	put := must(keeper.Put(ctx, "k", "v", clientv3.WithLease(lease)))(t)
	// The observer's member may apply the put a moment later.
	watch := observer.Watch(ctx, "k", clientv3.WithRev(put.Header.Revision+1))
	for start := time.Now(); time.Since(start) < (ttl+2)*time.Second; {
		answer, open := <-answers
		if !open {
			t.Fatal("the keep-alive ended")
		}
		want(t, "granted again", answer.TTL, ttl)
	}
	want(t, "alive", must(observer.Get(ctx, "k"))(t).Count, 1)
	stop()
	if left := must(observer.TimeToLive(ctx, lease))(t).TTL; left > ttl {
		t.Fatalf("renewals extended a lease of %d s to %d s", ttl, left)
	}
	want(t, "event", collect(t, watch, 1)[0].Type, clientv3.EventTypeDelete)
}

func TestALeaseEndsOnTimeAndTakesItsKeysAtOnce(t *testing.T) {
	client, ctx := newServer(t).dial(), within(t)
	onTime(t, 5*time.Second, func() time.Duration {
		start := time.Now()
		grant := must(client.Grant(ctx, 3))(t)
		put := must(client.Put(ctx, "b", "1", clientv3.WithLease(grant.ID)))(t)
		must(client.Put(ctx, "a", "1", clientv3.WithLease(grant.ID)))(t)
		watch := client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(put.Header.Revision+2))
		events := collect(t, watch, 2)
		took := time.Since(start)
		if took < 3*time.Second {
			t.Fatalf("a lease of 3 s ended after %v", took)
		}
		want(t, "one revision", events[0].Kv.ModRevision, events[1].Kv.ModRevision)
		want(t, "in key order", string(events[0].Kv.Key)+string(events[1].Kv.Key), "ab")
		left := must(client.TimeToLive(ctx, grant.ID))(t)
		want(t, "time left of an ended lease", left.TTL, -1)
		return took
	})
}

func TestKeepAliveKeepsAliveAndStopsKeepingWhenItStops(t *testing.T) {
	client := newServer(t).dial()
	keepAliveThenExpire(t, client, client)
}

func TestRevokeListAndKeys(t *testing.T) {
	client, ctx := newServer(t).dial(), within(t)
	short := must(client.Grant(ctx, 100))(t)
	long := must(client.Grant(ctx, 1000))(t)
	for _, k := range []string{"x", "y"} {
		must(client.Put(ctx, k, "1", clientv3.WithLease(short.ID)))(t)
	}
	must(client.Put(ctx, "y", "2", clientv3.WithLease(long.ID)))(t)
	left := must(client.TimeToLive(ctx, short.ID, clientv3.WithAttachedKeys()))(t)
	want(t, "keys of the lease", len(left.Keys), 1)
	want(t, "granted", left.GrantedTTL, 100)
	list := must(client.Leases(ctx))(t)
	want(t, "first to expire", list.Leases[0].ID, short.ID)
	must(client.Revoke(ctx, short.ID))(t)
	want(t, "x is gone", must(client.Get(ctx, "x"))(t).Count, 0)
	want(t, "y stays", must(client.Get(ctx, "y"))(t).Count, 1)
	_, err := client.Revoke(ctx, short.ID)
	want(t, "twice", errors.Is(err, rpctypes.ErrLeaseNotFound), true)
	_, err = client.KeepAliveOnce(ctx, short.ID)
	want(t, "keeping a dead lease", errors.Is(err, rpctypes.ErrLeaseNotFound), true)
	raised := must(client.Grant(ctx, 1))(t)
	want(t, "shortest time to live", raised.TTL, 2)
}

func TestAThousandLeasesEndTogether(t *testing.T) {
	client, ctx := newServer(t).dial(), within(t)
	const n = 1000
	watch := client.Watch(ctx, "/l/", clientv3.WithPrefix(), clientv3.WithFilterPut())
	onTime(t, 6*time.Second, func() time.Duration {
		errs := make(chan error, 20)
		for worker := range 20 {
			go func() {
				for i := worker; i < n; i += 20 {
					grant, err := client.Grant(ctx, 3)
					if err == nil {
						_, err = client.Put(ctx, "/l/"+key(i), "1", clientv3.WithLease(grant.ID))
					}
					if err != nil {
						errs <- err
						return
					}
				}
				errs <- nil
			}()
		}
		for range 20 {
			if err := <-errs; err != nil {
				t.Fatal(err)
			}
		}
		start := time.Now()
		collect(t, watch, n)
		return time.Since(start)
	})
}
