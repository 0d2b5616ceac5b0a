// Reads a key, then watches it from the next revision.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const key = "/cron/jobs/job7"

func main() {
	endpoint := "127.0.0.1:2379"
	if len(os.Args) > 1 {
		endpoint = os.Args[1]
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: 5 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()

	go func() {
		for {
			if _, err := client.Put(ctx, key, "i am job7"); err != nil {
				log.Fatal(err)
			}
			if _, err := client.Delete(ctx, key); err != nil {
				log.Fatal(err)
			}
			time.Sleep(time.Second)
		}
	}()

	found, err := client.Get(ctx, key)
	if err != nil {
		log.Fatal(err)
	}
	for _, kv := range found.Kvs {
		fmt.Printf("now: %s\n", kv.Value)
	}
	start := found.Header.Revision + 1
	fmt.Println("watching from revision", start)

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for response := range client.Watch(ctx, key, clientv3.WithRev(start)) {
		if err := response.Err(); err != nil {
			log.Fatal(err)
		}
		for _, event := range response.Events {
			switch event.Type {
			case clientv3.EventTypePut:
				fmt.Printf("put %s, created %d, modified %d\n", event.Kv.Value, event.Kv.CreateRevision, event.Kv.ModRevision)
			case clientv3.EventTypeDelete:
				fmt.Println("deleted at", event.Kv.ModRevision)
			}
		}
	}
}
