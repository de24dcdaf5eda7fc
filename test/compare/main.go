// Compare records the written scenarios and some seeds of the simulator, both in the working tree and in a commit, and prints the
// differences. It fails unless all recordings are the same. "make compare" calls it in the root of the source tree, and DESIGN.md
// explains how it works.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// resultsDir has the recordings, the recorders and the diffs. Git ignores it.
const resultsDir = ".results/compare"

func main() {
	base := flag.String("base", "HEAD", "the `commit` to compare the working tree with")
	only := flag.String("run", "", "compare only the subjects whose names match this `regexp`")
	jobs := flag.Int("jobs", runtime.NumCPU(), "how many subjects to record at once")
	flag.Parse()
	if err := run(*base, *only, max(*jobs, 1)); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(revision, only string, jobs int) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	selected, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("RUN is not valid: %w", err)
	}
	scratch, err := os.MkdirTemp("", "compare")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }() // A temporary directory that remains does no harm.
	base, working, err := prepareTrees(ctx, revision, scratch)
	if err != nil {
		return err
	}
	names := slices.Concat(base.subjects(), working.subjects())
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !selected.MatchString(name) })
	if len(names) == 0 {
		return fmt.Errorf("no subject matches %q; names look like scenarios/ordinary and sim/hard-1", only)
	}
	return compareAll(ctx, comparison{base, working, filepath.Join(working.recordings, "diffs")}, names, jobs)
}

// compareAll prints the result of each subject as it becomes known, and then a summary.
func compareAll(ctx context.Context, c comparison, names []string, jobs int) error {
	var mu sync.Mutex
	byVerdict := map[verdict][]string{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(jobs)
	for _, name := range names {
		group.Go(func() error {
			v, details, err := c.judge(ctx, name)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			byVerdict[v] = append(byVerdict[v], name)
			fmt.Printf("%-9s %s\n%s", v, name, details)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return summarize(byVerdict, len(names))
}

// summarize lists the subjects that are not the same, and returns an error if there are any.
func summarize(byVerdict map[verdict][]string, total int) error {
	fmt.Printf("\n%d of %d subjects are the same\n", len(byVerdict[same]), total)
	for _, v := range []verdict{different, added, removed, unsteady, crashed} {
		if names := byVerdict[v]; len(names) > 0 {
			fmt.Printf("%d %s: %s\n", len(names), v, strings.Join(slices.Sorted(slices.Values(names)), " "))
		}
	}
	if len(byVerdict[same]) < total {
		return errors.New("the working tree is not shown to behave like the base")
	}
	return nil
}
