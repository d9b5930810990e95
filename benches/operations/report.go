// The table of results, and the figures for benches/all.
package main

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

var columns = []string{"CPU ratio", "Etched CPU µs", "etcd CPU µs", "Time ratio", "Etched µs", "etcd µs", "Count", "Operation"}

// ratio is 0 for a row that etcd does not have.
func (r result) ratio() float64 {
	if r.isEtchedOnly {
		return 0
	}
	return float64(r.etched.cpu) / float64(r.etcd.cpu)
}

func (r result) cells() (cells []string) {
	micros := func(it time.Duration) string { return fmt.Sprintf("%.1f", it.Seconds()*1e6) }
	for _, pair := range [][2]time.Duration{{r.etched.cpu, r.etcd.cpu}, {r.etched.elapsed, r.etcd.elapsed}} {
		if r.isEtchedOnly {
			cells = append(cells, "", micros(pair[0]), "")
		} else {
			cells = append(cells, fmt.Sprintf("%.2f", float64(pair[0])/float64(pair[1])), micros(pair[0]), micros(pair[1]))
		}
	}
	name := r.name
	if r.isHashing {
		name += " *"
	}
	return append(cells, fmt.Sprint(scaled(r.count)), name)
}

func report(results []result, csvFile io.Writer) {
	slices.SortStableFunc(results, func(a, b result) int { return cmp.Compare(b.ratio(), a.ratio()) })
	lines := [][]string{columns}
	for _, r := range results {
		lines = append(lines, r.cells())
	}
	check(csv.NewWriter(csvFile).WriteAll(lines))
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, cells := range lines {
		fmt.Fprintf(table, "%s\t  %s\n", strings.Join(cells[:len(cells)-1], "\t"), cells[len(cells)-1])
	}
	check(table.Flush())
	fmt.Print("\nTimes are per operation. * marks the rows that bcrypt or SHA-256 bounds.\n\n")
	if compared := slices.DeleteFunc(results, func(r result) bool { return r.isEtchedOnly }); len(compared) > 0 {
		summarize(compared)
	}
}

// summarize takes the worst result first. tests/lib/figures.py reads its lines.
func summarize(results []result) {
	figure := func(name string, value float64) { fmt.Printf("figure: %s = %.3g\n", name, value) }
	count := len(results)
	figure("Rows", float64(count))
	if at := slices.IndexFunc(results, func(r result) bool { return !r.isHashing }); at >= 0 {
		figure("Worst CPU ratio, other than those bound by bcrypt or SHA-256", results[at].ratio())
	}
	figure("Rows with a CPU ratio above 0.5", float64(len(slices.DeleteFunc(slices.Clone(results), func(r result) bool { return r.ratio() <= 0.5 }))))
	figure("Median CPU ratio", (results[(count-1)/2].ratio()+results[count/2].ratio())/2)
	for _, r := range results {
		switch r.name {
		case "Put, 1,000 clients":
			figure("CPU ratio of puts by 1,000 clients", r.ratio())
		case putBesideWriters:
			figure("Ratio of the rate of one client beside two disk writers", float64(r.etcd.elapsed)/float64(r.etched.elapsed))
		}
	}
}
