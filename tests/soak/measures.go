// What is measured, and how much it may grow.
package main

import (
	"math"
	"os"
	"path/filepath"
	"time"
)

// A scrape costs a member more than any other request here.
const scrapePeriod = 10 * time.Second

type measure struct {
	name, unit string
	tolerance
}

var (
	memory = measure{"memory", "MB", tolerance{amount: 8}}
	// All but the log, including deleted files. It moves by tables of 16 MiB.
	disk    = measure{"disk", "MB", tolerance{amount: 32}}
	deleted = measure{"deleted", "MB", tolerance{amount: 16}}
	// These two move in steps of 64 MB, which would hide the growth of the rest.
	wal         = measure{"wal", "MB", tolerance{amount: 100}}
	backup      = measure{"backup", "MB", tolerance{amount: 100}}
	backupLag   = measure{"backup-lag", "s", tolerance{amount: 10}}
	descriptors = measure{"descriptors", "count", tolerance{amount: 8}}
	threads     = measure{"threads", "count", tolerance{amount: 4}}
	// Counters gain digits.
	metricsSize = measure{"metrics", "kB", tolerance{amount: 3}}
	// Other programs share the cores and the disk.
	writeLatency = measure{"write", "ms", tolerance{amount: 5, part: 1}}
	readLatency  = measure{"read", "ms", tolerance{amount: 2, part: 1}}

	measures = []measure{memory, disk, deleted, wal, backup, backupLag, descriptors, threads, metricsSize, writeLatency, readLatency}
)

// sample leaves out what it cannot measure now, or reports it as NaN.
func (c *cluster) sample(m *member, at time.Duration) map[measure]float64 {
	p := m.process.Load()
	if p == nil {
		return nil
	}
	text, log := status(p.Pid), filepath.Join(m.data, "member/wal")
	values := map[measure]float64{
		memory:  (field(text, "RssAnon:") + field(text, "VmSwap:")) * 1024 / 1e6,
		threads: field(text, "Threads:"),
		wal:     diskUsage(log, ""),
	}
	values[descriptors], values[deleted] = openFiles(p.Pid)
	values[disk] = diskUsage(m.data, log) + values[deleted]
	if m == c.restless() {
		return values
	}
	values[writeLatency], values[readLatency] = m.writes.take(), m.reads.take()
	if at-m.scraped < scrapePeriod {
		return values
	}
	m.scraped = at
	metrics := page(m.metrics + "/metrics")
	values[metricsSize] = m.keepMetrics(metrics, at)
	if m == c.members[0] {
		values[backup], values[backupLag] = diskUsage(c.backup, ""), field(metrics, "etched_backup_lag_seconds ")
	}
	return values
}

// keepMetrics returns the page's size. The difference between the two pages that it keeps often explains a trend.
func (m *member) keepMetrics(metrics string, at time.Duration) float64 {
	if metrics == "" {
		return math.NaN()
	}
	name := ".last.metrics"
	if at < warmUp(*duration) {
		name = ".warm.metrics"
	}
	check(os.WriteFile(m.file(name), []byte(metrics), 0o644))
	return float64(len(metrics)) / 1000
}
