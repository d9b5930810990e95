// Compares Etched with etcd under lasting conditions. See `run`.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
)

var (
	etched    = flag.String("etched", "", "the binary of Etched")
	etcd      = flag.String("etcd", "", "the binary of etcd")
	simulator = flag.String("sim", "", "the binary of the simulator")
	strace    = flag.String("strace", "", "the binary of strace")
)

const (
	// Where etcd fails requests too, two runs differ by up to this share of them.
	noise = 0.1
	// What the other clusters on this machine may add to a latency.
	noiseMs = 10
)

type trial struct {
	condition   condition
	place, load string
}

func (t trial) String() string { return t.condition.name + "/" + t.place + "/" + t.load }

// A proxy searches /proc for the owner of each new connection, which is too slow for many starting clusters.
var starting sync.Mutex

// run gives both servers the same machine at the same time. It returns the results of Etched and etcd.
func (t trial) run(folder string) (results [2]result) {
	starting.Lock()
	ours := startCluster(*etched, filepath.Join(folder, t.String(), "etched"), t.condition.flags)
	theirs := startCluster(*etcd, filepath.Join(folder, t.String(), "etcd"), t.condition.flags)
	starting.Unlock()
	var both sync.WaitGroup
	for at, c := range []*cluster{ours, theirs} {
		both.Go(func() {
			defer c.stop()
			results[at] = t.measure(c)
		})
	}
	both.Wait()
	return
}

func (t trial) judge(ours, theirs result) (faults []string) {
	fault := func(format string, values ...any) { faults = append(faults, fmt.Sprintf(format, values...)) }
	if ours.lostSessions > theirs.lostSessions {
		fault("%d sessions were lost", ours.lostSessions)
	}
	for _, kind := range []string{"put", "get", "bulk"} {
		served, errors := ours.count(kind)
		theirServed, theirErrors := theirs.count(kind)
		isBehind := float64(served) < (1-noise)*float64(theirServed)
		if len(errors) > 0 && (len(theirErrors) == 0 || isBehind) {
			fault("%d requests of the kind %s failed, the first with %q", len(errors), kind, errors[0])
		} else if isBehind && t.condition.name == distantClient {
			fault("only %d requests of the kind %s were served", served, kind)
		}
	}
	// Its member falls behind a bulk writer, and must answer them all the same.
	if _, errors := ours.count("put"); t.condition.name == "disk" && len(errors) > 0 {
		fault("%d small puts failed on a slow disk, the first with %q", len(errors), errors[0])
	}
	if ours.elections > 1 {
		fault("there were %d elections", ours.elections)
	}
	if t.place != "all" && t.load == "steady" {
		if before, after := ours.latency("put", -warmUp, 0, 50), ours.latency("put", settled, duration, 50); after > 3*before+noiseMs {
			fault("the median put went from %d to %d ms", before, after)
		}
	}
	return
}

func (r result) columns() []any {
	_, puts := r.count("put")
	_, gets := r.count("get")
	bulk, failedBulk := r.count("bulk")
	return []any{len(puts) + len(gets), r.lostSessions, r.latency("put", settled, duration, 50), r.latency("put", 0, duration, 99),
		r.latency("get", settled, duration, 50), bulk, len(failedBulk), r.elections}
}

func (t trial) report(ours, theirs result) (hasPassed bool) {
	row, faults := fmt.Sprintf("| %s |", t), t.judge(ours, theirs)
	for at, value := range ours.columns() {
		row += fmt.Sprintf(" %d / %d |", value, theirs.columns()[at])
	}
	for _, fault := range faults {
		row += fmt.Sprintf("\nFAILED %s: %s", t, fault)
	}
	fmt.Println(row)
	return len(faults) == 0
}

func trials(load string, pattern *regexp.Regexp) (selected []trial) {
	for _, condition := range conditions {
		for _, place := range condition.places {
			if t := (trial{condition, place, load}); pattern.MatchString(t.String()) {
				selected = append(selected, t)
			}
		}
	}
	return
}

func main() {
	flag.Parse()
	folder := must(os.MkdirTemp("", "etched-conditions-"))
	fmt.Println("| Etched / etcd | failed | lost sessions | put, ms | put p99, ms | get, ms | large puts | failed large | elections |")
	var passed, all atomic.Int32
	for at, load := range []string{"idle", "steady", "bulk"} {
		// Two cores carry this many trials at once.
		for group := range slices.Chunk(trials(load, regexp.MustCompile(flag.Arg(0))), []int{5, 3, 1}[at]) {
			var running sync.WaitGroup
			for _, t := range group {
				all.Add(1)
				running.Go(func() {
					if results := t.run(folder); t.report(results[0], results[1]) {
						passed.Add(1)
					}
				})
			}
			running.Wait()
		}
	}
	fmt.Printf("%d of %d trials passed\n", passed.Load(), all.Load())
	if passed.Load() < max(1, all.Load()) {
		fmt.Println("the logs are in", folder)
		os.Exit(1)
	}
	check(os.RemoveAll(folder))
}
