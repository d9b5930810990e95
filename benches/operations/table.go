// The terms in which the files `rows_*.go` describe what is measured.
package main

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
)

// A group is rows that share their servers.
type group struct {
	rows    []row
	members int // one if 0
	flags   []string
	isV2    bool
	fill    func(c *client)
	// beside starts other work in a folder, and returns the function that ends it.
	beside func(folder string) func()
}

// An operation is what a row repeats. It panics unless the server has done what was asked.
type operation = func(number int)

type row struct {
	name    string
	count   int
	clients int
	// prepare is not measured.
	prepare func(c *client) operation
	ways    []way
	// Nearly all the cost is that of bcrypt or SHA-256, which both servers must pay.
	isHashing    bool
	isEtchedOnly bool
}

// A way is how requests reach the server, and who sends them.
type way struct {
	title         string
	isJSON, isTLS bool
	// The user logs in with a password, or with TLS presents a certificate. Without one, authentication is disabled.
	user string
}

var (
	plain       = way{}
	overJSON    = way{title: ", JSON", isJSON: true}
	overTLS     = way{title: ", TLS", isTLS: true}
	withToken   = way{title: ", with a token", user: "app"}
	certified   = way{title: ", as a certificate's user", isTLS: true, user: "root"}
	jsonAndAuth = way{title: ", JSON with a token", isJSON: true, user: "app"}
)

func prepared(name string, count int, prepare func(c *client) operation) row {
	return row{name: name, count: count, clients: 1, prepare: prepare, ways: []way{plain}}
}

// simple is a row that needs no preparation.
func simple(name string, count int, operate func(c *client, number int)) row {
	return prepared(name, count, func(c *client) operation { return func(number int) { operate(c, number) } })
}

// after adds a step to the beginning of the preparation.
func (r row) after(first func(c *client)) row {
	rest := r.prepare
	r.prepare = func(c *client) operation { first(c); return rest(c) }
	return r
}

func (r row) by(clients int) row {
	r.name, r.clients = fmt.Sprintf("%s, %s", r.name, counted(clients, "client")), scaled(clients)
	return r
}

func (r row) only(ways ...way) row { r.ways = ways; return r }
func (r row) also(ways ...way) row { return r.only(append([]way{plain}, ways...)...) }
func (r row) everyWay() row        { return r.also(overJSON, overTLS, withToken) }
func (r row) hashing() row         { r.isHashing = true; return r }
func (r row) etchedOnly() row      { r.isEtchedOnly = true; return r }

// inEachWay returns rows that have one way each.
func (g group) inEachWay() (rows []row) {
	for _, r := range g.rows {
		for _, w := range r.ways {
			one := r.only(w)
			one.name += w.title
			rows = append(rows, one)
		}
	}
	return rows
}

func scaled(number int) int { return max(1, int(float64(number)**scale)) }

// counted returns a text such as "1 key" or "30,000 keys".
func counted(number int, noun string) string {
	text := strconv.Itoa(number)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	if number != 1 {
		noun += "s"
	}
	return text + " " + noun
}

func expect[T comparable](what string, found, wanted T) {
	if found != wanted {
		panic(fmt.Errorf("%s: %v instead of %v", what, found, wanted))
	}
}

// attempt turns a panic into an error.
func attempt(work func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	work()
	return nil
}

// inParallel performs the operations below `count`, and passes the first panic on.
func inParallel(workers, count int, operate operation) {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var all sync.WaitGroup
	for range min(workers, count) {
		all.Go(func() {
			err := attempt(func() {
				for number := int(next.Add(1)) - 1; number < count && failure.Load() == nil; number = int(next.Add(1)) - 1 {
					operate(number)
				}
			})
			if err != nil {
				failure.CompareAndSwap(nil, &err)
			}
		})
	}
	all.Wait()
	if err := failure.Load(); err != nil {
		panic(*err)
	}
}
