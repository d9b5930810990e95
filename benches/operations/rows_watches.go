// Watchers that come, go and receive new events.
package main

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

type watchStream struct {
	pb.Watch_WatchClient
	// The events that have arrived and that nobody has awaited yet.
	events int
	ids    []int64
}

func prefixWatch(prefix string) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: endOf(prefix)}
}

// watch opens a stream with these watchers.
func (c *client) watch(ctx context.Context, requests ...*pb.WatchCreateRequest) *watchStream {
	stream := &watchStream{Watch_WatchClient: must(c.Watch(ctx))}
	stream.create(requests...)
	return stream
}

func (s *watchStream) receive() *pb.WatchResponse {
	response := must(s.Recv())
	s.events += len(response.Events)
	return response
}

// exchange sends requests while it waits for as many responses that `answers` accepts.
func (s *watchStream) exchange(count int, request func(at int) *pb.WatchRequest, answers func(*pb.WatchResponse) bool) {
	inParallel(2, 2, func(side int) {
		for at := 0; at < count; at++ {
			if side == 0 {
				check(s.Send(request(at)))
				continue
			}
			for !answers(s.receive()) {
			}
		}
	})
}

func (s *watchStream) create(requests ...*pb.WatchCreateRequest) {
	request := func(at int) *pb.WatchRequest {
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: requests[at]}}
	}
	// The gateway has nothing to receive before its request is sent.
	check(s.Send(request(0)))
	isCreated := func(it *pb.WatchResponse) bool {
		expect("whether the watcher is canceled", it.Canceled, false)
		if it.Created {
			s.ids = append(s.ids, it.WatchId)
		}
		return it.Created
	}
	for !isCreated(s.receive()) {
	}
	s.exchange(len(requests)-1, func(at int) *pb.WatchRequest { return request(at + 1) }, isCreated)
}

func (s *watchStream) cancelAll() {
	s.exchange(len(s.ids), func(at int) *pb.WatchRequest {
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: s.ids[at]}}}
	}, (*pb.WatchResponse).GetCanceled)
	s.ids = nil
}

func (s *watchStream) awaitEvents(count int) {
	for s.events < count {
		expect("whether the watcher is canceled", s.receive().Canceled, false)
	}
	s.events -= count
}

func watchGroups() []group {
	return []group{{rows: slices.Concat(deliveryRows(), watcherRows())}}
}

// notifying is a row of puts that each reach so many watchers on each of so many streams.
func notifying(name string, count, streams, watchers int, options func(*pb.WatchCreateRequest)) row {
	return prepared(name, count, func(c *client) operation {
		c.put(c.key(0), smallValue)
		request := prefixWatch(c.prefix)
		options(request)
		open := times(streams, func(int) *watchStream {
			return c.watch(c.ctx, slices.Repeat([]*pb.WatchCreateRequest{request}, watchers)...)
		})
		return func(int) {
			c.put(c.key(0), smallValue)
			for _, stream := range open {
				stream.awaitEvents(watchers)
			}
		}
	})
}

func deliveryRows() []row {
	none := func(*pb.WatchCreateRequest) {}
	return slices.Concat([]row{
		notifying("Put for one watcher", 300, 1, 1, none).everyWay(),
		notifying("Put for one watcher with previous values", 300, 1, 1, func(it *pb.WatchCreateRequest) { it.PrevKv = true }),
		notifying("Put for 1,000 watchers on one stream", 20, 1, scaled(1000), none).also(overTLS, withToken),
		notifying("Put for 1,000 streams", 15, scaled(1000), 1, none),
		notifying("Put for 100 streams", 30, scaled(100), 1, none).only(overJSON),
		prepared("Put for 1,000 watchers that filter it out", 200, func(c *client) operation {
			request := prefixWatch(c.prefix)
			request.Filters = []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}
			c.watch(c.ctx, slices.Repeat([]*pb.WatchCreateRequest{request}, scaled(1000))...)
			return func(int) { c.put(c.key(0), smallValue) }
		}),
		prepared("Put among watchers of 10,000 other prefixes", 300, func(c *client) operation {
			c.watch(c.ctx, times(scaled(10_000), func(at int) *pb.WatchCreateRequest { return prefixWatch(c.folder(at)) })...)
			return func(number int) { c.put(c.key(number), smallValue) }
		}),
	}, atSizes("Delete %s for a watcher of fragments with previous values", "key", func(name string, count, keys int) row {
		return prepared(name, count, func(c *client) operation {
			request := prefixWatch(c.prefix)
			request.Fragment, request.PrevKv = true, true
			stream := c.watch(c.ctx, request)
			return func(number int) {
				c.deleteAll(c.folder(number), keys, false)
				stream.awaitEvents(keys)
			}
		}).after(withFolders(keys))
	}, size{10, 150}, size{10_000, 1}))
}

func watcherRows() []row {
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	return slices.Concat([]row{
		prepared("Create and cancel a watcher with every option", 500, func(c *client) operation {
			stream := &watchStream{Watch_WatchClient: must(c.Watch(c.ctx))}
			return func(number int) {
				stream.create(&pb.WatchCreateRequest{
					Key: c.key(0), WatchId: int64(number + 1), ProgressNotify: true, PrevKv: true, Fragment: true,
					Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE},
				})
				stream.cancelAll()
			}
		}).also(withToken),
		simple("Open and close a watch stream", 500, func(c *client, number int) {
			ctx, cancel := context.WithCancel(c.ctx)
			defer cancel()
			c.watch(ctx, &pb.WatchCreateRequest{Key: c.key(number)})
		}).also(overJSON),
		simple("Create and cancel watchers of 20,000 prefixes", 1, func(c *client, _ int) {
			c.watch(c.ctx, times(scaled(20_000), func(at int) *pb.WatchCreateRequest { return prefixWatch(c.folder(at)) })...).cancelAll()
		}),
		prepared("Disconnect with 30,000 watchers of one prefix", 1, func(c *client) operation {
			ctx, cancel := context.WithCancel(c.ctx)
			c.watch(ctx, slices.Repeat([]*pb.WatchCreateRequest{prefixWatch(c.prefix)}, scaled(30_000))...)
			c.finally(func() {
				eventually("the end of all watchers", func() bool { return c.cluster.members[0].reports("etcd_debugging_mvcc_watcher_total 0") })
			})
			return func(int) { cancel() }
		}),
		idle("Stay idle with 1,000 watch streams").after(func(c *client) {
			inParallel(32, scaled(1000), func(number int) { c.watch(c.ctx, &pb.WatchCreateRequest{Key: c.key(number)}) })
		}),
	}, atSizes("Request the progress of %s", "watcher", func(name string, count, watchers int) row {
		return prepared(name, count, func(c *client) operation {
			stream := c.watch(c.ctx, times(watchers, func(at int) *pb.WatchCreateRequest { return prefixWatch(c.folder(at)) })...)
			return func(int) {
				check(stream.Send(progress))
				expect("the watcher of a progress response", stream.receive().WatchId, -1)
			}
		})
	}, size{1, 1000}, size{5000, 300}))
}
