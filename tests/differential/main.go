// Compares Etched with etcd. See the script `run`.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A pair holds something of etcd and the same of Etched.
type pair[T any] [2]T

func main() {
	etcd := flag.String("etcd", "", "etcd's binary")
	etched := flag.String("etched", "", "Etched's binary")
	manual := flag.String("manual", "", "the page with the known differences")
	first := flag.Uint64("first", 0, "the first seed")
	sequences := flag.Uint64("sequences", 40, "number of request sequences")
	configurations := flag.Uint64("configurations", 150, "number of configurations")
	flag.Parse()
	checkListed(*manual)
	binaries := pair[string]{must(filepath.Abs(*etcd)), must(filepath.Abs(*etched))}
	differences, requests := 0, 0
	report := func(kind string, seed uint64, difference string) {
		if difference != "" {
			differences++
			fmt.Printf("%s %d: %s\n", kind, seed, difference)
		}
	}
	for seed := *first; seed < *first+*sequences; seed++ {
		sent, difference := compareSequence(binaries, seed)
		requests += sent
		report("sequence", seed, difference)
	}
	for seed := *first; seed < *first+*configurations; seed++ {
		report("configuration", seed, compareConfiguration(binaries, seed))
	}
	fmt.Printf("%d requests, %d configurations, %d differences\n", requests, *configurations, differences)
	if differences > 0 {
		os.Exit(1)
	}
}

// checkListed ends the program if the manual lacks a rule that excuses a difference here.
func checkListed(manual string) {
	_, table, _ := strings.Cut(string(must(os.ReadFile(manual))), "# Differences from etcd")
	for _, known := range knownDifferences {
		if !strings.Contains(table, "\n| "+known.rule+" |") {
			fmt.Fprintf(os.Stderr, "%s lists no difference for %s\n", manual, known.rule)
			os.Exit(2)
		}
	}
}
