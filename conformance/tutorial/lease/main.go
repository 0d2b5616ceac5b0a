// Attaches a key to a lease and keeps the lease alive.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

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

	lease, err := client.Grant(ctx, 10)
	if err != nil {
		log.Fatal(err)
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		log.Fatal(err)
	}
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for renewal := range renewals {
			fmt.Printf("renewed %x\n", renewal.ID)
		}
		fmt.Println("the lease is gone")
	})

	put, err := client.Put(ctx, "/cron/lock/job1", "", clientv3.WithLease(lease.ID))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written at revision", put.Header.Revision)

	for {
		found, err := client.Get(ctx, "/cron/lock/job1")
		if err != nil {
			log.Fatal(err)
		}
		if found.Count == 0 {
			break
		}
		fmt.Printf("key exists: %s\n", found.Kvs[0].Key)
		time.Sleep(2 * time.Second)
	}
	fmt.Println("the key was deleted")
	reporter.Wait()
}
