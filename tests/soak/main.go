// The course of a run. See the script `run` for its usage.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

var (
	server   = flag.String("etched", "", "Etched's binary")
	out      = flag.String("out", "", "directory for the samples, plots and logs")
	duration = flag.Duration("duration", time.Hour, "length of the run, including the warm-up")
	churn    = flag.Duration("churn", 6*time.Second, "time between two short-lived clients of each kind")
)

// The first call of `end` stops all clients. Its cause is the run's failure, or nil.
var running, end = context.WithCancelCause(context.Background())

func fail(format string, values ...any) { end(fmt.Errorf(format, values...)) }

// pause reports whether the run is still going on afterwards.
func pause(length time.Duration) bool {
	select {
	case <-running.Done():
	case <-time.After(length):
	}
	return running.Err() == nil
}

func main() {
	flag.Parse()
	if flag.NArg() > 0 || *duration < shortestRun {
		log.Fatalf("expected only flags, and a -duration of at least %v", shortestRun)
	}
	interrupt, _ := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(interrupt, func() { fail("interrupted") })
	check(os.MkdirAll(*out, 0o755))
	c := startCluster()
	failures := soak(c)
	fmt.Println("\nthe samples, plots and logs are in", *out)
	if context.Cause(running) == context.Canceled && c.backupVerified || interrupt.Err() != nil {
		check(os.RemoveAll(c.folder))
	} else {
		fmt.Println("the data is in", c.folder)
	}
	for _, failure := range failures {
		fmt.Println("FAIL", failure)
	}
	os.Exit(min(len(failures), 1))
}

func soak(c *cluster) (failures []string) {
	s := fillStore(c)
	activities := startLoad(c, s)
	time.AfterFunc(*duration, func() { end(nil) })
	all := record(c)
	activities.Wait()
	c.stop()
	activities.print()
	fmt.Printf("\nthe store was rewritten %d times\n\n", s.rewrites())
	plotAll(all)
	if cause := context.Cause(running); cause != context.Canceled {
		return []string{cause.Error()}
	}
	if err := c.verifyBackup(); err != nil {
		failures = append(failures, err.Error())
	}
	return append(failures, judgeAll(all)...)
}
