//go:build libraries

package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The keys and the lease TTL that the programs use.
const (
	programLeaseKey = "/cron/lock/job1"
	programWatchKey = "/cron/jobs/job7"
	programOpPrefix = "/cron/jobs/job8/"
	programLockKey  = "/cron/lock/job9"
	programTTL      = "10"
)

// runPrograms runs the four programs at the same time, and compares their output with the server's history.
// conformance/libraries/README.md describes what they print.
func runPrograms(t *testing.T, d deployment) {
	start := func(name string) *process {
		return spawnProcess(t, name, exec.Command(os.Getenv("PROGRAM"), append([]string{name}, d.args...)...))
	}
	// The programs start one at a time, and those with leases last, so that startup does not starve their renewals.
	watch := start("watch")
	from := must(strconv.ParseInt(watch.first("from"), 10, 64))(t)
	// The watch starts after this write, so it must read it from the history.
	must(d.observer.Put(within(t), programWatchKey, "early"))(t)
	stopChanges := changeWatchedKey(t, d.observer)
	_ = watch.input.Close()
	watch.first("event")
	op := start("op")
	op.first("written")
	holder := start("lock")
	holder.first("working")
	standby := start("lock")
	standby.first("taken")
	lease := start("lease")
	id := lease.first("attached")

	for _, fault := range d.faults {
		fault()
		progress := []func(){
			watch.expect("event"), op.expect("written"), lease.expect("renewed"),
			holder.expect("renewed"), standby.expect("renewed"), standby.expect("taken"),
		}
		for _, await := range progress {
			await()
		}
	}
	// Renewals are a third of the TTL apart, so the lease, and the older lock, have then outlived their TTL.
	lease.await("five renewals", func() bool { return len(lease.lines("renewed")) >= 5 })
	attached := readKeys(t, d.observer, programLeaseKey)
	want(t, "keys of the renewed lease", len(attached.Kvs), 1)
	want(t, "the key's lease", fmt.Sprint(attached.Kvs[0].Lease), id)
	for _, renewal := range lease.lines("renewed") {
		want(t, "renewal", renewal, id+" "+programTTL)
	}
	_ = lease.input.Close()

	op.finish()
	checkWrites(t, d.observer, op)
	stopChanges()
	must(d.observer.Put(within(t), programWatchKey, "end"))(t)
	watch.finish()
	checkEvents(t, d.observer, watch, from)
	checkLock(t, d.observer, holder, standby)

	lease.finish()
	lease.first("expired")
	want(t, "keys of the expired lease", readKeys(t, d.observer, programLeaseKey).Count, 0)
	expired := must(d.observer.TimeToLive(within(t), clientv3.LeaseID(attached.Kvs[0].Lease)))(t)
	want(t, "TTL of the expired lease", expired.TTL, -1)

	for _, p := range []*process{watch, op, holder, standby, lease} {
		if failures := p.lines("error"); len(d.faults) == 0 && len(failures) > 0 {
			t.Errorf("%s failed without a fault: %s", p.name, failures[0])
		}
	}
}

// changeWatchedKey writes and deletes the watched key until the returned function is called.
func changeWatchedKey(t *testing.T, client *clientv3.Client) (stop func()) {
	stopping, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; stopping.Err() == nil; n++ {
			// Failed writes do not matter, because the expected events come from the server's history.
			_, _ = client.Put(t.Context(), programWatchKey, strconv.Itoa(n))
			_, _ = client.Delete(t.Context(), programWatchKey)
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

// checkWrites verifies that each acknowledged write is stored at its revision, and that no write was applied twice.
func checkWrites(t *testing.T, client *clientv3.Client, op *process) {
	stored := map[string]bool{}
	for _, kv := range readKeys(t, client, programOpPrefix).Kvs {
		want(t, "times that "+string(kv.Key)+" was written", kv.Version, 1)
		want(t, "value", string(kv.Value), path.Base(string(kv.Key)))
		stored[fmt.Sprintf("%s %d %[2]d %[2]d %s", kv.Key, kv.ModRevision, kv.Value)] = true
	}
	for _, written := range op.lines("written") {
		if !stored[written] {
			t.Fatalf("the server does not have this acknowledged write: %s", written)
		}
	}
	t.Logf("%d writes acknowledged, %d stored, %d errors", len(op.lines("written")), len(stored), len(op.lines("error")))
}

// checkEvents verifies that the watch printed exactly the key's history.
func checkEvents(t *testing.T, client *clientv3.Client, watch *process, from int64) {
	printed := watch.lines("event")
	history := client.Watch(within(t), programWatchKey, clientv3.WithRev(from))
	var expected []string
	for len(expected) == 0 || !strings.HasSuffix(expected[len(expected)-1], " end") {
		for _, event := range collect(t, history, 1) {
			text := fmt.Sprintln(strings.ToLower(event.Type.String()), event.Kv.ModRevision, string(event.Kv.Value))
			expected = append(expected, strings.TrimSpace(text))
		}
	}
	for i := range min(len(printed), len(expected)) {
		want(t, fmt.Sprint("event ", i), printed[i], expected[i])
	}
	want(t, "number of events", len(printed), len(expected))
	want(t, "the first event is the early write", strings.HasSuffix(printed[0], " early"), true)
}

// checkLock verifies that the standby acquires the lock only when the holder releases it.
func checkLock(t *testing.T, client *clientv3.Client, holder, standby *process) {
	first, second := strconv.Itoa(holder.cmd.Process.Pid), strconv.Itoa(standby.cmd.Process.Pid)
	owners := func() (names []string) {
		for _, kv := range readKeys(t, client, programLockKey).Kvs {
			want(t, "version of the lock", kv.Version, 1)
			names = append(names, string(kv.Value))
		}
		return names
	}
	want(t, "owner before the release", strings.Join(owners(), ""), first)
	want(t, "acquisitions by the standby before the release", len(standby.lines("working")), 0)
	holder.finish()
	want(t, "the holder still owns the lock", slices.Contains(owners(), first), false)
	standby.first("working")
	want(t, "owner after the release", strings.Join(owners(), ""), second)
	for _, owner := range standby.lines("taken") {
		want(t, "owner that the standby saw", owner, first)
	}
	standby.finish()
	want(t, "owners at the end", len(owners()), 0)
}

func readKeys(t *testing.T, client *clientv3.Client, prefix string) *clientv3.GetResponse {
	t.Helper()
	return must(client.Get(within(t), prefix, clientv3.WithPrefix()))(t)
}
