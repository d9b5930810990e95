// The clients of one cluster. Each stays with its member.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	warmUp   = 2 * time.Second
	duration = 25 * time.Second
	// From then on one slow member must not set the pace.
	settled = 20 * time.Second
	// Longer than the members' own time limit.
	patience = 16 * time.Second
	// Together they offer 16 MB/s.
	bulkWriters, bulkBytes, bulkInterval = 32, 1_000_000, 2 * time.Second
)

type request struct {
	kind string
	// The index of its member. The last one is slow only if all are.
	member int
	// From the beginning of the condition.
	sent, took time.Duration
	err        error
}

type result struct {
	requests     []request
	lostSessions int
	elections    uint64
}

type load struct {
	result
	sync.Mutex
	running sync.WaitGroup
	began   time.Time
}

func (l *load) send(kind string, member int, client *clientv3.Client, op clientv3.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	sent := time.Now()
	_, err := client.Do(ctx, op)
	l.Lock()
	defer l.Unlock()
	l.requests = append(l.requests, request{kind, member, sent.Sub(l.began), time.Since(sent), err})
}

// repeat calls `step` at most once per interval, until the end of the run.
func (l *load) repeat(delay, interval time.Duration, step func()) {
	l.running.Go(func() {
		time.Sleep(delay)
		for ticks := time.Tick(interval); time.Since(l.began) < duration; <-ticks {
			step()
		}
	})
}

func (t trial) connect(m *member) *clientv3.Client {
	address := m.address
	if t.condition.name == distantClient {
		address = m.proxy
	}
	return must(clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()}))
}

func term(client *clientv3.Client) uint64 {
	return must(client.Status(context.Background(), client.Endpoints()[0])).RaftTerm
}

func (t trial) measure(c *cluster) result {
	l, interval := &load{began: time.Now().Add(warmUp)}, 97*time.Millisecond
	if t.load == "idle" {
		interval = 4400 * time.Millisecond
	}
	var sessions []*concurrency.Session
	for at, m := range c.members {
		client := t.connect(m)
		defer client.Close()
		for range 2 {
			sessions = append(sessions, must(concurrency.NewSession(client, concurrency.WithTTL(10))))
		}
		l.repeat(0, interval, func() {
			l.running.Go(func() { l.send("put", at, client, clientv3.OpPut("key", "value")) })
			l.running.Go(func() { l.send("get", at, client, clientv3.OpGet("key")) })
		})
	}
	writer, value := t.connect(c.members[2]), make([]byte, bulkBytes)
	defer writer.Close()
	rand.Read(value)
	for n := 0; t.load == "bulk" && n < bulkWriters; n++ {
		put := clientv3.OpPut(fmt.Sprint("bulk/", n), string(value))
		l.repeat(warmUp+bulkInterval/bulkWriters*time.Duration(n), bulkInterval, func() { l.send("bulk", 2, writer, put) })
	}
	firstTerm := term(writer)
	time.Sleep(time.Until(l.began))
	for _, m := range map[string][]*member{"leader": c.members[:1], "follower": c.members[1:2], "all": c.members}[t.place] {
		t.condition.inflict(c, m)
	}
	l.running.Wait()
	for _, session := range sessions {
		select {
		case <-session.Done():
			l.lostSessions++
		default:
		}
	}
	l.elections = term(writer) - firstTerm
	return l.result
}

// count returns how many requests of a kind have succeeded, and the errors of the others.
func (r result) count(kind string) (served int, errors []error) {
	for _, it := range r.requests {
		if it.kind == kind && it.err != nil {
			errors = append(errors, it.err)
		} else if it.kind == kind {
			served++
		}
	}
	return
}

// latency is a percentile of the requests at the last member that were sent in a period, in milliseconds.
func (r result) latency(kind string, from, to time.Duration, percent int) int64 {
	var times []int64
	for _, it := range r.requests {
		if it.kind == kind && it.member == 2 && from <= it.sent && it.sent < to {
			times = append(times, it.took.Milliseconds())
		}
	}
	slices.Sort(times)
	return times[(len(times)-1)*percent/100]
}
