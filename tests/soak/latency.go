// The time that small requests take.
package main

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

type stopwatch struct {
	sync.Mutex
	milliseconds []float64
}

func (s *stopwatch) time(request func() error) error {
	began := time.Now()
	err := request()
	s.Lock()
	defer s.Unlock()
	s.milliseconds = append(s.milliseconds, 1000*time.Since(began).Seconds())
	return err
}

// take returns the median since its last call, or NaN.
func (s *stopwatch) take() float64 {
	s.Lock()
	defer s.Unlock()
	median := quantile(s.milliseconds, 0.5)
	s.milliseconds = nil
	return median
}

func (m *member) probe(ctx context.Context) error {
	key := []byte("/probe/" + m.name)
	if err := m.writes.time(func() error { return errorOf(m.Put(ctx, &pb.PutRequest{Key: key})) }); err != nil {
		return err
	}
	return m.reads.time(func() error { return errorOf(m.Range(ctx, &pb.RangeRequest{Key: key})) })
}
