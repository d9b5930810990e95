// gRPC connections. etcd's client library would hide errors by retrying, and cannot stop reading a stream.
package main

import (
	"crypto/tls"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
)

type client struct {
	*grpc.ClientConn
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.AuthClient
	pb.ClusterClient
	pb.MaintenanceClient
}

func dial(address string, identity *tls.Config, options ...grpc.DialOption) client {
	retries := backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	c := must(grpc.NewClient("passthrough:///"+address, append(options,
		grpc.WithTransportCredentials(credentials.NewTLS(identity)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: 10 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(256<<20), grpc.WaitForReady(true)))...))
	return client{c, pb.NewKVClient(c), pb.NewWatchClient(c), pb.NewLeaseClient(c), pb.NewAuthClient(c),
		pb.NewClusterClient(c), pb.NewMaintenanceClient(c)}
}

func errorOf[T any](_ T, err error) error { return err }
