// Writes keys and quotas in bulk, and sums up the keys of a prefix.
package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

func randomValue(bytes int) string {
	value := make([]byte, bytes)
	rand.Read(value)
	return string(value)
}

func fill() {
	client, batch := connect()[0], min(128, 1+500_000/(*size+1))
	inParallel(4, (*count+batch-1)/batch, func(number int) {
		var puts []clientv3.Op
		for at := number * batch; at < min(*count, (number+1)*batch); at++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s%08d", *prefix, at), randomValue(*size)))
		}
		must(client.Txn(context.Background()).Then(puts...).Commit())
	})
}

// digest prints the number of keys, and a hash of their names and values.
func digest() {
	client, hash, keys := connect()[0], sha256.New(), 0
	for from, end := *prefix, clientv3.GetPrefixRangeEnd(*prefix); ; {
		found := must(client.Get(context.Background(), from, clientv3.WithRange(end), clientv3.WithLimit(1000)))
		for _, it := range found.Kvs {
			fmt.Fprintf(hash, "%q %d %s", it.Key, len(it.Value), it.Value)
			keys, from = keys+1, string(it.Key)+"\x00"
		}
		if !found.More {
			fmt.Printf("%d %x\n", keys, hash.Sum(nil))
			return
		}
	}
}

func numberedPrefix(number int) string { return fmt.Sprintf("/tenants/%05d/", number) }

// setQuotas gives each numbered prefix a quota of bytes and of keys that no put reaches.
func setQuotas() {
	connection := connect()[0].ActiveConnection()
	inParallel(64, *prefixes, func(number int) {
		// The fields of etchedpb.SetQuotaRequest.
		fields := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), numberedPrefix(number))
		for _, field := range []protowire.Number{2, 3} {
			fields = protowire.AppendVarint(protowire.AppendTag(fields, field, protowire.VarintType), 1<<40)
		}
		request := &emptypb.Empty{}
		request.ProtoReflect().SetUnknown(fields)
		check(connection.Invoke(context.Background(), "/etchedpb.Tenants/SetQuota", request, &emptypb.Empty{}))
	})
}

// putInTurn sends each put to all endpoints, one after another.
func putInTurn() {
	clients, value := connect(), randomValue(*size)
	inParallel(200*len(clients), *count, func(number int) {
		name := fmt.Sprint(numberedPrefix(number*7919%*prefixes), number)
		for turn := range clients {
			must(clients[(number+turn)%len(clients)].Put(context.Background(), name, value))
		}
	})
}
