// Records the measures over time, and prints the verdict on each.
package main

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"
)

// Out of step with the activities, so that samples meet each of their phases.
const samplePeriod = 1370 * time.Millisecond

type series struct {
	member string
	// The restless member's processes are too short-lived to have a trend.
	isJudged bool
	points   []point
}

type recording map[measure][]*series

func (all recording) of(what measure, member string, isJudged bool) *series {
	for _, s := range all[what] {
		if s.member == member {
			return s
		}
	}
	s := &series{member: member, isJudged: isJudged}
	all[what] = append(all[what], s)
	return s
}

// record writes each sample at once, so that a run can be followed.
func record(c *cluster) recording {
	file, all := must(os.Create(filepath.Join(*out, "samples.csv"))), recording{}
	defer file.Close()
	fmt.Fprintln(file, "seconds,member,measure,value,unit")
	for began := time.Now(); pause(samplePeriod); {
		at := time.Since(began)
		for _, m := range c.members {
			for what, value := range c.sample(m, at) {
				if s := all.of(what, m.name, m != c.restless()); !math.IsNaN(value) {
					s.points = append(s.points, point{at, value})
					must(fmt.Fprintf(file, "%.1f,%s,%s,%.3f,%s\n", at.Seconds(), m.name, what.name, value, what.unit))
				}
			}
		}
	}
	return all
}

func judgeAll(all recording) (failures []string) {
	fmt.Printf("%-30s %8s %8s  %s\n", "measure", "growth", "allowed", "floors")
	for _, what := range measures {
		for _, s := range all[what] {
			if !s.isJudged {
				continue
			}
			name, t := fmt.Sprintf("%s: %s (%s)", s.member, what.name, what.unit), judge(s.points, *duration, what.tolerance)
			fmt.Printf("%-30s %8.1f %8.1f  %.1f\n", name, t.growth, t.allowed, t.floors)
			if err := t.verdict(); err != nil {
				failures = append(failures, fmt.Sprint(name, " ", err))
			}
		}
	}
	return failures
}
