// Clients that connect, make a few requests, and disconnect with a watcher still open.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
)

type object = map[string]any

func (c *cluster) visitGRPC(m *member) step {
	return func(ctx context.Context) error {
		guest := dial(m.address, c.guest)
		defer guest.Close()
		login, err := guest.Authenticate(ctx, &pb.AuthenticateRequest{Name: guestName, Password: password})
		if err != nil {
			return err
		}
		ctx = metadata.AppendToOutgoingContext(ctx, "token", login.Token)
		at, err := currentTurn(ctx, guest)
		if err != nil {
			return err
		}
		request := &pb.WatchCreateRequest{Key: storeStart, RangeEnd: storeEnd, StartRevision: at.revision + 1, PrevKv: true}
		stream, err := watch(ctx, guest, request)
		if err != nil {
			return err
		}
		return at.follow(m, stream, at.turn+1, true)
	}
}

// A browser speaks HTTP/1.1. Its connections end with its context.
type browser struct {
	ctx        context.Context
	transport  *http.Transport
	url, token string
}

func (c *cluster) browse(ctx context.Context, m *member) *browser {
	transport := &http.Transport{TLSClientConfig: c.guest}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	return &browser{ctx: ctx, transport: transport, url: "https://" + m.address}
}

// call leaves the response unread if `result` is nil.
func (b *browser) call(method, path, body string, result any) error {
	request := must(http.NewRequestWithContext(b.ctx, method, b.url+path, strings.NewReader(body)))
	if b.token != "" {
		request.Header.Set("Authorization", b.token)
	}
	response, err := b.transport.RoundTrip(request)
	if err != nil || response.StatusCode < 300 && result == nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return fmt.Errorf("%s: %s %.200s (%v)", path, response.Status, text, err)
	}
	return json.Unmarshal(text, result)
}

func (b *browser) post(path string, request object, result any) error {
	return b.call("POST", "/v3/"+path, string(must(json.Marshal(request))), result)
}

func (b *browser) logIn() error {
	return b.post("auth/authenticate", object{"name": guestName, "password": password}, &struct{ Token *string }{&b.token})
}

func (c *cluster) visitJSON(m *member) step {
	return func(ctx context.Context) error {
		b := c.browse(ctx, m)
		if err := b.logIn(); err != nil {
			return err
		}
		var found struct{ Kvs []struct{} }
		if err := b.post("kv/range", object{"key": storeStart, "range_end": storeEnd, "limit": 2}, &found); err != nil {
			return err
		}
		if len(found.Kvs) != 2 {
			fail("%s returned %d of 2 keys in JSON", m.name, len(found.Kvs))
		}
		return b.post("watch", object{"create_request": object{"key": turnKey}}, nil)
	}
}

func (c *cluster) visitV2(m *member) step {
	return func(ctx context.Context) error {
		b, path, value := c.browse(ctx, m), newName("/v2/keys/visits/"), newName("")
		if err := b.call("PUT", path+"?ttl=20&value="+value, "", &object{}); err != nil {
			return err
		}
		var found struct{ Node struct{ Value string } }
		if err := b.call("GET", path, "", &found); err != nil {
			return err
		}
		if found.Node.Value != value {
			fail("%s returned %q instead of %q for %s", m.name, found.Node.Value, value, path)
		}
		// No event ever ends this poll.
		return b.call("GET", path+"-absent?wait=true", "", nil)
	}
}
