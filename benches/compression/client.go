// The client of benches/compression/run. Each command prints how many keys or events it has handled.
//
//	client URL replay CLIENTS RATE   writes the history on standard input; a RATE of 0 means as fast as possible
//	client URL keys                  prints the keys of all pods instead
//	client URL get CLIENTS           reads the keys on standard input
//	client URL list                  reads all pods in pages
//	client URL watch                 receives all events from the first revision on
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	pods     = "/registry/pods/"
	pageKeys = 500
	// That of Kubernetes' events.
	leaseSeconds = 3660
)

var background = context.Background()

type client struct{ *clientv3.Client }

// A header precedes each record of a history. See history.py.
type header struct {
	Kind                 byte
	Lease                int64
	KeyBytes, ValueBytes uint32
}

// A pool runs a limited number of requests at a time.
type pool struct {
	sync.WaitGroup
	places chan struct{}
}

func newPool(size int) *pool { return &pool{places: make(chan struct{}, size)} }

func (p *pool) start(request func()) {
	p.places <- struct{}{}
	p.Go(func() {
		request()
		<-p.places
	})
}

func (c client) revision() int64 { return must(c.Get(background, "revision")).Header.Revision }

// replay keeps the order of each key's writes. With one client, it keeps the order of all.
func (c client) replay(clients, rate int) (count int) {
	input, requests, began := bufio.NewReaderSize(os.Stdin, 1<<20), newPool(clients), time.Now()
	defer requests.Wait()
	leases := map[int64]clientv3.LeaseID{0: clientv3.NoLease}
	// The end of the last write of the keys with each hash.
	var lastWrites [4096]chan struct{}
	var previousMark int64
	for ; ; count++ {
		var h header
		err := binary.Read(input, binary.LittleEndian, &h)
		if err == io.EOF {
			return count
		}
		check(err)
		if h.Kind == 'C' {
			requests.Wait()
			if previousMark > 0 {
				must(c.Compact(background, previousMark, clientv3.WithCompactPhysical()))
			}
			previousMark = c.revision()
			continue
		}
		body := make([]byte, h.KeyBytes+h.ValueBytes)
		must(io.ReadFull(input, body))
		if _, known := leases[h.Lease]; !known {
			leases[h.Lease] = must(c.Grant(background, leaseSeconds)).ID
		}
		key, value := body[:h.KeyBytes], body[h.KeyBytes:]
		operation := clientv3.OpDelete(string(key))
		if h.Kind == 'P' {
			operation = clientv3.OpPut(string(key), string(value), clientv3.WithLease(leases[h.Lease]))
		}
		if rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(count) * time.Second / time.Duration(rate))))
		}
		slot := &lastWrites[crc32.ChecksumIEEE(key)%uint32(len(lastWrites))]
		previous, done := *slot, make(chan struct{})
		*slot = done
		requests.start(func() {
			if previous != nil {
				<-previous
			}
			must(c.Do(background, operation))
			close(done)
		})
	}
}

func (c client) get(clients int) (count int) {
	requests := newPool(clients)
	defer requests.Wait()
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); count++ {
		key := keys.Text()
		requests.start(func() {
			if must(c.Get(background, key)).Count != 1 {
				panic(key + " is missing")
			}
		})
	}
	return count
}

func (c client) list() (count int) {
	revision, end := c.revision(), clientv3.GetPrefixRangeEnd(pods)
	for next := pods; ; {
		page := must(c.Get(background, next, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithLimit(pageKeys)))
		count += len(page.Kvs)
		if !page.More {
			return count
		}
		next = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
}

func (c client) watch() (count int) {
	last := c.revision()
	for response := range c.Watch(background, "", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		check(response.Err())
		count += len(response.Events)
		if n := len(response.Events); n > 0 && response.Events[n-1].Kv.ModRevision == last {
			return count
		}
	}
	panic("the watch has ended early")
}

func main() {
	c := client{must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:2]}))}
	number := func(at int) int { return must(strconv.Atoi(os.Args[at])) }
	switch os.Args[2] {
	case "replay":
		fmt.Println(c.replay(number(3), number(4)))
	case "keys":
		for _, pod := range must(c.Get(background, pods, clientv3.WithPrefix(), clientv3.WithKeysOnly())).Kvs {
			fmt.Println(string(pod.Key))
		}
	case "get":
		fmt.Println(c.get(number(3)))
	case "list":
		fmt.Println(c.list())
	case "watch":
		fmt.Println(c.watch())
	default:
		panic("no command " + os.Args[2])
	}
}
