package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix     = "/cron/"
	jobKey     = "/cron/jobs/job7"
	lockKey    = "/cron/lock/job9"
	fencedKey  = "/cron/fenced"
	ttlSeconds = 5
)

// tutorial repeats the tutorial's lease, watch and lock. tools/chaos/src/everything/tutorial.rs does the same in Rust.
type tutorial struct {
	*clientv3.Client
	next int64 // the revision at which the watch resumes
}

func startTutorial(endpoints []string, security *tls.Config) {
	config := clientv3.Config{Endpoints: endpoints, TLS: security, Username: "cron", Password: "cron"}
	config.DialKeepAliveTime, config.DialKeepAliveTimeout = 2*timeout, timeout
	t := &tutorial{Client: must(clientv3.New(config))}
	for _, step := range []func(int) error{t.write, t.watch, t.lease, t.lock} {
		go repeat(step)
	}
}

// limited returns the context for one request.
func limited() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(timeout, cancel)
	return ctx
}

func (t *tutorial) put(key string, turn int, options ...clientv3.OpOption) error {
	value := fmt.Sprintf("go-%d;%s", turn, padding)
	response, err := t.Put(limited(), key, value, options...)
	if err == nil {
		fmt.Println("wrote", response.Header.Revision, key, tag(value))
	}
	return err
}

func (t *tutorial) write(turn int) error {
	if err := t.put(jobKey, turn); err != nil {
		return err
	}
	response, err := t.Delete(limited(), jobKey)
	if err == nil && response.Deleted > 0 {
		fmt.Println("wrote", response.Header.Revision, jobKey)
	}
	return err
}

func (t *tutorial) watch(int) error {
	// The read also replaces a token that a restart has invalidated.
	found, err := t.Get(limited(), jobKey)
	if err != nil {
		return err
	}
	if t.next == 0 {
		t.next = found.Header.Revision + 1
		fmt.Println("watch", t.next, prefix)
	}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
	defer cancel()
	for response := range t.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(t.next)) {
		if response.CompactRevision != 0 {
			t.next = 0
		}
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			fmt.Println("event", event.Kv.ModRevision, string(event.Kv.Key), tag(string(event.Kv.Value)))
			t.next = event.Kv.ModRevision + 1
		}
	}
	return errors.New("the watch ended")
}

// grant grants a lease, and renews it until ctx is done.
func (t *tutorial) grant(ctx context.Context) (clientv3.LeaseID, error) {
	lease, err := t.Grant(limited(), ttlSeconds)
	if err != nil {
		return 0, err
	}
	_, err = t.KeepAlive(ctx, lease.ID)
	return lease.ID, err
}

// lease keeps a key for longer than its TTL, and then lets it expire.
func (t *tutorial) lease(turn int) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	id, err := t.grant(ctx)
	if err != nil {
		return err
	}
	key := fmt.Sprint("/cron/lock/job1/go-", turn)
	if err := t.put(key, turn, clientv3.WithLease(id)); err != nil {
		return err
	}
	for range 4 {
		time.Sleep(4 * pause)
		sent := time.Now()
		if _, err := t.KeepAliveOnce(limited(), id); err != nil {
			return err
		}
		fmt.Println("renewed", sent.UnixMilli()+1000*ttlSeconds, key)
	}
	return nil
}

// lock takes the lock and writes behind its fence. Every third turn lets the lease expire, and keeps writing.
func (t *tutorial) lock(turn int) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	id, err := t.grant(ctx)
	if err != nil {
		return err
	}
	holder := fmt.Sprintf("go-%d;", turn)
	// putIf returns the revision of the put, or 0 if the lock was not created at this revision.
	putIf := func(created int64, key string, options ...clientv3.OpOption) (int64, error) {
		time.Sleep(pause)
		response, err := t.Txn(limited()).
			If(clientv3.Compare(clientv3.CreateRevision(lockKey), "=", created)).
			Then(clientv3.OpPut(key, holder, options...)).
			Commit()
		if err != nil || !response.Succeeded {
			return 0, err
		}
		fmt.Println("wrote", response.Header.Revision, key, holder)
		return response.Header.Revision, nil
	}
	var token int64
	for token == 0 {
		if token, err = putIf(0, lockKey, clientv3.WithLease(id)); err != nil {
			return err
		}
	}
	writes := 3
	if turn%3 == 0 {
		stop()
		writes = 40
	}
	for range writes {
		if revision, err := putIf(token, fencedKey); err != nil {
			return err
		} else if revision == 0 {
			fmt.Println("refused", token, lockKey)
			return nil
		}
	}
	_, err = t.Revoke(limited(), id)
	return err
}
