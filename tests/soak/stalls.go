// Clients that stop reading, or never say anything.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Without a fixed window, gRPC would buffer megabytes on the client's behalf.
var smallWindow = grpc.WithInitialWindowSize(1 << 16)

func (c *cluster) stall(m *member, length time.Duration) step {
	return func(ctx context.Context) error {
		reader, b := dial(m.address, c.root, smallWindow), c.browse(ctx, m)
		defer reader.Close()
		err := errors.Join(
			errorOf(watch(ctx, reader, &pb.WatchCreateRequest{Key: storeStart, RangeEnd: storeEnd, PrevKv: true})),
			errorOf(reader.Snapshot(ctx, &pb.SnapshotRequest{})),
			unreadRange(ctx, reader),
			b.logIn(),
			b.post("watch", object{"create_request": object{"key": storeStart, "range_end": storeEnd}}, nil),
			c.silentConnections(ctx, m))
		if err == nil {
			pause(length)
		}
		return err
	}
}

func unreadRange(ctx context.Context, c client) error {
	stream, err := c.NewStream(ctx, &grpc.StreamDesc{}, "/etcdserverpb.KV/Range")
	if err != nil {
		return err
	}
	return stream.SendMsg(&pb.RangeRequest{Key: storeStart, RangeEnd: storeEnd, Limit: 150})
}

// silentConnections fall silent before or after the TLS handshake.
func (c *cluster) silentConnections(ctx context.Context, m *member) error {
	for number := range 6 {
		connection, err := (&net.Dialer{}).DialContext(ctx, "tcp", m.address)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { connection.Close() })
		if number%2 == 0 {
			if err := tls.Client(connection, c.guest).HandshakeContext(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// frozenWatch never reads and never leaves. Its events are so few that its queue has room for one from each table.
func (c *cluster) frozenWatch(m *member) step {
	key := []byte("/frozen")
	stream := must(watch(running, dial(m.address, c.root, smallWindow), &pb.WatchCreateRequest{Key: key}))
	must(stream.Recv())
	// The first events use up the window and the member's send buffer.
	fillers := 3
	return func(ctx context.Context) error {
		size := 600
		if fillers--; fillers >= 0 {
			size = 150000
		}
		return errorOf(m.Put(ctx, &pb.PutRequest{Key: key, Value: randomBytes(size)}))
	}
}
