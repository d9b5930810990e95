// Has many requests of etcd's Go client refused, canceled and timed out, and expects that their one connection lasts.
//
//	lasting URL PID
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func expect(holds bool, what ...any) {
	if !holds {
		log.Fatalln(what...)
	}
}

// bursts makes each call of a round at the same time.
func bursts(rounds, calls int, call func()) {
	for range rounds {
		var all sync.WaitGroup
		for range calls {
			all.Go(call)
		}
		all.Wait()
	}
}

func main() {
	var dials atomic.Int32
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	config := clientv3.Config{
		Endpoints: os.Args[1:2], Logger: zap.NewNop(), MaxCallSendMsgSize: 8 << 20,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	}
	if strings.HasPrefix(os.Args[1], "https") {
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	client, err := clientv3.New(config)
	expect(err == nil, err)
	pid, err := strconv.Atoi(os.Args[2])
	expect(err == nil, err)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	events := client.Watch(ctx, "lasting", clientv3.WithCreatedNotify())
	<-events
	lasts := func(what string) {
		_, err := client.Put(ctx, "lasting", what)
		expect(err == nil && len((<-events).Events) == 1 && dials.Load() == 1, "after", what, err, dials.Load(), "dials")
		fmt.Println("the connection outlasts", what)
	}

	large := strings.Repeat("x", 2_200_000)
	bursts(15, 80, func() {
		_, err := client.Put(ctx, "large", large)
		expect(status.Code(err) == codes.ResourceExhausted, "a large put:", err)
	})
	lasts("puts that are too large")

	bursts(10, 500, func() {
		both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
		stream, err := client.ActiveConnection().NewStream(ctx, both, "/etcdserverpb.Watch/Other")
		expect(err == nil, err)
		stream.SendMsg(&pb.WatchRequest{})
		err = stream.RecvMsg(&pb.WatchResponse{})
		expect(status.Code(err) == codes.Unimplemented, "an unknown method:", err)
	})
	lasts("refused streams")

	get := func(patience time.Duration) func() {
		return func() {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			client.Get(ctx, "lasting")
		}
	}
	bursts(20, 500, get(5*time.Millisecond))
	lasts("requests that time out")

	expect(syscall.Kill(pid, syscall.SIGSTOP) == nil, "no member to pause")
	bursts(20, 500, get(200*time.Millisecond))
	expect(syscall.Kill(pid, syscall.SIGCONT) == nil, "no member to resume")
	lasts("requests that time out while the member is paused")
}
