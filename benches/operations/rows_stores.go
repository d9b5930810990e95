// Lists, catch-up and maintenance, on stores of several shapes that no row changes.
package main

import (
	"context"
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const stored = "/stored/"

// The JSON value that removes a quota or limit.
const unlimited = `"18446744073709551615"`

// A store has nothing but the keys with the prefix `stored`.
type store struct {
	title                      string
	keys, valueBytes, versions int
	// The lists that it takes to measure one.
	count int
}

func storeGroups() []group {
	few := store{"100 keys", scaled(100), 256, 1, 200}
	many := store{"30,000 keys", scaled(30_000), 256, 2, 3}
	heavy := store{"20,000 values of 4 kB", scaled(20_000), 4000, 1, 2}
	rewritten := store{"100 keys with 101 versions", scaled(100), 256, 101, 100}
	hot := store{"one key with 10,001 versions", 1, 256, 1 + scaled(10_000), 200}
	return []group{
		few.with(few.lists(), few.options(), few.maintenance(), few.others()),
		many.with(many.lists(), many.options(), many.maintenance(), many.others(), many.resumptions(), []row{many.oldest(true)}),
		heavy.with(heavy.lists(), heavy.maintenance(), heavy.gets()),
		rewritten.with([]row{rewritten.oldest(false), rewritten.hashKV(5), rewritten.snapshot(3)}),
		hot.with([]row{hot.oldest(false), hot.catchUp(2)}),
	}
}

func (s store) with(rows ...[]row) group {
	fill := func(c *client) {
		c.putAll(stored, s.keys, s.valueBytes, 0)
		inParallel(max(1, 200/s.keys), s.versions-1, func(int) { c.putAll(stored, s.keys, s.valueBytes, 0) })
	}
	return group{rows: slices.Concat(rows...), fill: fill}
}

// firstRevision is the one at which every key has its first version.
func (s store) firstRevision() int64 { return int64(1 + (s.keys+maxTxnOps-1)/maxTxnOps) }

func wholeStore(request *pb.RangeRequest) *pb.RangeRequest {
	request.Key, request.RangeEnd = []byte(stored), endOf(stored)
	return request
}

// list has a name with a %s for the store. It expects so many keys.
func (s store) list(name string, request *pb.RangeRequest, keys int) row {
	return simple(fmt.Sprintf(name, s.title), s.count, func(c *client, _ int) {
		response := must(c.Range(c.ctx, wholeStore(request)))
		expect("keys", len(response.Kvs), min(keys, s.keys))
		expect("the count", int(response.Count), s.keys)
	})
}

func (s store) oldest(keysOnly bool) row {
	name := map[bool]string{false: "List %s at the first version", true: "List %s at the first version, without values"}[keysOnly]
	return s.list(name, &pb.RangeRequest{Revision: s.firstRevision(), KeysOnly: keysOnly}, s.keys)
}

func (s store) sorted(noun string, target pb.RangeRequest_SortTarget, order pb.RangeRequest_SortOrder) row {
	return s.list("List the first 10 of %s by "+noun, &pb.RangeRequest{SortTarget: target, SortOrder: order, Limit: 10}, 10)
}

func (s store) lists() []row {
	whole := s.list("List %s", &pb.RangeRequest{}, s.keys)
	if s.valueBytes == len(smallValue) {
		whole = whole.everyWay()
	}
	return []row{
		whole,
		simple("Stream "+s.title, s.count, func(c *client, _ int) {
			stream := must(c.RangeStream(c.ctx, wholeStore(&pb.RangeRequest{})))
			expect("keys", drain(stream, func(it *pb.RangeStreamResponse) int { return len(it.RangeResponse.Kvs) }), s.keys)
		}),
		s.sorted("value", pb.RangeRequest_VALUE, pb.RangeRequest_ASCEND),
		s.catchUp(max(1, s.count/20)),
	}
}

func (s store) options() []row {
	// etcd needs little time to walk only its index.
	quick := s
	quick.count = max(20, 2*s.count)
	const most = math.MaxInt64
	return []row{
		quick.list("List a page of 10 of %s", &pb.RangeRequest{Limit: 10}, 10),
		quick.list("Count %s", &pb.RangeRequest{CountOnly: true}, 0),
		s.list("List %s without values", &pb.RangeRequest{KeysOnly: true}, s.keys).also(overJSON),
		s.list("List %s in descending order", &pb.RangeRequest{SortOrder: pb.RangeRequest_DESCEND}, s.keys),
		s.list("Filter %s by modification, keeping none", &pb.RangeRequest{MinModRevision: most, MaxModRevision: most}, 0),
		s.list("Filter %s by creation, keeping all", &pb.RangeRequest{MinCreateRevision: 1, MaxCreateRevision: most}, s.keys),
		s.sorted("version", pb.RangeRequest_VERSION, pb.RangeRequest_ASCEND),
		s.sorted("creation", pb.RangeRequest_CREATE, pb.RangeRequest_ASCEND),
		s.sorted("modification", pb.RangeRequest_MOD, pb.RangeRequest_DESCEND),
	}
}

func (s store) gets() []row {
	scattered := func(number int) []byte { return keyIn(stored, number*7919%s.keys) }
	return []row{
		simple("Get one of "+s.title, 1000, func(c *client, number int) { c.get(scattered(number)) }),
		simple("Get 128 of "+s.title+" in a transaction", 100, func(c *client, number int) {
			c.commit(&pb.TxnRequest{Success: times(maxTxnOps, func(at int) *pb.RequestOp { return getOp(scattered(number*maxTxnOps + at)) })})
		}),
	}
}

func (s store) hashKV(count int) row {
	return simple("HashKV of "+s.title, count, func(c *client, _ int) { must(c.HashKV(c.ctx, &pb.HashKVRequest{})) })
}

func (s store) snapshot(count int) row {
	return simple("Snapshot of "+s.title, count, func(c *client, _ int) {
		received := drain(must(c.Snapshot(c.ctx, &pb.SnapshotRequest{})), func(it *pb.SnapshotResponse) int { return len(it.Blob) })
		expect("whether it holds the values", received > s.keys*s.valueBytes, true)
	}).hashing()
}

func (s store) maintenance() []row {
	return []row{
		s.hashKV(s.count),
		simple("Hash of "+s.title, s.count, func(c *client, _ int) { must(c.Hash(c.ctx, &pb.HashRequest{})) }),
		s.snapshot(max(1, s.count/2)),
		simple("Defragment "+s.title, max(1, s.count/10), func(c *client, _ int) { must(c.Defragment(c.ctx, &pb.DefragmentRequest{})) }),
	}
}

func (s store) others() []row {
	exist := &pb.Compare{Key: []byte(stored), RangeEnd: endOf(stored), Result: pb.Compare_GREATER, TargetUnion: &pb.Compare_Version{}}
	return []row{
		simple("Compare "+s.title, s.count, func(c *client, _ int) { c.commit(&pb.TxnRequest{Compare: []*pb.Compare{exist}}) }),
		simple("HashKV of "+s.title+" at a revision", s.count, func(c *client, _ int) {
			must(c.HashKV(c.ctx, &pb.HashKVRequest{Revision: s.firstRevision()}))
		}),
		s.snapshot(max(1, s.count/4)).only(overJSON),
		s.catchUp(max(1, s.count/20)).only(overJSON),
		simple("Break down the space of "+s.title, s.count, func(c *client, _ int) {
			c.invoke("/etchedpb.Insight/Usage", `{"grouping": {"prefix": "Lw==", "depth": 3, "separator": "Lw==", "limit": 10}}`)
		}).etchedOnly(),
		simple("List the writes of "+s.title, s.count, func(c *client, number int) {
			c.invoke("/etchedpb.Insight/History", fmt.Sprintf(`{"key": "Lw==", "range_end": "MA==", "first_revision": 1, "last_revision": 1000000000,
				"deletes_only": %t, "limit": 100, "times_ms": [1]}`, number%2 == 0))
		}).etchedOnly(),
		simple("Set and remove a quota on "+s.title, s.count, func(c *client, _ int) {
			for _, limit := range []string{`"1000000000000"`, unlimited} {
				c.invoke("/etchedpb.Tenants/SetQuota", fmt.Sprintf(`{"prefix": "Lw==", "bytes": %s, "keys": %[1]s}`, limit))
			}
		}).etchedOnly(),
	}
}

func (s store) catchUp(count int) row {
	return simple("Catch up a watch on "+s.title, count, func(c *client, _ int) {
		ctx, cancel := context.WithCancel(c.ctx)
		defer cancel()
		request := prefixWatch(stored)
		request.StartRevision = 1
		c.watch(ctx, request).awaitEvents(s.keys * s.versions)
	})
}

func (s store) resumptions() []row {
	watchers := scaled(500)
	resume := func(name string, streams int) row {
		return simple(name, 1, func(c *client, _ int) {
			inParallel(streams, streams, func(stream int) {
				own := watchers / streams
				c.watch(c.ctx, times(own, func(at int) *pb.WatchCreateRequest {
					return &pb.WatchCreateRequest{Key: keyIn(stored, (stream*own+at)*s.keys/watchers), StartRevision: 1}
				})...).awaitEvents(own * s.versions)
			})
		})
	}
	return []row{
		resume("Resume 500 streams, each watching one key, across 60,000 changes", watchers),
		resume("Resume 500 watchers on one stream across 60,000 changes", 1),
	}
}
