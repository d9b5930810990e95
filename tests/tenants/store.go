// The requests of tenants that use etcd's API. They go to all members in turn.
package main

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

// storeBystander sends 100 puts and 100 linearizable gets a second.
func storeBystander() {
	clients, value := connect(), randomValue(256)
	standBy(5*time.Millisecond, func(ctx context.Context, number int) error {
		name := fmt.Sprint(*prefix, number/2%100)
		op := []clientv3.Op{clientv3.OpPut(name, value), clientv3.OpGet(name)}[number%2]
		_, err := clients[number%len(clients)].Do(ctx, op)
		return err
	})
}

func storeFlood() {
	clients, value := connect(), randomValue(50_000)
	flood(func(ctx context.Context, number int) (err error) {
		switch client := clients[number%len(clients)]; *kind {
		case "writes":
			_, err = client.Put(ctx, fmt.Sprint(*prefix, "written/", number%1000), value)
		case "lists":
			_, err = client.Get(ctx, *prefix, clientv3.WithPrefix())
		case "watches":
			err = watchHistory(ctx, client, number%floodWorkers)
		case "leases":
			_, err = client.Grant(ctx, 600)
		case "transactions":
			err = writeAcrossPrefixes(ctx, client, number%2 == 0)
		default:
			panic("no such flood: " + *kind)
		}
		return
	})
}

// watchHistory leaves a watcher open that asks for all of the prefix's history. A client creates the watchers of
// one stream one after another, and other metadata gives it another stream.
func watchHistory(ctx context.Context, client *clientv3.Client, stream int) error {
	ctx = metadata.AppendToOutgoingContext(ctx, "stream", fmt.Sprint(stream))
	responses := client.Watch(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithCreatedNotify())
	first := <-responses
	go func() {
		for range responses {
		}
	}()
	return first.Err()
}

// writeAcrossPrefixes compares all of the tenant's keys, and writes to 100 of its prefixes and perhaps to the bystander's.
func writeAcrossPrefixes(ctx context.Context, client *clientv3.Client, trespasses bool) error {
	var puts []clientv3.Op
	for number := range 100 {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(*prefix, number, "/key"), "value"))
	}
	if trespasses {
		puts = append(puts, clientv3.OpPut("/quiet/foreign", "value"))
	}
	_, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Version(*prefix), ">", 0).WithPrefix()).Then(puts...).Commit()
	return err
}
