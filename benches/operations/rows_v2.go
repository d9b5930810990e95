// The v2 API, beside the last etcd in Debian that has it.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
)

var v2Value = "value=" + string(smallValue)

func v2Groups() []group {
	rows := slices.Concat(v2KeyRows(), v2DirectoryRows(), v2WatchRows(), v2OtherRows())
	for at := range rows {
		rows[at].name = "v2: " + rows[at].name
	}
	return []group{{rows: rows, isV2: true, flags: []string{"--enable-v2"}}}
}

// v2Open sends a form to a key below the row's directory, and returns once the headers have arrived.
func (c *client) v2Open(method, key, form string) io.ReadCloser {
	request := c.request(c.ctx, method, "/v2/keys"+c.prefix+key, strings.NewReader(form))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return c.send(request)
}

func (c *client) v2(method, key, form string) []byte { return readAll(c.v2Open(method, key, form)) }

func expectValues(response []byte, count int) {
	expect("values", bytes.Count(response, []byte(`"value":`)), count)
}

// v2Fill is a preparation that sets so many keys, with at most 1,000 in each subdirectory of the row's.
func v2Fill(keys int, form string) func(c *client) {
	return func(c *client) {
		inParallel(32, keys, func(at int) { c.v2("PUT", fmt.Sprint(at/1000, "/", at), form) })
	}
}

func v2KeyRows() []row {
	// The key `0/0` exists. The response has so many values.
	call := func(name string, count int, method, key, form string, values int) row {
		return simple(name, count, func(c *client, _ int) { expectValues(c.v2(method, key, form), values) }).after(v2Fill(1, v2Value))
	}
	large := "value=" + string(noise[:100_000])
	return []row{
		call("Get a key", 800, "GET", "0/0", "", 1),
		call("Get a key", 5000, "GET", "0/0", "", 1).by(100),
		call("Get a key from a quorum", 300, "GET", "0/0?quorum=true", "", 1),
		simple("Get a value of 100,000 bytes", 150, func(c *client, _ int) { expectValues(c.v2("GET", "0/0", ""), 1) }).after(v2Fill(1, large)),
		call("Set a key", 400, "PUT", "0/0", v2Value, 2),
		call("Set a key", 5000, "PUT", "0/0", v2Value, 2).by(100),
		call("Set a value of 100,000 bytes", 60, "PUT", "0/0", large, 2),
		call("Set a key with a TTL", 300, "PUT", "0/0?noValueOnSuccess=true", v2Value+"&ttl=3600", 0),
		call("Refresh a key", 300, "PUT", "0/0", "refresh=true&ttl=3600&prevExist=true", 2),
		call("Compare and swap", 300, "PUT", "0/0", v2Value+"&prevValue="+string(smallValue), 2),
		call("Create a key in order", 300, "POST", "0", v2Value, 1),
		simple("Create a key, and compare and delete it", 200, func(c *client, _ int) {
			c.v2("PUT", "key", "value=1&prevExist=false")
			c.v2("DELETE", "key?prevValue=1", "")
		}),
	}
}

func v2DirectoryRows() []row {
	listing := func(query string) func(string, int, int) row {
		return func(name string, count, keys int) row {
			return simple(name, count, func(c *client, _ int) { expectValues(c.v2("GET", query, ""), keys) }).after(v2Fill(keys, v2Value))
		}
	}
	return slices.Concat(
		atSizes("List a directory of %s", "key", listing("0"), size{10, 600}, size{1000, 100}),
		atSizes("List %s recursively and sorted", "key", listing("?recursive=true&sorted=true"), size{10, 600}, size{5000, 20}),
		[]row{
			simple("Create and delete a directory", 200, func(c *client, _ int) {
				c.v2("PUT", "directory", "dir=true")
				c.v2("DELETE", "directory?dir=true", "")
			}),
			simple("Delete 10,000 keys recursively", 1, func(c *client, _ int) { c.v2("DELETE", "?recursive=true", "") }).
				after(v2Fill(scaled(10_000), v2Value)),
		},
	)
}

func v2WatchRows() []row {
	polling := func(name string, count, polls int) row {
		return simple(name, count, func(c *client, _ int) {
			waiting := times(polls, func(int) io.ReadCloser { return c.v2Open("GET", "key?wait=true", "") })
			c.v2("PUT", "key", v2Value)
			for _, body := range waiting {
				expectValues(readAll(body), 2)
			}
		}).after(func(c *client) { c.v2("PUT", "key", v2Value) })
	}
	stream := func(c *client) *bufio.Reader {
		return bufio.NewReader(c.v2Open("GET", "?wait=true&recursive=true&stream=true", ""))
	}
	return slices.Concat(atSizes("Wake %s with a set", "long poll", polling, size{1, 300}, size{200, 8}), []row{
		prepared("Set a key for a stream", 300, func(c *client) operation {
			events := stream(c)
			return func(number int) {
				c.v2("PUT", fmt.Sprint(number), v2Value)
				expectValues(must(events.ReadBytes('\n')), 1)
			}
		}),
		prepared("Find an event 900 indexes back", 500, func(c *client) operation {
			_, rest, _ := bytes.Cut(c.v2("PUT", "other", v2Value), []byte(`"modifiedIndex":`))
			var index int
			must(fmt.Sscanf(string(rest), "%d", &index))
			v2Fill(scaled(900), v2Value)(c)
			c.v2("PUT", "key", v2Value)
			return func(int) { expectValues(c.v2("GET", fmt.Sprint("key?wait=true&waitIndex=", index), ""), 1) }
		}),
		simple("Let 2,000 keys expire", 1, func(c *client, _ int) {
			v2Fill(scaled(2000), v2Value+"&ttl=1")(c)
			// It expires last.
			c.v2("PUT", "last", "ttl=1")
			c.v2("GET", "last?wait=true", "")
			c.finally(func() { expectValues(c.v2("GET", "?recursive=true", ""), 0) })
		}),
	})
}

func v2OtherRows() []row {
	role := `{"role": "app", "permissions": {"kv": {"read": ["/*"], "write": ["/app/*"]}}}`
	return []row{
		fetching("/v2/members", 800), fetching("/v2/stats/self", 800), fetching("/v2/stats/store", 800),
		simple("Add, get and delete a role", 100, func(c *client, _ int) {
			request := c.request(c.ctx, "PUT", "/v2/auth/roles/app", strings.NewReader(role))
			request.Header.Set("Content-Type", "application/json")
			readAll(c.send(request))
			readAll(c.send(c.request(c.ctx, "GET", "/v2/auth/roles/app", nil)))
			readAll(c.send(c.request(c.ctx, "DELETE", "/v2/auth/roles/app", nil)))
		}),
	}
}
