package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// verdict is the result of comparing one subject.
type verdict string

const (
	same      verdict = "same"
	different verdict = "different"
	added     verdict = "added"    // only the working tree has the subject
	removed   verdict = "removed"  // only the base has the subject
	unsteady  verdict = "unsteady" // two recordings of the base differ, so a difference proves nothing
	crashed   verdict = "crashed"  // a recorder has panicked or hung
)

// shownLines is how much of each diff is printed. Later differences often follow from the first one.
const shownLines = 40

// source is where recordings come from. It is a *tree except in tests.
type source interface {
	subjects() []string
	recording(ctx context.Context, subject string, number int) (string, error)
}

// comparison compares two trees, and writes the differences to the directory diffs.
type comparison struct {
	base, working source
	diffs         string
}

// judge compares one subject, and returns the lines to print below its verdict. An error means that no other subject can be compared
// either, for example because a tree does not compile.
func (c comparison) judge(ctx context.Context, subject string) (v verdict, details string, err error) {
	switch {
	case !slices.Contains(c.base.subjects(), subject):
		return added, "", nil
	case !slices.Contains(c.working.subjects(), subject):
		return removed, "", nil
	}
	v, details, err = c.judgeRecordings(ctx, subject)
	if crash, ok := errors.AsType[*crashError](err); ok {
		return crashed, excerpt(crash.Error()), nil
	}
	return v, details, err
}

func (c comparison) judgeRecordings(ctx context.Context, subject string) (verdict, string, error) {
	after, err := c.working.recording(ctx, subject, 1)
	if err != nil {
		return "", "", err
	}
	before, err := c.base.recording(ctx, subject, 1)
	if err != nil {
		return "", "", err
	}
	if before == after {
		return same, sharedFailure(before), nil
	}
	again, err := c.base.recording(ctx, subject, 2)
	if err != nil {
		return "", "", err
	}
	if again != before {
		details, err := c.diff(ctx, subject, before, again, "base again")
		return unsteady, details, err
	}
	details, err := c.diff(ctx, subject, before, after, "working tree")
	return different, details, err
}

// sharedFailure returns a note if a recording is that of a failed test, whose later steps were not compared.
func sharedFailure(recording string) string {
	_, failure, hasFailed := strings.Cut(recording, "\nFAILED: ")
	if !hasFailed {
		return ""
	}
	failure, _, _ = strings.Cut(failure, "\n")
	return excerpt("It fails in both trees: " + failure)
}

// diff stores the difference between the recording of the base and another one, and returns its beginning.
func (c comparison) diff(ctx context.Context, subject, base, other, label string) (string, error) {
	path := filepath.Join(c.diffs, subject)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	if err := errors.Join(os.WriteFile(path+".old", []byte(base), 0o600), os.WriteFile(path+".new", []byte(other), 0o600)); err != nil {
		return "", err
	}
	// The heading of each hunk is the command or the ledger entry to which it belongs.
	cmd := exec.CommandContext(ctx, "diff", "-a", "-u", "-F", "^[$?] ", "-F", "^ledger ", "--label", "base", "--label", label, path+".old", path+".new")
	text, err := cmd.Output()
	if len(text) == 0 { // diff exits with 1 when it has found a difference.
		return "", fmt.Errorf("the recordings of %s were not compared: %w", subject, err)
	}
	return excerpt(string(text)) + "    The whole diff is in " + path + ".diff\n", os.WriteFile(path+".diff", text, 0o600)
}

// excerpt returns the first lines of a text, indented.
func excerpt(text string) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if len(lines) > shownLines {
		lines = append(lines[:shownLines], fmt.Sprintf("... and %d more lines", len(lines)-shownLines))
	}
	return "    " + strings.Join(lines, "\n    ") + "\n"
}
