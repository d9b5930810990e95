// Reads the format of sim/workloads/src/history_file/.
package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

// Times come from line numbers: the simulator has one thread, so these also order what happens in the same nanosecond.
// etcd's validation moves some times by a nanosecond for each request, which must not reorder lines.
const timePerLine = time.Second

type history struct {
	answered []porcupine.Operation
	// Writes that may take effect at any time after their call, or never.
	unknown []porcupine.Operation
	watches []*watch
	// The keys of all requests.
	keys []string
	// A time after all lines.
	end time.Duration
}

// A message is the name of a kind and protobuf bytes in hexadecimal.
type message [2]string

type outcome struct {
	Response *message
	Failure  *struct {
		Code codes.Code
		Text string
	}
}

func (o *outcome) UnmarshalJSON(text []byte) error {
	if string(text) == `"unknown"` {
		return nil
	}
	type fields outcome
	return json.Unmarshal(text, (*fields)(o))
}

type call struct {
	Op         int64
	Request    message
	outcome    outcome
	start, end time.Duration
}

type entry struct {
	Call   *call
	Return *struct {
		Op      int64
		Outcome outcome
	}
	WatchOpened *struct {
		Stream  int64
		Creates []string
	} `json:"watch_opened"`
	WatchResponse *struct {
		Stream   int64
		Response string
	} `json:"watch_response"`
}

func decode[M proto.Message](digits string, into M) M {
	check(proto.Unmarshal(must(hex.DecodeString(digits)), into))
	return into
}

func readHistory(path string) *history {
	var calls []*call
	h, open, streams := &history{end: timePerLine}, map[int64]*call{}, map[int64]*stream{}
	for line := range bytes.Lines(must(os.ReadFile(path))) {
		var e entry
		check(json.Unmarshal(line, &[]any{new(uint64), &e}))
		switch {
		case e.Call != nil:
			e.Call.start, open[e.Call.Op] = h.end, e.Call
			calls = append(calls, e.Call)
		case e.Return != nil:
			open[e.Return.Op].outcome, open[e.Return.Op].end = e.Return.Outcome, h.end
			delete(open, e.Return.Op)
		case e.WatchOpened != nil:
			streams[e.WatchOpened.Stream] = newStream(e.WatchOpened.Stream, e.WatchOpened.Creates)
		case e.WatchResponse != nil:
			response := decode(e.WatchResponse.Response, &pb.WatchResponse{})
			if created := streams[e.WatchResponse.Stream].receive(response); created != nil {
				h.watches = append(h.watches, created)
			}
		default:
			panic("unexpected entry: " + string(line))
		}
		h.end += timePerLine
	}
	for _, call := range open {
		call.end = h.end
	}
	for _, call := range calls {
		h.add(call)
	}
	operations := slices.Concat(h.answered, h.unknown)
	h.keys = model.ModelKeys(operations)
	written := writtenKeys(operations)
	for _, watch := range h.watches {
		watch.express(written)
	}
	return h
}

func writtenKeys(operations []porcupine.Operation) (keys []string) {
	for _, operation := range operations {
		if txn := operation.Input.(model.EtcdRequest).Txn; txn != nil {
			for _, step := range txn.AllOperations() {
				if step.Type == model.PutOperation {
					keys = append(keys, step.Put.Key)
				}
			}
		}
	}
	return keys
}
