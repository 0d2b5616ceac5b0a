// Implements a distributed lock with a transaction and a lease.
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

	lease, err := client.Grant(ctx, 5)
	if err != nil {
		log.Fatal(err)
	}
	keepAliveCtx, stop := context.WithCancel(ctx)
	renewals, err := client.KeepAlive(keepAliveCtx, lease.ID)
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

	key := "/cron/lock/job9"
	response, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, "xxx", clientv3.WithLease(lease.ID))).
		Else(clientv3.OpGet(key)).
		Commit()
	if err != nil {
		log.Fatal(err)
	}
	if response.Succeeded {
		fmt.Println("working")
		time.Sleep(5 * time.Second)
	} else {
		fmt.Printf("taken by %s\n", response.Responses[0].GetResponseRange().Kvs[0].Value)
	}

	stop()
	reporter.Wait()
	if _, err := client.Revoke(ctx, lease.ID); err != nil {
		log.Fatal(err)
	}
}
