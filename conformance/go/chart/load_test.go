//go:build kubelet

package chart

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	requestTimeout = 5 * time.Second
	// A lease of this many seconds must survive every scenario.
	longTTL = 60
	// A lease of this many seconds must survive a rollout.
	shortTTL = 5
)

// A load is etcd's Go client, which writes new keys and renews a lease through the Service.
type load struct {
	client     *clientv3.Client
	lease      clientv3.LeaseID
	stopWrites func()

	mutex sync.Mutex
	// The revision of each acknowledged write.
	written   map[string]int64
	lastWrite time.Time
	impact    impact
}

// An impact is the effect of an operation on the load.
type impact struct {
	longestPause      time.Duration
	pauseEnd          time.Time
	writes, failures  int
	shortLeaseExpired bool
}

func startLoad(r release) *load {
	l := &load{written: map[string]int64{}}
	config := r.credentials
	config.Endpoints, config.DialTimeout, config.Logger = []string{r.host("cetera") + ":2379"}, requestTimeout, zap.NewNop()
	// By default, gRPC waits up to two minutes to reconnect after an outage.
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: requestTimeout}
	reconnect.Backoff.MaxDelay = 2 * time.Second
	config.DialOptions = []grpc.DialOption{grpc.WithConnectParams(reconnect)}
	r.await(func() (err error) {
		l.client, err = clientv3.New(config)
		return err
	})
	r.Cleanup(func() { l.client.Close() })
	l.lease, _ = l.holdLease(r, longTTL)
	l.lastWrite = time.Now()
	l.stopWrites = repeat(r, 50*time.Millisecond, l.write)
	l.awaitWrite(r)
	return l
}

// during runs an operation, checks that the writes and the long lease survived, and logs its impact.
func (l *load) during(r release, name string, operation func()) impact {
	r.Helper()
	short, stopRenewing := l.holdLease(r, shortTTL)
	defer stopRenewing()
	start := time.Now()
	l.takeImpact()
	operation()
	l.awaitWrite(r)
	result := l.takeImpact()
	result.shortLeaseExpired = l.expired(r, short)
	average, err := os.ReadFile("/proc/loadavg")
	r.must(err)
	r.Logf("%s: %.0f s, %d writes, %d failed, longest pause %d ms (until %s), short lease expired: %t, load average %s",
		name, time.Since(start).Seconds(), result.writes, result.failures, result.longestPause.Milliseconds(),
		result.pauseEnd.UTC().Format("15:04:05.000"), result.shortLeaseExpired, strings.Fields(string(average))[0])
	l.verify(r)
	if l.expired(r, l.lease) {
		r.Fatal("the long lease expired")
	}
	return result
}

// verify checks that every acknowledged write is present, and returns the store's revision.
func (l *load) verify(r release) int64 {
	r.Helper()
	l.mutex.Lock()
	missing := maps.Clone(l.written)
	l.mutex.Unlock()
	response := retry(r, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return l.client.Get(ctx, "load/", clientv3.WithPrefix())
	})
	for _, kv := range response.Kvs {
		if key := string(kv.Key); string(kv.Value) == key && kv.ModRevision == missing[key] {
			delete(missing, key)
		}
	}
	if len(missing) > 0 {
		r.Fatalf("%d acknowledged writes are lost", len(missing))
	}
	return response.Header.Revision
}

func (l *load) write(ctx context.Context) {
	key := fmt.Sprint("load/", time.Now().UnixNano())
	response, err := l.client.Put(ctx, key, key)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if err != nil {
		l.impact.failures++
		return
	}
	if pause := time.Since(l.lastWrite); pause > l.impact.longestPause {
		l.impact.longestPause, l.impact.pauseEnd = pause, time.Now()
	}
	l.impact.writes++
	l.written[key], l.lastWrite = response.Header.Revision, time.Now()
}

// awaitWrite waits for another acknowledged write, which ends any current pause.
func (l *load) awaitWrite(r release) {
	start := time.Now()
	r.await(func() error {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		if l.lastWrite.Before(start) {
			return fmt.Errorf("no write since %v", l.lastWrite)
		}
		return nil
	})
}

func (l *load) takeImpact() (taken impact) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	taken, l.impact = l.impact, impact{}
	return taken
}

// holdLease grants a lease, and renews it until `stop` is called. Unlike KeepAlive, it continues after an outage.
func (l *load) holdLease(r release, ttl int64) (id clientv3.LeaseID, stop func()) {
	id = retry(r, func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) { return l.client.Grant(ctx, ttl) }).ID
	return id, repeat(r, time.Second, func(ctx context.Context) { _, _ = l.client.KeepAliveOnce(ctx, id) })
}

func (l *load) expired(r release, id clientv3.LeaseID) bool {
	return retry(r, func(ctx context.Context) (*clientv3.LeaseTimeToLiveResponse, error) {
		return l.client.TimeToLive(ctx, id)
	}).TTL < 0
}

func retry[T any](r release, request func(context.Context) (T, error)) (response T) {
	r.await(func() (err error) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		response, err = request(ctx)
		return err
	})
	return response
}

// repeat sends a request at intervals, until the test ends or `stop` is called.
func repeat(r release, interval time.Duration, request func(context.Context)) (stop func()) {
	running, cancel := context.WithCancel(r.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for ticks := time.Tick(interval); running.Err() == nil; <-ticks {
			ctx, cancel := context.WithTimeout(running, requestTimeout)
			request(ctx)
			cancel()
		}
	})
	return func() { cancel(); group.Wait() }
}
