// The store of constant size: its only writer, and a model of what it must contain.
package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	hotKeys, keysPerTurn = 800, 32
	// Written once, and scattered among the others in the index and in the first tables.
	coldKeysPerTurn = 4
	turnsPerRewrite = hotKeys / keysPerTurn
)

var (
	storeStart, storeEnd = []byte("/store/"), []byte("/store0")
	// Each transaction ends with a put of this key. Its version counts them, and its value is their number of changes.
	turnKey = []byte("/store/turn")
)

type store struct {
	names [hotKeys]string
	turns int64
	// The transaction whose outcome is not known yet.
	pending *pb.TxnRequest

	// Guards the model: the checksum of each key's value at `revision`.
	sync.Mutex
	sums     map[string]uint32
	revision int64
}

func newName(prefix string) string { return fmt.Sprintf("%s%016x", prefix, rand.Uint64()) }

func randomBytes(size int) []byte {
	value := make([]byte, 0, size+8)
	for len(value) < size {
		value = binary.LittleEndian.AppendUint64(value, rand.Uint64())
	}
	return value[:size]
}

// valueFor alternates between values that a member keeps in memory and those that it keeps on disk.
func valueFor(slot int) []byte {
	if slot%2 == 0 {
		return randomBytes(1 + rand.N(400))
	}
	return randomBytes(512 + rand.N(66000))
}

func fillStore(c *cluster) *store {
	s := &store{sums: map[string]uint32{}}
	ctx, cancel := context.WithTimeout(running, patience)
	defer cancel()
	for s.turns < turnsPerRewrite {
		check(retry(ctx, s.rewrite(c.steady())))
	}
	return s
}

func (s *store) rewrites() int64 { return s.turns/turnsPerRewrite - 1 }

// nextTurn is conditional on the number of turns, so it takes effect once however often it is sent.
func (s *store) nextTurn() *pb.TxnRequest {
	var changes []*pb.RequestOp
	put := func(key string, value []byte) {
		request := &pb.PutRequest{Key: []byte(key), Value: value}
		changes = append(changes, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request}})
	}
	for at := range keysPerTurn {
		name := &s.names[int(s.turns%turnsPerRewrite)*keysPerTurn+at]
		if *name == "" && at < coldKeysPerTurn {
			put(newName(string(storeStart)), valueFor(at))
		}
		if *name != "" && rand.N(50) == 0 {
			request := &pb.DeleteRangeRequest{Key: []byte(*name)}
			changes = append(changes, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: request}})
			*name = ""
		}
		if *name == "" {
			*name = newName(string(storeStart))
		}
		put(*name, valueFor(at))
	}
	put(string(turnKey), fmt.Append(nil, len(changes)+1))
	isNext := &pb.Compare{Key: turnKey, Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: s.turns}}
	return &pb.TxnRequest{Compare: []*pb.Compare{isNext}, Success: changes}
}

func (s *store) rewrite(members []*member) step {
	return func(ctx context.Context) error {
		isRetry := s.pending != nil
		if !isRetry {
			s.pending = s.nextTurn()
		}
		response, err := members[int(s.turns)%len(members)].Txn(ctx, s.pending)
		if err != nil {
			return err
		}
		if !response.Succeeded && !isRetry {
			fail("%s does not have version %d at revision %d", turnKey, s.turns, response.Header.Revision)
		}
		s.commit(response.Header.Revision)
		return nil
	}
}

func (s *store) commit(revision int64) {
	s.Lock()
	defer s.Unlock()
	for _, change := range s.pending.Success {
		if put := change.GetRequestPut(); put != nil {
			s.sums[string(put.Key)] = crc32.ChecksumIEEE(put.Value)
		} else {
			delete(s.sums, string(change.GetRequestDeleteRange().Key))
		}
	}
	s.turns, s.revision, s.pending = s.turns+1, revision, nil
}

func (s *store) verify(m *member) step {
	return func(ctx context.Context) error {
		s.Lock()
		sums, revision := maps.Clone(s.sums), s.revision
		s.Unlock()
		response, err := m.Range(ctx, &pb.RangeRequest{Key: storeStart, RangeEnd: storeEnd, Revision: revision})
		if err != nil {
			return err
		}
		for _, it := range response.Kvs {
			if sum, exists := sums[string(it.Key)]; !exists || sum != crc32.ChecksumIEEE(it.Value) {
				fail("%s has a wrong value for %s at revision %d", m.name, it.Key, revision)
			}
			delete(sums, string(it.Key))
		}
		for key := range sums {
			fail("%s lacks %d keys at revision %d, such as %s", m.name, len(sums), revision, key)
		}
		return nil
	}
}
