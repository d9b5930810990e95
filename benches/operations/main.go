// Runs the rows that the flags select. See the script `run`.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"
)

var (
	etched      = flag.String("etched", "", "Etched's binary")
	etcd        = flag.String("etcd", "", "etcd's binary")
	etcdWithV2  = flag.String("etcd-v2", "", "the binary of an etcd that has the v2 API")
	protoFolder = flag.String("proto", "", "the folder with the definitions of the API")
	pattern     = flag.String("rows", "", "a regular expression for the names of the rows to run")
	scale       = flag.Float64("scale", 1, "a factor for all counts and sizes")
	csvPath     = flag.String("csv", "", "a file for the table")
	hold        = flag.Duration("hold", 0, "repeat one row on Etched for this long")
	lists       = flag.Bool("list", false, "only print the names of the rows")
)

func fail(format string, arguments ...any) {
	fmt.Fprintf(os.Stderr, "benches/operations/run: "+format+"\n", arguments...)
	os.Exit(1)
}

// selected returns the groups with only those rows that match the pattern.
func selected() (groups []group) {
	wanted, err := regexp.Compile("(?i)" + *pattern)
	if err != nil {
		fail("-rows: %v", err)
	}
	for _, g := range slices.Concat(keyGroups(), storeGroups(), watchGroups(), leaseGroups(), authGroups(), memberGroups(), v2Groups()) {
		g.rows = slices.DeleteFunc(g.inEachWay(), func(r row) bool { return !wanted.MatchString(r.name) })
		if len(g.rows) > 0 {
			groups = append(groups, g)
		}
	}
	if len(groups) == 0 {
		fail("no row matches %q; -list shows their names", *pattern)
	}
	return groups
}

func main() {
	flag.Parse()
	if flag.NArg() > 0 || !(*scale > 0) || *hold < 0 {
		fail("expected only flags, with a positive -scale and -hold; -help lists them")
	}
	groups := selected()
	switch {
	case *lists:
		for _, g := range groups {
			for _, r := range g.rows {
				fmt.Println(r.name)
			}
		}
	case *hold == 0:
		compareAll(groups)
	case len(groups) > 1 || len(groups[0].rows) > 1:
		fail("-hold needs a pattern that matches exactly one row; add -list to see the matches, and end the pattern with $")
	default:
		if err := groups[0].repeat(*hold); err != nil {
			fail("%v", err)
		}
	}
}

func compareAll(groups []group) {
	csvFile, err := os.Create(cmp.Or(*csvPath, os.DevNull))
	if err != nil {
		fail("-csv: %v", err)
	}
	began, failures := time.Now(), 0
	var results []result
	for _, g := range groups {
		measured, failed := g.compare()
		results, failures = append(results, measured...), failures+failed
	}
	report(results, csvFile)
	check(csvFile.Close())
	fmt.Printf("The run took %.0f s.\n", time.Since(began).Seconds())
	if failures > 0 {
		fail("%d rows have failed", failures)
	}
	if missing := uncovered(); *pattern == "" && len(missing) > 0 {
		fail("add rows for these parts of the API: %v", missing)
	}
}
