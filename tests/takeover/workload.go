package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	password       = "secret"
	prefix         = "/app/"
	requestTimeout = time.Second
	leaseSeconds   = 10
)

var background = context.Background()

// A workload is the clients of a round, with all that they were told.
type workload struct {
	sync.Mutex
	stop    context.CancelFunc
	running sync.WaitGroup
	clients []*clientv3.Client
	// The revision of each acknowledged write, by value.
	acknowledged map[string]int64
	// The longest time without an acknowledged write, for clients with all endpoints and for the pinned one.
	pause, pinnedPause gap
	watched            [][]string
	leases             []clientv3.LeaseID
	faults             []string
}

type gap struct {
	last    time.Time
	longest time.Duration
}

func (g *gap) end() {
	if !g.last.IsZero() {
		g.longest = max(g.longest, time.Since(g.last))
	}
	g.last = time.Now()
}

// prepare adds users and data, and returns the first revision that will not be compacted.
func prepare(root *clientv3.Client, megabytes int) int64 {
	for _, name := range []string{"root", "app"} {
		must(root.RoleAdd(background, name))
	}
	must(root.RoleGrantPermission(background, "app", prefix, clientv3.GetPrefixRangeEnd(prefix),
		clientv3.PermissionType(clientv3.PermReadWrite)))
	for user, role := range map[string]string{"root": "root", "app": "app", "login": "app"} {
		must(root.UserAdd(background, user, password))
		must(root.UserGrantRole(background, user, role))
	}
	value := string(make([]byte, 4000))
	for batch := range max(megabytes*5, 1) {
		var puts []clientv3.Op
		for i := range 50 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("/data/", batch, "/", i), value))
		}
		must(root.Txn(background).Then(puts...).Commit())
	}
	revision := must(root.Delete(background, "/data/0/0")).Header.Revision
	must(root.AuthEnable(background))
	return revision + 1
}

func startWorkload(c *cluster, first int64) *workload {
	w := &workload{acknowledged: map[string]int64{}, watched: make([][]string, 2)}
	ctx, stop := context.WithCancel(background)
	w.stop = stop
	connect := func(user string, members ...*member) *clientv3.Client {
		w.clients = append(w.clients, c.connect(user, members...))
		return w.clients[len(w.clients)-1]
	}
	for i, user := range []string{"app", "app", "login", "root"} {
		w.repeat(ctx, 5*time.Millisecond, w.writer(connect(user, c.members...), fmt.Sprint(user, i), &w.pause))
	}
	// A writer that waits for a member without a quorum would see the end of the pause late.
	prober := w.writer(connect("app", c.members...), "prober", &w.pause)
	w.repeat(ctx, 30*time.Millisecond, func(context.Context) { w.running.Go(func() { once(prober) }) })
	w.repeat(ctx, 50*time.Millisecond, w.writer(connect("app", c.members[len(c.members)-1]), "pinned", &w.pinnedPause))
	// Its endpoint is the first to forward.
	intruder := connect("app", c.members[0])
	w.repeat(ctx, 20*time.Millisecond, func(ctx context.Context) {
		if _, err := intruder.Put(ctx, "/denied", "x"); err == nil {
			w.fault("a write without permission has succeeded")
		}
	})
	for i := range w.watched {
		go w.watch(connect("app", c.members...), i, first)
		w.repeat(ctx, 500*time.Millisecond, w.leaseHolder(connect("app", c.members...), i))
	}
	return w
}

func (w *workload) fault(format string, arguments ...any) {
	w.Lock()
	defer w.Unlock()
	w.faults = append(w.faults, fmt.Sprintf(format, arguments...))
}

func once(request func(context.Context)) {
	limited, cancel := context.WithTimeout(background, requestTimeout)
	defer cancel()
	request(limited)
}

func (w *workload) repeat(ctx context.Context, pause time.Duration, request func(context.Context)) {
	w.running.Go(func() {
		for ctx.Err() == nil {
			once(request)
			time.Sleep(pause)
		}
	})
}

func (w *workload) writer(client *clientv3.Client, name string, pause *gap) func(context.Context) {
	var counter atomic.Int64
	return func(ctx context.Context) {
		count := counter.Add(1)
		key, value := fmt.Sprint(prefix, name, "/", count%20), fmt.Sprint(name, "-", count)
		response, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "<", 3)).
			Then(clientv3.OpPut(key, value)).Else(clientv3.OpDelete(key), clientv3.OpPut(key+"/next", value)).Commit()
		if err == nil {
			w.Lock()
			defer w.Unlock()
			w.acknowledged[value] = response.Header.Revision
			pause.end()
		}
	}
}

func (w *workload) leaseHolder(client *clientv3.Client, number int) func(context.Context) {
	id := must(client.Grant(background, leaseSeconds)).ID
	must(client.Put(background, fmt.Sprint(prefix, "lease/", number), "held", clientv3.WithLease(id)))
	w.leases = append(w.leases, id)
	return func(ctx context.Context) {
		if _, err := client.KeepAliveOnce(ctx, id); errors.Is(err, rpctypes.ErrLeaseNotFound) {
			w.fault("the renewed lease %x has expired", id)
		}
	}
}

// watch leaves it to the client library to resume.
func (w *workload) watch(client *clientv3.Client, number int, first int64) {
	for response := range client.Watch(background, prefix, clientv3.WithPrefix(), clientv3.WithRev(first)) {
		if err := response.Err(); err != nil {
			w.fault("a watch has ended: %v", err)
		}
		w.Lock()
		for _, event := range response.Events {
			w.watched[number] = append(w.watched[number], describe(event))
		}
		w.Unlock()
	}
}
