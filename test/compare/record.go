package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// These packages have the recorders.
const (
	scenariosPackage = "test/scenarios"
	simPackage       = "internal/sim/cluster"
)

// simModes maps each kind of simulation to its flags, and simSeeds is how many seeds of each are recorded.
var simModes = map[string]string{
	"plain": "", "hard": "-hard", "sets": "-sets", "wrong-clocks": "-wrong-clocks", "half-broken": "-hard -half-broken",
}

const simSeeds = 10

// recordWithin ends a recorder that hangs. Its own timeout would not, because the patched runtime never interrupts a loop.
const recordWithin = 10 * time.Minute

// crashError means that a recorder has ended without a recording.
type crashError struct{ tree, output string }

func (e *crashError) Error() string { return "the recorder of " + e.tree + " has failed:\n" + e.output }

// subjects returns the names of everything that can be recorded in t.
func (t *tree) subjects() (names []string) {
	files, _ := os.ReadDir(filepath.Join(t.source, scenariosPackage, "testdata")) // Without them, the scenarios count as removed.
	for _, file := range files {
		if name, isList := strings.CutSuffix(file.Name(), ".steps"); isList {
			names = append(names, "scenarios/"+name)
		}
	}
	for mode := range simModes {
		for seed := range simSeeds {
			names = append(names, fmt.Sprintf("sim/%s-%d", mode, seed+1))
		}
	}
	return names
}

// invocation returns the package that records a subject, and the arguments and the environment of its test binary.
func (t *tree) invocation(subject string) (pkg string, args, env []string) {
	// Each process has its own temporary directory, but sees the same path.
	env = []string{"PATH=" + os.Getenv("PATH"), "TZ=UTC", "GOMAXPROCS=1", "TMPDIR=/proc/self/cwd"}
	kind, name, _ := strings.Cut(subject, "/")
	if kind == "scenarios" {
		list := filepath.Join(t.source, scenariosPackage, "testdata", name+".steps")
		return scenariosPackage, []string{"-test.run", "^TestWrittenScenarios$", "-lists", list}, append(env, "GOGC=off", "GOMEMLIMIT=2GiB")
	}
	dash := strings.LastIndex(name, "-")
	args = append([]string{"-test.run", "^TestWholeTrace$", "-from", name[dash+1:]}, strings.Fields(simModes[name[:dash]])...)
	return simPackage, args, append(env, "GOGC=400")
}

// recording returns the normalized recording of a subject from its run with the given number. It plays the subject
// unless that recording is stored.
func (t *tree) recording(ctx context.Context, subject string, number int) (string, error) {
	file := filepath.Join(t.recordings, fmt.Sprintf("%s.%d.txt", subject, number))
	if _, err := os.Stat(file); err != nil {
		if err := t.record(ctx, subject, file); err != nil {
			return "", err
		}
	}
	text, err := os.ReadFile(file)
	return string(text), err
}

// record plays a subject in a process of its own. The file exists afterwards only if the recording is complete.
func (t *tree) record(ctx context.Context, subject, file string) error {
	pkg, args, env := t.invocation(subject)
	binary, err := t.recorders[pkg]()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "record")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // A temporary directory that remains does no harm.
	limited, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	cmd := exec.CommandContext(limited, binary, append(args, "-record", file+".part")...)
	cmd.Dir, cmd.Env = dir, env
	printed, err := cmd.CombinedOutput()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return &crashError{t.name, fmt.Sprintf("%v\n%s", err, printed)}
	}
	return finish(file+".part", file)
}

// finish normalizes the raw recording in the file part, and renames it.
func finish(part, file string) error {
	raw, err := os.ReadFile(part)
	if err != nil {
		return err
	}
	if err := os.WriteFile(part, []byte(normalize(string(raw))), 0o600); err != nil {
		return err
	}
	return os.Rename(part, file)
}
