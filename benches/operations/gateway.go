// Carries the calls of gRPC stubs through the JSON gateway, so that a row is written once for both.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

var routes = map[string]string{
	"Range": "kv/range", "Put": "kv/put", "DeleteRange": "kv/deleterange", "Txn": "kv/txn", "Watch": "watch",
	"LeaseGrant": "lease/grant", "LeaseRevoke": "lease/revoke", "LeaseKeepAlive": "lease/keepalive",
	"LeaseTimeToLive": "lease/timetolive", "LeaseLeases": "lease/leases", "Lock": "lock/lock", "Unlock": "lock/unlock",
	"MemberList": "cluster/member/list", "Status": "maintenance/status", "Snapshot": "maintenance/snapshot",
	"Authenticate": "auth/authenticate",
}

type gateway struct{ *client }

// send returns the body of a successful response.
func (c *client) send(request *http.Request) io.ReadCloser {
	response := must(c.web.Do(request))
	if response.StatusCode >= 300 {
		panic(fmt.Errorf("%s %s: %s: %.200s", request.Method, request.URL.Path, response.Status, readAll(response.Body)))
	}
	return response.Body
}

func readAll(body io.ReadCloser) []byte {
	defer body.Close()
	return must(io.ReadAll(body))
}

func (c *client) request(ctx context.Context, method, target string, body io.Reader) *http.Request {
	return must(http.NewRequestWithContext(ctx, method, c.cluster.members[0].plainURL+target, body))
}

func (g gateway) post(ctx context.Context, method string, message any) io.ReadCloser {
	body := must(protojson.MarshalOptions{UseProtoNames: true}.Marshal(message.(proto.Message)))
	request := g.request(ctx, "POST", "/v3/"+routes[path.Base(method)], bytes.NewReader(body))
	if sent, _ := metadata.FromOutgoingContext(ctx); len(sent["authorization"]) > 0 {
		request.Header.Set("Authorization", strings.Join(sent["authorization"], ""))
	}
	return g.send(request)
}

func (g gateway) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	return protojson.Unmarshal(readAll(g.post(ctx, method, request)), response.(proto.Message))
}

func (g gateway) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &jsonStream{gateway: g, ctx: ctx, method: method}, nil
}

// A jsonStream sends each message in an HTTP request of its own, and receives the responses to the last one.
type jsonStream struct {
	// The methods that no row calls.
	grpc.ClientStream
	gateway gateway
	ctx     context.Context
	method  string
	body    io.ReadCloser
	lines   *json.Decoder
}

func (s *jsonStream) SendMsg(request any) error {
	if s.body != nil {
		readAll(s.body)
	}
	s.body = s.gateway.post(s.ctx, s.method, request)
	s.lines = json.NewDecoder(s.body)
	return nil
}

func (s *jsonStream) CloseSend() error { return nil }

func (s *jsonStream) RecvMsg(response any) error {
	var line struct{ Result, Error json.RawMessage }
	if err := s.lines.Decode(&line); err != nil {
		return err
	} else if line.Error != nil {
		return fmt.Errorf("%s", line.Error)
	}
	return protojson.Unmarshal(line.Result, response.(proto.Message))
}
