// Watchers that read their events, and check that none is missing or repeated.
package main

import (
	"bytes"
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A cursor is the last turn that a watcher has seen.
type cursor struct{ turn, revision int64 }

func currentTurn(ctx context.Context, c client) (cursor, error) {
	response, err := c.Range(ctx, &pb.RangeRequest{Key: turnKey})
	if err != nil {
		return cursor{}, err
	}
	if len(response.Kvs) == 0 {
		fail("%s is missing at revision %d", turnKey, response.Header.Revision)
		return cursor{}, running.Err()
	}
	return cursor{response.Kvs[0].Version, response.Header.Revision}, nil
}

func creation(request *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
}

func watch(ctx context.Context, c client, request *pb.WatchCreateRequest) (pb.Watch_WatchClient, error) {
	stream, err := c.Watch(ctx)
	if err != nil {
		return nil, err
	}
	return stream, stream.Send(creation(request))
}

// follow reads until it has seen a turn. After a compaction of unseen events, it resets the cursor.
func (at *cursor) follow(m *member, stream pb.Watch_WatchClient, turn int64, seesAllKeys bool) error {
	for at.turn < turn {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.Canceled {
			if response.CompactRevision <= at.revision {
				fail("%s canceled a watcher after revision %d: %v", m.name, at.revision, response)
			}
			*at = cursor{}
			return fmt.Errorf("revision %d was compacted", response.CompactRevision)
		}
		at.advance(m, response, seesAllKeys)
	}
	return nil
}

func (at *cursor) advance(m *member, response *pb.WatchResponse, seesAllKeys bool) {
	changes := 0
	for _, event := range response.Events {
		if changes++; !bytes.Equal(event.Kv.Key, turnKey) {
			continue
		}
		if event.Kv.Version != at.turn+1 {
			fail("a watcher of %s got turn %d after turn %d", m.name, event.Kv.Version, at.turn)
		}
		if seesAllKeys && fmt.Sprint(changes) != string(event.Kv.Value) {
			fail("a watcher of %s got %d of the %s events of revision %d", m.name, changes, event.Kv.Value, event.Kv.ModRevision)
		}
		*at, changes = cursor{event.Kv.Version, event.Kv.ModRevision}, 0
	}
}

// lastingWatch keeps one watcher for as long as the member lives, and then resumes where it was.
func lastingWatch(m *member, restarts bool) step {
	var at cursor
	var watcher lasting[pb.Watch_WatchClient]
	open := func(ctx context.Context) (pb.Watch_WatchClient, error) {
		return watch(ctx, m.client, &pb.WatchCreateRequest{Key: turnKey, StartRevision: at.revision + 1})
	}
	catchUp := func(ctx context.Context) error {
		now, err := currentTurn(ctx, m.client)
		if err != nil {
			return err
		}
		if at.turn == 0 {
			at = now
		}
		return watcher.use(ctx, open, func(stream pb.Watch_WatchClient) error { return at.follow(m, stream, now.turn, false) })
	}
	if restarts {
		return func(ctx context.Context) error { return retry(ctx, catchUp) }
	}
	return catchUp
}

// briefWatches creates and cancels watchers of new keys on one stream, which therefore cannot free them by ending.
func briefWatches(m *member) step {
	var watchers lasting[pb.Watch_WatchClient]
	open := func(ctx context.Context) (pb.Watch_WatchClient, error) { return m.Watch(ctx) }
	return func(ctx context.Context) error { return watchers.use(ctx, open, createAndCancel) }
}

// createAndCancel ignores the errors of Send, because Recv reports their cause.
func createAndCancel(stream pb.Watch_WatchClient) error {
	const count = 10
	for range count {
		stream.Send(creation(&pb.WatchCreateRequest{Key: []byte(newName("/absent/"))}))
	}
	for range 2 * count {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.Created {
			request := &pb.WatchCancelRequest{WatchId: response.WatchId}
			stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: request}})
		}
	}
	return nil
}
