// Runs the rows of a group on its servers.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// A cost is that of one operation.
type cost struct{ cpu, elapsed time.Duration }

type result struct {
	row
	etched, etcd cost
}

// A trial is a row that is prepared on one cluster.
type trial struct {
	*client
	operate operation
}

// onEach works on all clusters at once, and names the one that fails.
func onEach(clusters []*cluster, work func(at int, c *cluster)) {
	inParallel(len(clusters), len(clusters), func(at int) { clusters[at].does(func() { work(at, clusters[at]) }) })
}

func (c *cluster) does(work func()) {
	if err := attempt(work); err != nil {
		panic(fmt.Errorf("%s: %w", c.title, err))
	}
}

// withServers starts and fills a cluster of each binary, Etched's first. After a failure, it keeps their folders.
func (g group) withServers(binaries []string, work func(clusters []*cluster)) error {
	folder := must(os.MkdirTemp("", "operations-"))
	err := attempt(func() {
		var clusters []*cluster
		for at, binary := range binaries {
			clusters = append(clusters, newCluster([]string{"Etched", "etcd"}[at], binary, folder, g.flags))
			defer clusters[at].stop()
		}
		onEach(clusters, func(_ int, c *cluster) {
			c.form(max(1, g.members))
			if g.fill != nil {
				filler := newClient(c, plain, 1)
				defer filler.close()
				g.fill(filler)
			}
		})
		if g.beside != nil {
			defer g.beside(folder)()
		}
		work(clusters)
	})
	if err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, folder)
	}
	return os.RemoveAll(folder)
}

// compare measures each row. A failure may leave the servers in any state, so the remaining rows get new ones.
func (g group) compare() (results []result, failures int) {
	binaries, rows := []string{*etched, *etcd}, g.rows
	if g.isV2 {
		binaries[1] = *etcdWithV2
	}
	for len(rows) > 0 {
		err := g.withServers(binaries, func(clusters []*cluster) {
			for ; len(rows) > 0; rows = rows[1:] {
				results = append(results, rows[0].compare(clusters))
				fmt.Fprintln(os.Stderr, strings.Join(results[len(results)-1].cells(), "\t"))
			}
		})
		if err != nil {
			fmt.Fprintf(os.Stderr, "FAILED\t%s: %v\n", rows[0].name, err)
			rows, failures = rows[1:], failures+1
		}
	}
	return results, failures
}

func (r row) compare(clusters []*cluster) result {
	if r.isEtchedOnly {
		clusters = clusters[:1]
	}
	var trials [2]trial
	var costs [2]cost
	onEach(clusters, func(at int, c *cluster) {
		trials[at] = r.begin(c)
		c.settle()
	})
	for at, c := range clusters {
		c.does(func() { costs[at] = r.measure(trials[at]) })
	}
	onEach(clusters, func(at int, _ *cluster) { trials[at].close() })
	return result{r, costs[0], costs[1]}
}

// begin opens one connection for every ten clients.
func (r row) begin(c *cluster) trial {
	own := newClient(c, r.ways[0], (r.clients+9)/10)
	own.count = scaled(r.count)
	return trial{own, r.prepare(own)}
}

// measure includes the CPU time of the work that follows the last response.
func (r row) measure(t trial) cost {
	t.isMeasured.Store(true)
	defer t.isMeasured.Store(false)
	cpu, began := t.cluster.cpu(), time.Now()
	inParallel(r.clients, t.count, t.operate)
	elapsed := time.Since(began)
	t.cluster.settle()
	return cost{(t.cluster.cpu() - cpu) / time.Duration(t.count), elapsed / time.Duration(t.count)}
}

// repeat keeps Etched busy with the only row. Each repetition prepares it again.
func (g group) repeat(duration time.Duration) error {
	return g.withServers([]string{*etched}, func(clusters []*cluster) {
		for _, m := range clusters[0].members {
			fmt.Println("PID", m.Pid)
		}
		for r, end := g.rows[0], time.Now().Add(duration); time.Now().Before(end); {
			t := r.begin(clusters[0])
			inParallel(r.clients, t.count, t.operate)
			t.close()
		}
	})
}
