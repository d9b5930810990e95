package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	_ "go.etcd.io/etcd/api/v3/etcdserverpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// An object is a message or an error in the JSON of the gateway.
type object = map[string]any

// The ways in which a request travels.
const (
	byGRPC = iota
	byGzip
	byJSON
)

// A request is the first message of a call.
type request struct {
	// The service and the method, with a dot between them.
	method string
	// The path behind /v3/.
	path    string
	message object
	way     int
}

func (r request) String() string {
	return fmt.Sprintf("%s by %s %s", r.method, []string{"gRPC", "gzip", "JSON"}[r.way], text(r.message))
}

func text(value any) string { return string(must(json.Marshal(value))) }

func describe(method string) protoreflect.MethodDescriptor {
	return must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(method))).(protoreflect.MethodDescriptor)
}

// call returns the responses and the error of a request. A stream ends after the time `silence` without a message.
func (s *server) call(r request, token string, silence time.Duration) []object {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	received := make(chan object)
	go func() {
		defer close(received)
		if r.way == byJSON {
			s.callJSON(ctx, r, token, received)
		} else {
			s.callGRPC(ctx, r, token, received)
		}
	}()
	var all []object
	for limit := 20 * silence; ; {
		select {
		case one, isOpen := <-received:
			if !isOpen {
				return all
			}
			all = append(all, one)
			if describe(r.method).IsStreamingServer() {
				limit = silence
			}
		case <-time.After(limit):
			cancel()
			for range received {
			}
			return all
		}
	}
}

func (s *server) callGRPC(ctx context.Context, r request, token string, received chan<- object) {
	method := describe(r.method)
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	var options []grpc.CallOption
	if r.way == byGzip {
		options = append(options, grpc.UseCompressor(gzip.Name))
	}
	input := dynamicpb.NewMessage(method.Input())
	must(0, protojson.Unmarshal([]byte(text(r.message)), input))
	path := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	stream, err := s.connection.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, path, options...)
	if err == nil {
		// Its error is that of the next receive.
		stream.SendMsg(input)
	}
	for err == nil {
		output := dynamicpb.NewMessage(method.Output())
		if err = stream.RecvMsg(output); err == nil {
			received <- asObject(output)
		}
	}
	if refusal, isStatus := status.FromError(err); isStatus {
		received <- object{"code": float64(refusal.Code()), "message": refusal.Message()}
	}
}

func asObject(message proto.Message) (decoded object) {
	must(0, json.Unmarshal(must(protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)), &decoded))
	return decoded
}

func (s *server) callJSON(ctx context.Context, r request, token string, received chan<- object) {
	post := must(http.NewRequestWithContext(ctx, "POST", s.url+"/v3/"+r.path, strings.NewReader(text(r.message))))
	if token != "" {
		post.Header.Set("Authorization", token)
	}
	response, err := http.DefaultClient.Do(post)
	if err != nil {
		received <- object{"message": err.Error()}
		return
	}
	defer response.Body.Close()
	for messages := json.NewDecoder(response.Body); ; {
		var one object
		if messages.Decode(&one) != nil {
			return
		}
		for _, wrapper := range []string{"result", "error"} {
			if inner, isWrapped := one[wrapper].(object); isWrapped {
				one = inner
			}
		}
		if response.StatusCode != http.StatusOK {
			one["http"] = response.StatusCode
		}
		received <- one
	}
}

// contains tells whether the JSON of value has part in it.
func contains(value any, part string) bool {
	return bytes.Contains(must(json.Marshal(value)), []byte(part))
}
