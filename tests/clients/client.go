// Uses each service through etcd's Go client, and panics at a wrong result. See the script `run`.
package main

import (
	"context"
	"crypto/tls"
	"io"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	config := clientv3.Config{Endpoints: os.Args[1:], DialTimeout: 10 * time.Second}
	if strings.HasPrefix(os.Args[1], "https") {
		// Some releases put the port into the server name.
		config.TLS = &tls.Config{InsecureSkipVerify: true, ServerName: "localhost:2379"}
	}
	client := must(clientv3.New(config))
	keys(ctx, client)
	coordination(ctx, client)
	maintenance(ctx, client)
	users(ctx, client, config)
	config.DialOptions = []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name))}
	keys(ctx, must(clientv3.New(config)))
}

func keys(ctx context.Context, client *clientv3.Client) {
	large := strings.Repeat("v", 500_000)
	first := must(client.Put(ctx, "k/1", large)).Header.Revision
	isFirst := clientv3.Compare(clientv3.ModRevision("k/1"), "=", first)
	check("txn", must(client.Txn(ctx).If(isFirst).Then(clientv3.OpPut("k/2", "b")).Commit()).Succeeded)
	page := must(client.Get(ctx, "k/", clientv3.WithPrefix(), clientv3.WithLimit(1)))
	check("range", page.Count == 2 && page.More && string(page.Kvs[0].Value) == large)
	events := (<-client.Watch(ctx, "k/1", clientv3.WithRev(first))).Events
	check("watch", len(events) == 1 && string(events[0].Kv.Value) == large)
	check("delete", must(client.Delete(ctx, "k/", clientv3.WithPrefix())).Deleted == 2)
	must(client.Compact(ctx, first+2))
	check("compacted watch", (<-client.Watch(ctx, "k/1", clientv3.WithRev(first))).CompactRevision == first+2)
}

func coordination(ctx context.Context, client *clientv3.Client) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(30)))
	check("keep-alive", must(client.KeepAliveOnce(ctx, session.Lease())).TTL == 30)
	check("lock", concurrency.NewMutex(session, "lock").Lock(ctx) == nil)
	election := concurrency.NewElection(session, "election")
	check("campaign", election.Campaign(ctx, "me") == nil)
	check("leader", string(must(election.Leader(ctx)).Kvs[0].Value) == "me")
	check("revoke", session.Close() == nil && must(client.Get(ctx, "lock", clientv3.WithPrefix())).Count == 0)
}

func maintenance(ctx context.Context, client *clientv3.Client) {
	member := must(client.MemberList(ctx)).Members[0]
	check("status", must(client.Status(ctx, os.Args[1])).Leader == member.ID)
	must(client.Defragment(ctx, os.Args[1]))
	check("snapshot", len(must(io.ReadAll(must(client.Snapshot(ctx)))))%512 == 32)
}

func users(ctx context.Context, client *clientv3.Client, config clientv3.Config) {
	must(client.UserAdd(ctx, "root", "secret"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.AuthEnable(ctx))
	config.Username, config.Password = "root", "secret"
	root := must(clientv3.New(config))
	must(root.Put(ctx, "guarded", "v"))
	must(root.AuthDisable(ctx))
	must(client.UserDelete(ctx, "root"))
}

func check(what string, holds bool) {
	if !holds {
		panic("wrong result: " + what)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
