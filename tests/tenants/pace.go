// The two paces at which tenants send requests: steadily, and as fast as they are answered.
package main

import (
	"context"
	"encoding/json"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// Longer than the members' own time limit.
	patience     = 16 * time.Second
	floodWorkers = 256
)

type request func(ctx context.Context, number int) error

// standBy sends requests at an interval until SIGTERM, without waiting for their answers, and prints a line for each.
// A latency counts from when the request was due.
func standBy(interval time.Duration, send request) {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var running sync.WaitGroup
	for number, due := 0, time.Now(); stopping.Err() == nil; number, due = number+1, due.Add(interval) {
		time.Sleep(time.Until(due))
		running.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			text := ""
			if err := send(ctx, number); err != nil {
				text = err.Error()
			}
			report(map[string]any{"due": float64(due.UnixMicro()) / 1e6, "ms": time.Since(due).Seconds() * 1000, "error": text})
		})
	}
	running.Wait()
}

// flood keeps many requests in flight, and prints how many had each outcome. It abandons those that are left at the end.
func flood(send request) {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(*duration, cancel)
	var sent atomic.Int64
	var counting sync.Mutex
	outcomes := map[string]int{}
	inParallel(floodWorkers, floodWorkers, func(int) {
		for {
			outcome := "ok"
			if err := send(ctx, int(sent.Add(1))); err != nil {
				outcome = err.Error()
			}
			if ctx.Err() != nil {
				return
			}
			counting.Lock()
			outcomes[outcome]++
			counting.Unlock()
		}
	})
	report(outcomes)
}

func report(line any) { check(json.NewEncoder(os.Stdout).Encode(line)) }
