// Builds operations as values and executes them later.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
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

	put := clientv3.OpPut("/cron/jobs/job8", "123123")
	written, err := client.Do(ctx, put)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written at revision", written.Put().Header.Revision)

	get := clientv3.OpGet("/cron/jobs/job8")
	found, err := client.Do(ctx, get)
	if err != nil {
		log.Fatal(err)
	}
	for _, kv := range found.Get().Kvs {
		fmt.Println("created at", kv.CreateRevision)
		fmt.Println("modified at", kv.ModRevision)
		fmt.Printf("value %s\n", kv.Value)
	}
}
