// The client of one row: its connections, its user, and the stubs of all services on top of them.
package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"slices"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

const password = "secret"

// The lowest cost keeps logins quick in the rows that do not measure them.
var cheapHash = base64.StdEncoding.EncodeToString(must(bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)))

type client struct {
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.AuthClient
	pb.ClusterClient
	pb.MaintenanceClient
	v3lockpb.LockClient
	v3electionpb.ElectionClient

	cluster *cluster
	way     way
	// It ends with the row, and has the token.
	ctx context.Context
	// No other row has keys with this prefix.
	prefix string
	// The operations that will be measured.
	count       int
	web         *http.Client
	connections []grpc.ClientConnInterface
	turn        atomic.Uint32
	isMeasured  atomic.Bool
	cleanups    []func()
}

func newClient(of *cluster, w way, connections int) *client {
	of.rows++
	c := &client{cluster: of, way: w, prefix: fmt.Sprintf("/rows/%d/", of.rows)}
	c.KVClient, c.WatchClient, c.LeaseClient = pb.NewKVClient(c), pb.NewWatchClient(c), pb.NewLeaseClient(c)
	c.AuthClient, c.ClusterClient, c.MaintenanceClient = pb.NewAuthClient(c), pb.NewClusterClient(c), pb.NewMaintenanceClient(c)
	c.LockClient, c.ElectionClient = v3lockpb.NewLockClient(c), v3electionpb.NewElectionClient(c)
	if w.user != "" {
		c.enableAuth()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*patience)
	c.ctx, c.web = ctx, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000, DisableCompression: true}}
	c.finally(c.web.CloseIdleConnections)
	for range connections {
		if w.isJSON {
			c.connections = append(c.connections, gateway{c})
		} else {
			own := c.connect(of.members[0])
			c.finally(func() { own.Close() })
			c.connections = append(c.connections, own.ActiveConnection())
		}
	}
	c.finally(cancel)
	if w.user != "" && !w.isTLS {
		token := must(c.Authenticate(c.ctx, &pb.AuthenticateRequest{Name: w.user, Password: password})).Token
		c.ctx = metadata.AppendToOutgoingContext(c.ctx, "authorization", token)
	}
	// Each connection is established before the measurement.
	for range connections {
		must(c.Range(c.ctx, &pb.RangeRequest{Key: c.key(0), Serializable: true}))
	}
	return c
}

func (c *client) connect(to *member) *clientv3.Client {
	config := clientv3.Config{Endpoints: []string{to.plainURL}, Logger: zap.NewNop()}
	if c.way.isTLS {
		config.Endpoints, config.TLS = []string{to.secureURL}, c.cluster.guest
		if c.way.user != "" {
			config.TLS = c.cluster.root
		}
	}
	return must(clientv3.New(config))
}

// etcd ignores the hash in a request that adds a user.
func addWithCheapPassword(ctx context.Context, auth pb.AuthClient, name string) {
	must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, HashedPassword: cheapHash}))
	must(auth.UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: cheapHash}))
}

// enableAuth lasts until the client is closed. The user `app` may read and write every key that begins with a slash.
func (c *client) enableAuth() {
	root := (&client{cluster: c.cluster, way: certified}).connect(c.cluster.members[0])
	auth, ctx := pb.NewAuthClient(root.ActiveConnection()), context.Background()
	if !c.cluster.hasUsers {
		for _, name := range []string{"root", "app"} {
			addWithCheapPassword(ctx, auth, name)
			must(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
			must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
		}
		must(auth.RoleGrantPermission(ctx, permission("app", "/", authpb.Permission_READWRITE)))
		c.cluster.hasUsers = true
	}
	must(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	c.finally(func() {
		defer root.Close()
		must(auth.AuthDisable(ctx, &pb.AuthDisableRequest{}))
	})
}

// finally adds a check or a cleanup for after the measurement. The last one runs first.
func (c *client) finally(work func()) { c.cleanups = append(c.cleanups, work) }

func (c *client) close() {
	for _, work := range slices.Backward(c.cleanups) {
		work()
	}
}

func (c *client) next(method string) grpc.ClientConnInterface {
	if c.isMeasured.Load() {
		cover(method)
	}
	return c.connections[int(c.turn.Add(1))%len(c.connections)]
}

func (c *client) note(request any) {
	if c.isMeasured.Load() {
		coverFields(request.(proto.Message).ProtoReflect())
	}
}

var anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)

func (c *client) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	c.note(request)
	return c.next(method).Invoke(ctx, method, request, response, append(options, anySize)...)
}

func (c *client) NewStream(ctx context.Context, kind *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.next(method).NewStream(ctx, kind, method, append(options, anySize)...)
	return notedStream{stream, c, method}, err
}

// A notedStream counts for the coverage even if it was opened before the measurement.
type notedStream struct {
	grpc.ClientStream
	client *client
	method string
}

func (s notedStream) SendMsg(request any) error {
	s.client.note(request)
	return s.ClientStream.SendMsg(request)
}

func (s notedStream) RecvMsg(response any) error {
	if s.client.isMeasured.Load() {
		cover(s.method)
	}
	return s.ClientStream.RecvMsg(response)
}
