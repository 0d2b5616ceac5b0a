// Implements the programs of conformance/libraries/README.md with clientv3.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	ttlSeconds = 10
	pause      = 20 * time.Millisecond
)

var ctx = context.Background()

func main() {
	config := clientv3.Config{Endpoints: strings.Split(os.Args[2], ",")}
	if security := os.Args[3:]; len(security) > 0 {
		files := transport.TLSInfo{TrustedCAFile: security[0], CertFile: security[1], KeyFile: security[1]}
		config.TLS, config.Username, config.Password = must(files.ClientConfig()), security[2], security[3]
	}
	// input is done when standard input ends.
	input, end := context.WithCancel(ctx)
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		end()
	}()
	programs := map[string]func(context.Context, *clientv3.Client){"lease": lease, "watch": watch, "op": op, "lock": lock}
	programs[os.Args[1]](input, must(clientv3.New(config)))
}

func lease(input context.Context, client *clientv3.Client) {
	const key = "/cron/lock/job1"
	id := grant(input, client)
	must(client.Put(ctx, key, "", clientv3.WithLease(id)))
	fmt.Println("attached", id)
	<-input.Done()
	for retry(client, clientv3.OpGet(key)).Get().Count > 0 {
		time.Sleep(10 * pause)
	}
	fmt.Println("expired")
}

func watch(input context.Context, client *clientv3.Client) {
	const key = "/cron/jobs/job7"
	next := must(client.Get(ctx, key)).Header.Revision + 1
	fmt.Println("from", next)
	<-input.Done()
	for response := range client.Watch(ctx, key, clientv3.WithRev(next)) {
		for _, event := range must(response.Events, response.Err()) {
			if event.Type == clientv3.EventTypePut {
				fmt.Println("event put", event.Kv.ModRevision, string(event.Kv.Value))
			} else {
				fmt.Println("event delete", event.Kv.ModRevision)
			}
			if string(event.Kv.Value) == "end" {
				return
			}
		}
	}
	log.Fatal("the watch ended")
}

func op(input context.Context, client *clientv3.Client) {
	for n := 0; input.Err() == nil; n++ {
		key := fmt.Sprint("/cron/jobs/job8/", n)
		if written, err := client.Do(ctx, clientv3.OpPut(key, strconv.Itoa(n))); err != nil {
			fmt.Println("error", err)
		} else {
			kv := retry(client, clientv3.OpGet(key)).Get().Kvs[0]
			fmt.Println("written", key, written.Put().Header.Revision, kv.CreateRevision, kv.ModRevision, string(kv.Value))
		}
		time.Sleep(pause)
	}
}

func lock(input context.Context, client *clientv3.Client) {
	const key = "/cron/lock/job9"
	id := grant(input, client)
	txn := clientv3.OpTxn(
		[]clientv3.Cmp{clientv3.Compare(clientv3.CreateRevision(key), "=", 0)},
		[]clientv3.Op{clientv3.OpPut(key, strconv.Itoa(os.Getpid()), clientv3.WithLease(id))},
		[]clientv3.Op{clientv3.OpGet(key)},
	)
	for response := retry(client, txn).Txn(); !response.Succeeded; response = retry(client, txn).Txn() {
		fmt.Println("taken", string(response.Responses[0].GetResponseRange().Kvs[0].Value))
		time.Sleep(10 * pause)
	}
	fmt.Println("working")
	<-input.Done()
	must(client.Revoke(ctx, id))
}

// grant grants a lease, and renews it until input is done.
func grant(input context.Context, client *clientv3.Client) clientv3.LeaseID {
	id := must(client.Grant(ctx, ttlSeconds)).ID
	renewals := must(client.KeepAlive(input, id))
	go func() {
		for renewal := range renewals {
			fmt.Println("renewed", renewal.ID, renewal.TTL)
		}
	}()
	return id
}

func retry(client *clientv3.Client, op clientv3.Op) clientv3.OpResponse {
	for {
		response, err := client.Do(ctx, op)
		if err == nil {
			return response
		}
		fmt.Println("error", err)
		time.Sleep(10 * pause)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
