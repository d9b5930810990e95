// Turns calls into operations of etcd's model, through the recorder that etcd's own test clients use.
package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

var emptyStore = &clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: 1}}

// A member returns these errors before it proposes anything (sim/check/src/operation.rs).
var refusals = []string{
	"etcdserver: request is too large",
	"etcdserver: too many requests",
	"etcdserver: no leader",
	"etcdserver: rpc not supported for learner",
}

// Errors with these codes follow from the request and the data, so the model must give them too.
var definiteCodes = []codes.Code{codes.InvalidArgument, codes.OutOfRange, codes.NotFound}

func newRecorder() *model.AppendableHistory {
	return model.NewAppendableHistory(identity.NewIDProvider())
}

func (h *history) add(call *call) {
	operation, failure := call.operation(), call.outcome.Failure
	request := operation.Input.(model.EtcdRequest)
	switch {
	case call.outcome.Response != nil:
		h.answered = append(h.answered, operation)
	case failure != nil && slices.Contains(refusals, failure.Text):
		// Without the call, the model rejects a history in which it has an effect.
	case failure != nil && slices.Contains(definiteCodes, failure.Code):
		text := strings.TrimPrefix(failure.Text, "etcdserver: ")
		operation.Output = model.MaybeEtcdResponse{EtcdResponse: model.EtcdResponse{ClientError: text}}
		h.answered = append(h.answered, operation)
	case !request.IsRead():
		h.unknown = append(h.unknown, operation)
	}
}

func (c *call) operation() porcupine.Operation {
	recorder, digits, answer, err := newRecorder(), c.Request[1], "", errors.New("no response")
	if c.outcome.Response != nil {
		answer, err = c.outcome.Response[1], nil
	}
	switch c.Request[0] {
	case "Range":
		r, response := decode(digits, &pb.RangeRequest{}), decode(answer, &pb.RangeResponse{})
		requireOnly(r, &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.Revision, Limit: r.Limit})
		key, end := string(r.Key), string(r.RangeEnd)
		recorder.AppendRange(key, end, r.Revision, r.Limit, false, c.start, c.end, (*clientv3.GetResponse)(response), err)
	case "Put":
		r, response := decode(digits, &pb.PutRequest{}), decode(answer, &pb.PutResponse{})
		requireOnly(r, &pb.PutRequest{Key: r.Key, Value: r.Value})
		recorder.AppendPut(string(r.Key), string(r.Value), c.start, c.end, (*clientv3.PutResponse)(response), err)
	case "DeleteRange":
		r, response := decode(digits, &pb.DeleteRangeRequest{}), decode(answer, &pb.DeleteRangeResponse{})
		requireOnly(r, &pb.DeleteRangeRequest{Key: r.Key})
		recorder.AppendDelete(string(r.Key), c.start, c.end, (*clientv3.DeleteResponse)(response), err)
	case "Txn":
		r, response := decode(digits, &pb.TxnRequest{}), (*clientv3.TxnResponse)(decode(answer, &pb.TxnResponse{}))
		recorder.AppendTxn(conditions(r.Compare), branch(r.Success), branch(r.Failure), c.start, c.end, response, err)
	case "Compact":
		recorder.AppendCompact(decode(digits, &pb.CompactionRequest{}).Revision, c.start, c.end, nil, err)
	default:
		panic("not a plain request: " + c.Request[0])
	}
	return recorder.Operations()[0]
}

// requireOnly stops at options that the recorder would silently drop.
func requireOnly(request, known proto.Message) {
	if !proto.Equal(request, known) {
		panic(fmt.Sprint("not a plain request: ", request))
	}
}

func conditions(compares []*pb.Compare) (converted []clientv3.Cmp) {
	for _, c := range compares {
		requireOnly(c, &pb.Compare{Key: c.Key, Target: pb.Compare_MOD, TargetUnion: c.TargetUnion})
		converted = append(converted, clientv3.Compare(clientv3.ModRevision(string(c.Key)), "=", c.GetModRevision()))
	}
	return converted
}

func branch(steps []*pb.RequestOp) (converted []clientv3.Op) {
	for _, step := range steps {
		if put := step.GetRequestPut(); put != nil {
			requireOnly(put, &pb.PutRequest{Key: put.Key, Value: put.Value})
			converted = append(converted, clientv3.OpPut(string(put.Key), string(put.Value)))
		} else {
			get := &pb.RangeRequest{Key: step.GetRequestRange().GetKey()}
			requireOnly(step, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: get}})
			converted = append(converted, clientv3.OpGet(string(get.Key)))
		}
	}
	return converted
}
