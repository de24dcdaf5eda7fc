package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"ftagent/internal/base/atomicfile"
)

// outcome says whether a piece has passed, has failed or has not run.
type outcome string

const (
	notRun outcome = "not run"
	passed outcome = "passed"
	failed outcome = "FAILED"
)

// result is the stored result of a piece.
type result struct {
	Outcome outcome       `json:"outcome"`
	Commit  string        `json:"commit"` // ends with "-dirty" if the tree had uncommitted changes
	Took    time.Duration `json:"took_ns"`
	Log     string        `json:"log"`
}

const dirty = "-dirty"

// replaces reports whether r should overwrite an earlier result. A flaky test is a bug, so a pass replaces a failure only if it
// is from a different commit.
func (r result) replaces(earlier result) bool {
	isSameCommit := r.Commit == earlier.Commit || r.Commit == earlier.Commit+dirty
	return earlier.Outcome != failed || r.Outcome == failed || !isSameCommit
}

// results is the directory that holds the result and the logs of each piece.
type results string

func (dir results) file(p piece, ending string) string {
	return filepath.Join(string(dir), strings.ReplaceAll(p.name, "/", "-")+ending)
}

// timesOf returns the directory in which a piece's runs of go test record their times.
func (dir results) timesOf(p piece) string {
	return results(filepath.Join(string(dir), "times")).file(p, "")
}

func (dir results) of(p piece) (r result, err error) {
	content, err := os.ReadFile(dir.file(p, ".json"))
	if errors.Is(err, fs.ErrNotExist) {
		return result{Outcome: notRun}, nil
	}
	if err := errors.Join(err, json.Unmarshal(content, &r)); err != nil {
		return r, fmt.Errorf("%s: %w", dir.file(p, ".json"), err)
	}
	return r, nil
}

func (dir results) record(p piece, r result) error {
	earlier, err := dir.of(p)
	if err != nil || !r.replaces(earlier) {
		return err
	}
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(dir.file(p, ".json"), content, 0o644)
}

var errNotPassed = errors.New("not every piece has passed")

// table prints a line for each piece, with the failures last. It returns errNotPassed unless all have passed.
func (dir results) table(out io.Writer, pieces []piece) error {
	lines := map[outcome][]string{}
	for _, p := range pieces {
		r, err := dir.of(p)
		if err != nil {
			return err
		}
		line := fmt.Sprintf("%s\t%s", r.Outcome, p.name)
		if r.Outcome != notRun {
			line += fmt.Sprintf("\t%s\t%v", r.Commit, r.Took.Round(time.Second))
		}
		if r.Outcome == failed {
			line += "\t" + r.Log
		}
		lines[r.Outcome] = append(lines[r.Outcome], line+"\n")
	}
	columns := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, group := range []outcome{notRun, passed, failed} {
		fmt.Fprint(columns, strings.Join(lines[group], ""))
	}
	fmt.Fprintf(columns, "%d passed, %d failed, %d not run\n", len(lines[passed]), len(lines[failed]), len(lines[notRun]))
	if err := columns.Flush(); err != nil || len(lines[passed]) == len(pieces) {
		return err
	}
	return errNotPassed
}
