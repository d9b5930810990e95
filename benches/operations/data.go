// Keys, values, and the requests that many rows need.
package main

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	maxTxnOps = 128
	// Longer than any run.
	longTTL = 3600
)

var (
	noise = func() []byte {
		var text strings.Builder
		for text.Len() < 1<<20 {
			text.WriteString(rand.Text())
		}
		return []byte(text.String())
	}()
	smallValue = noise[:256]
)

func keyIn(prefix string, number int) []byte { return fmt.Appendf(nil, "%s%08d", prefix, number) }
func endOf[T string | []byte](prefix T) []byte {
	return []byte(clientv3.GetPrefixRangeEnd(string(prefix)))
}

func (c *client) key(number int) []byte { return keyIn(c.prefix, number) }

// folder returns a prefix below that of the row.
func (c *client) folder(number int) string { return string(c.key(number)) + "/" }

func (c *client) put(key, value []byte) int64 {
	return must(c.Put(c.ctx, &pb.PutRequest{Key: key, Value: value})).Header.Revision
}

func (c *client) get(key []byte) {
	expect("keys", len(must(c.Range(c.ctx, &pb.RangeRequest{Key: key})).Kvs), 1)
}

func (c *client) revision() int64 {
	return must(c.Range(c.ctx, &pb.RangeRequest{Key: c.key(0)})).Header.Revision
}

func (c *client) deleteAll(prefix string, keys int, withValues bool) {
	response := must(c.DeleteRange(c.ctx, &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: endOf(prefix), PrevKv: withValues}))
	expect("deleted keys", int(response.Deleted), keys)
	expect("whether all values are returned", len(response.PrevKvs) == keys, withValues)
}

func (c *client) grant() int64 {
	return must(c.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{TTL: longTTL})).ID
}

func (c *client) commit(txn *pb.TxnRequest) *pb.TxnResponse {
	response := must(c.Txn(c.ctx, txn))
	expect("whether the comparisons hold", response.Succeeded, true)
	expect("responses", len(response.Responses), len(txn.Success))
	return response
}

// putAll writes the keys numbered below `keys`, in as few transactions as possible. Their values differ.
func (c *client) putAll(prefix string, keys, valueBytes int, lease int64) {
	batch := min(maxTxnOps, max(1, len(noise)/valueBytes))
	inParallel(8, (keys+batch-1)/batch, func(number int) {
		first := number * batch
		c.commit(&pb.TxnRequest{Success: times(min(batch, keys-first), func(at int) *pb.RequestOp {
			value := noise[(first+at)*31%(len(noise)-valueBytes):][:valueBytes]
			return putOp(&pb.PutRequest{Key: keyIn(prefix, first+at), Value: value, Lease: lease})
		})})
	})
}

// withKeys is a preparation that gives the row so many keys.
func withKeys(keys, valueBytes int) func(c *client) {
	return func(c *client) { c.putAll(c.prefix, keys, valueBytes, 0) }
}

// withFolders is a preparation that gives each operation a folder with so many keys.
func withFolders(keys int) func(c *client) {
	return func(c *client) {
		inParallel(32, c.count, func(number int) { c.putAll(c.folder(number), keys, len(smallValue), 0) })
	}
}

func putOp(request *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request}}
}

func getOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}
}

func times[T any](count int, make func(number int) T) (all []T) {
	for number := range count {
		all = append(all, make(number))
	}
	return all
}

// drain reads a stream to its end, and adds up the sizes of its messages.
func drain[T any](stream interface{ Recv() (T, error) }, size func(T) int) (total int) {
	for {
		message, err := stream.Recv()
		if err == io.EOF {
			return total
		}
		total += size(must(message, err))
	}
}

// A size is that of the data of a row, with the number of operations that it takes to measure it.
type size struct{ items, count int }

// atSizes makes a row for each size. The name has a %s for the number of items and their noun.
func atSizes(name, noun string, make func(name string, count, items int) row, sizes ...size) (rows []row) {
	for _, it := range sizes {
		rows = append(rows, make(fmt.Sprintf(name, counted(it.items, noun)), it.count, scaled(it.items)))
	}
	return rows
}
