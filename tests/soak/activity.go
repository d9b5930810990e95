// Repeats steps at a fixed pace, and fails the run if one of them stops working.
package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"
)

// The longest outage that a busy machine may excuse.
const patience = time.Minute

// A step returns errors that may pass. It calls `fail` for wrong data.
type step func(context.Context) error

type activity struct {
	name              string
	successes, errors int
}

type activities struct {
	sync.WaitGroup
	all []*activity
}

func (all *activities) every(period time.Duration, name string, do step) {
	a := &activity{name: name}
	all.all = append(all.all, a)
	all.Go(func() { a.repeat(period, do) })
}

func (a *activity) repeat(period time.Duration, do step) {
	for succeeded := time.Now(); running.Err() == nil; {
		began := time.Now()
		ctx, cancel := context.WithTimeout(running, period+patience)
		err := do(ctx)
		cancel()
		if err == nil {
			a.successes++
			succeeded = time.Now()
		} else if running.Err() == nil {
			a.errors++
			log.Printf("%s: %v", a.name, err)
			if outage := time.Since(succeeded); outage > period+patience {
				fail("%s has not worked for %v: %v", a.name, outage.Round(time.Second), err)
			}
		}
		pause(period - time.Since(began))
	}
}

func retry(ctx context.Context, do step) error {
	for {
		if err := do(ctx); err == nil || !pause(500*time.Millisecond) || ctx.Err() != nil {
			return err
		}
	}
}

func (all *activities) print() {
	fmt.Printf("\n%-32s %9s %7s\n", "activity", "successes", "errors")
	for _, a := range all.all {
		fmt.Printf("%-32s %9d %7d\n", a.name, a.successes, a.errors)
	}
}
