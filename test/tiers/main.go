// Tiers runs the two slow tiers of tests, "long" and "release". It splits a tier into pieces, each of which is one run of make,
// and stores the result of each piece. The Makefile calls it in the root of the source tree:
//
//	tiers [-results DIR] [-only REGEXP] [-again REGEXP] [-table] long|release
//	tiers marked MARK DIR      prints a regular expression for the tests that have the mark
//	tiers packages MARK DIR    prints the packages of the tests that have the mark
//	tiers gate                 prints a regular expression for the tests that make test leaves to make check
//	tiers times DIR            prints the slowest tests that go test has recorded in DIR, and counts those that did not run
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

type options struct {
	results, only, again string
	table                bool
}

func main() {
	var o options
	flag.StringVar(&o.results, "results", ".results", "the `directory` with results and logs")
	flag.StringVar(&o.only, "only", "", "select only the pieces whose names match this `regexp`")
	flag.StringVar(&o.again, "again", "", "repeat the pieces whose names match this `regexp`; the word failed matches the failed pieces")
	flag.BoolVar(&o.table, "table", false, "print the table, and run nothing")
	flag.Parse()
	if err := run(o, flag.Arg(0), flag.Arg(1), flag.Arg(2)); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run(o options, command, mark, dir string) error {
	tree := os.DirFS(".")
	tests, err := findTests(tree)
	if err != nil {
		return err
	}
	switch command {
	case "long":
		return runTier(o, tests, longPieces(tests))
	case "release":
		return runTier(o, tests, releasePieces(tree, tests))
	case "marked":
		return printEach(marked(tests, mark, dir), "|", func(t test) string { return "^" + t.name + "$" })
	case "times":
		return printTimes(os.Stdout, tests, mark)
	case "gate":
		return printEach(leftToGate(tests), "|", func(t test) string { return "^" + t.name + "$" })
	case "packages":
		return printEach(marked(tests, mark, dir), " ", func(t test) string { return "./" + t.dir })
	}
	return fmt.Errorf("%q: want long, release, marked, packages, gate or times", command)
}

func printEach(tests []test, separator string, word func(test) string) error {
	if len(tests) == 0 {
		return errors.New("no test in the directory has this mark")
	}
	var words []string
	for _, t := range tests {
		words = append(words, word(t))
	}
	slices.Sort(words)
	_, err := fmt.Println(strings.Join(slices.Compact(words), separator))
	return err
}

func runTier(o options, tests []test, pieces []piece) error {
	r := runner{results: results(o.results), log: log.New(os.Stdout, "", log.Ltime), commit: describeTree, execute: results(o.results).executeMake}
	only, err := regexp.Compile(o.only)
	if err == nil && o.again != "" {
		r.again, err = regexp.Compile(o.again)
	}
	if err != nil {
		return err
	}
	pieces = slices.DeleteFunc(pieces, func(p piece) bool { return !only.MatchString(p.name) })
	if len(pieces) == 0 {
		return fmt.Errorf("no piece matches %q", o.only)
	}
	if o.table {
		return r.results.table(os.Stdout, pieces)
	}
	if os.Geteuid() != 0 { // otherwise each piece would be recorded as failed
		return errors.New("the long tiers need root")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	var times []string
	for _, p := range pieces {
		times = append(times, r.results.timesOf(p))
	}
	return errors.Join(r.run(ctx, pieces), printTimes(os.Stdout, tests, times...), r.results.table(os.Stdout, pieces))
}
