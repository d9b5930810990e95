// Puts, gets, deletes, transactions and compaction, each row on keys of its own.
package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const putBesideWriters = "Put beside two disk writers"

func putRow(name string, count int) row {
	return simple(name, count, func(c *client, number int) { c.put(c.key(number), smallValue) })
}

func getRow(name string, count int) row {
	return simple(name, count, func(c *client, _ int) { c.get(c.key(0)) }).after(withKeys(1, len(smallValue)))
}

func keyGroups() []group {
	return []group{
		{rows: slices.Concat(getRows(), putRows(), deleteRows(), txnRows())},
		{rows: []row{putRow("Put", 60_000).by(1000)}},
		{rows: []row{putRow("Put", 10_000).by(200).only(overTLS, withToken), putRow("Put", 3000).by(50).only(overJSON)}},
		{rows: slices.Concat(valueRows(100_000, 60), valueRows(1_000_000, 15))},
		{rows: []row{putRow(putBesideWriters, 400)}, beside: diskWriters},
		{rows: []row{
			simple("Put and compact", 100, func(c *client, _ int) {
				must(c.Compact(c.ctx, &pb.CompactionRequest{Revision: c.put(c.key(0), smallValue)}))
			}),
			prepared("Compact 30,000 versions physically", 1, func(c *client) operation {
				c.putAll(c.prefix, scaled(30_000), len(smallValue), 0)
				c.putAll(c.prefix, scaled(30_000), len(smallValue), 0)
				request := &pb.CompactionRequest{Revision: c.revision(), Physical: true}
				return func(int) { must(c.Compact(c.ctx, request)) }
			}),
		}},
	}
}

func getRows() []row {
	return []row{
		getRow("Get", 600).also(overJSON, overTLS, withToken, certified, jsonAndAuth),
		getRow("Get", 20_000).by(1000),
		getRow("Get", 5000).by(100).only(overJSON, overTLS, withToken),
		simple("Get serializably", 800, func(c *client, _ int) {
			expect("keys", len(must(c.Range(c.ctx, &pb.RangeRequest{Key: c.key(0), Serializable: true})).Kvs), 1)
		}).after(withKeys(1, len(smallValue))),
		simple("Get a missing key", 600, func(c *client, _ int) {
			expect("keys", len(must(c.Range(c.ctx, &pb.RangeRequest{Key: c.key(0)})).Kvs), 0)
		}),
	}
}

func putRows() []row {
	rewrite := func(name string, change func(request *pb.PutRequest, lease int64)) row {
		return prepared(name, 300, func(c *client) operation {
			request := &pb.PutRequest{Key: c.key(0), Value: smallValue, Lease: c.grant()}
			must(c.Put(c.ctx, request))
			lease := request.Lease
			request.Lease = 0
			change(request, lease)
			return func(int) {
				expect("whether there is a previous value", must(c.Put(c.ctx, request)).PrevKv != nil, request.PrevKv)
			}
		})
	}
	return []row{
		putRow("Put", 300).everyWay(),
		rewrite("Put, returning the previous value", func(it *pb.PutRequest, _ int64) { it.PrevKv = true }),
		rewrite("Put with a lease", func(it *pb.PutRequest, lease int64) { it.Lease = lease }),
		rewrite("Put, keeping the value", func(it *pb.PutRequest, _ int64) { it.Value, it.IgnoreValue = nil, true }),
		rewrite("Put, keeping the lease", func(it *pb.PutRequest, _ int64) { it.IgnoreLease = true }),
	}
}

func valueRows(valueBytes, count int) []row {
	value := " a value of " + counted(valueBytes, "byte")
	return []row{
		simple("Put"+value, count, func(c *client, number int) { c.put(c.key(number), noise[number:][:valueBytes]) }).also(overJSON, overTLS),
		simple("Get"+value, 2*count, func(c *client, _ int) { c.get(c.key(0)) }).after(withKeys(1, valueBytes)).also(overJSON, overTLS),
	}
}

func deleteRows() []row {
	ranges := func(name string, withValues bool) []row {
		return atSizes(name, "key", func(name string, count, keys int) row {
			return simple(name, count, func(c *client, number int) { c.deleteAll(c.folder(number), keys, withValues) }).after(withFolders(keys))
		}, size{10, 200}, size{10_000, 1})
	}
	one := simple("Delete a key", 300, func(c *client, number int) {
		expect("deleted keys", must(c.DeleteRange(c.ctx, &pb.DeleteRangeRequest{Key: c.key(number)})).Deleted, 1)
	}).after(func(c *client) { c.putAll(c.prefix, c.count, len(smallValue), 0) })
	return slices.Concat([]row{one.everyWay()}, ranges("Delete %s", false), ranges("Delete %s, returning their values", true))
}

func txnRows() []row {
	// The row has as many keys as a transaction may have operations.
	txn := func(name string, count int, request func(c *client) *pb.TxnRequest) row {
		return prepared(name, count, func(c *client) operation {
			same := request(c)
			return func(int) { c.commit(same) }
		}).after(withKeys(maxTxnOps, len(smallValue)))
	}
	puts := func(c *client, count int) []*pb.RequestOp {
		return times(count, func(at int) *pb.RequestOp { return putOp(&pb.PutRequest{Key: c.key(at), Value: smallValue}) })
	}
	return []row{
		prepared("Compare and swap", 300, func(c *client) operation {
			revision := c.put(c.key(0), smallValue)
			return func(int) {
				same := &pb.Compare{Key: c.key(0), Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision}}
				request := &pb.TxnRequest{Compare: []*pb.Compare{same}, Success: puts(c, 1), Failure: []*pb.RequestOp{getOp(c.key(0))}}
				revision = c.commit(request).Header.Revision
			}
		}).everyWay(),
		txn("Make every kind of comparison", 500, func(c *client) *pb.TxnRequest {
			return &pb.TxnRequest{Compare: []*pb.Compare{
				{Key: c.key(0), Target: pb.Compare_VERSION, Result: pb.Compare_LESS, TargetUnion: &pb.Compare_Version{Version: 2}},
				{Key: c.key(1), Target: pb.Compare_CREATE, Result: pb.Compare_GREATER, TargetUnion: &pb.Compare_CreateRevision{}},
				{Key: c.key(2), Target: pb.Compare_VALUE, Result: pb.Compare_NOT_EQUAL, TargetUnion: &pb.Compare_Value{Value: []byte("-")}},
				{Key: c.key(3), Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{}},
			}}
		}),
		txn("Put 128 keys in a transaction", 40, func(c *client) *pb.TxnRequest {
			return &pb.TxnRequest{Success: puts(c, maxTxnOps)}
		}).everyWay(),
		txn("Get 128 keys in a transaction", 60, func(c *client) *pb.TxnRequest {
			return &pb.TxnRequest{Success: times(maxTxnOps, func(at int) *pb.RequestOp { return getOp(c.key(at)) })}
		}).everyWay(),
		txn("Put, delete and get in 10 nested transactions", 200, func(c *client) *pb.TxnRequest {
			remove := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: c.key(1)}}
			request := &pb.TxnRequest{Success: append(puts(c, 1), &pb.RequestOp{Request: remove})}
			for range 9 {
				request = &pb.TxnRequest{Success: []*pb.RequestOp{getOp(c.key(2)), {Request: &pb.RequestOp_RequestTxn{RequestTxn: request}}}}
			}
			return request
		}),
	}
}

// diskWriters each write and sync 64 MiB again and again, like the neighbours in benches/speed.
func diskWriters(folder string) func() {
	var isOver atomic.Bool
	var writers sync.WaitGroup
	for _, name := range []string{"zeros-1", "zeros-2"} {
		writers.Go(func() {
			for block := bytes.Repeat([]byte{0}, 1<<20); !isOver.Load(); {
				file := must(os.Create(filepath.Join(folder, name)))
				for range 64 {
					must(file.Write(block))
				}
				check(file.Sync())
				check(file.Close())
			}
		})
	}
	return func() { isOver.Store(true); writers.Wait() }
}
