package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// backgroundAtOnce is the number of background pieces that run in parallel. It keeps two cores busy once the other pieces have
// finished.
const backgroundAtOnce = 2

// runner runs the pieces of a tier.
type runner struct {
	results results
	log     *log.Logger
	// again selects pieces to run even though they have a result. It is matched against each piece's name and, for a failed
	// piece, against the word "failed". If it is nil, no piece is repeated.
	again *regexp.Regexp

	commit  func() (string, error)
	execute func(ctx context.Context, p piece, output *os.File) error
}

// run runs the pieces that are due, and continues after a piece has failed. A piece that is interrupted by ctx keeps its
// earlier result.
func (r runner) run(ctx context.Context, pieces []piece) error {
	if err := os.MkdirAll(string(r.results), 0o755); err != nil {
		return err
	}
	var lanes errgroup.Group
	for background, atOnce := range map[bool]int{false: 1, true: backgroundAtOnce} {
		lanes.Go(func() error {
			var lane errgroup.Group
			lane.SetLimit(atOnce)
			for _, p := range pieces {
				if p.background == background {
					lane.Go(func() error { return r.runIfDue(ctx, p) })
				}
			}
			return lane.Wait()
		})
	}
	return lanes.Wait()
}

// isDue reports whether a piece with the given earlier outcome should run.
func (r runner) isDue(p piece, earlier outcome) bool {
	if earlier == notRun {
		return true
	}
	if r.again == nil {
		return false
	}
	return r.again.MatchString(p.name) || earlier == failed && r.again.MatchString("failed")
}

func (r runner) runIfDue(ctx context.Context, p piece) error {
	earlier, err := r.results.of(p)
	if err != nil || !r.isDue(p, earlier.Outcome) {
		return err
	}
	commit, err := r.commit()
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	began := time.Now()
	output, err := os.Create(r.results.file(p, began.Format("-20060102-150405.log")))
	if err != nil {
		return err
	}
	r.log.Printf("make %s", p.make)
	latest := result{Outcome: passed, Commit: commit, Log: output.Name()}
	if err := r.execute(ctx, p, output); err != nil {
		fmt.Fprintln(output, err)
		latest.Outcome = failed
	}
	if err := errors.Join(output.Close(), ctx.Err()); err != nil {
		return err
	}
	latest.Took = time.Since(began)
	r.log.Printf("%s: %s after %v", p.name, latest.Outcome, latest.Took.Round(time.Second))
	return r.results.record(p, latest)
}

func (dir results) executeMake(ctx context.Context, p piece, output *os.File) error {
	times, err := filepath.Abs(dir.timesOf(p))
	if err != nil {
		return err
	}
	line := "exec setsid make --no-print-directory " + p.make
	if p.background {
		line = "GOGC=400 exec .ci/idle make --no-print-directory " + p.make
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Env = append(os.Environ(), "TIMES="+times)
	cmd.Stdout, cmd.Stderr = output, output
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) } // the process group that setsid created
	return cmd.Run()
}

func describeTree() (string, error) {
	out, err := exec.Command("git", "describe", "--always", "--exclude=*", "--abbrev=8", "--dirty="+dirty).Output()
	if err != nil {
		return "", fmt.Errorf("git describe: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}
