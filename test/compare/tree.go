package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// recorderFile exists in every commit that can be recorded.
const recorderFile = "test/scenarios/record_test.go"

// tree is a source tree whose subjects can be recorded. All of its paths are absolute.
type tree struct {
	name       string // for messages
	source     string
	recordings string
	// recorders maps a package to the function that builds its test binary, once, and returns the path.
	recorders map[string]func() (string, error)
}

// toolchain builds recorders with the patched runtime.
type toolchain struct{ goroot, overlay string }

// method has the files of this program that influence a recording.
//
//go:embed normalize.go record.go runtime.go testdata/steady.go
var method embed.FS

// methodID identifies how recordings are made. Stored recordings are valid only while it is the same.
func methodID() string {
	digest := sha256.New()
	digest.Write([]byte(runtime.Version()))
	_ = fs.WalkDir(method, ".", func(name string, _ fs.DirEntry, _ error) error { // Embedded files cannot fail.
		text, _ := method.ReadFile(name) // A directory has no text.
		digest.Write(text)
		return nil
	})
	return fmt.Sprintf("%.4x", digest.Sum(nil))
}

// prepareTrees extracts the base into scratch, and deletes the previous recordings of the working tree.
func prepareTrees(ctx context.Context, revision, scratch string) (base, working *tree, err error) {
	source := filepath.Join(scratch, "base")
	commit, err := extract(ctx, revision, source)
	if err != nil {
		return nil, nil, err
	}
	var tools toolchain
	if tools.goroot, err = output(exec.CommandContext(ctx, "go", "env", "GOROOT")); err != nil {
		return nil, nil, err
	}
	if tools.overlay, err = writeOverlay(tools.goroot, scratch); err != nil {
		return nil, nil, err
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, nil, err
	}
	results := filepath.Join(root, resultsDir)
	base = &tree{name: commit, source: source, recordings: filepath.Join(results, commit+"-"+methodID())}
	working = &tree{name: "the working tree", source: root, recordings: filepath.Join(results, "working")}
	base.recorders = tools.recorders(ctx, base, filepath.Join(working.recordings, "bin", "base"))
	working.recorders = tools.recorders(ctx, working, filepath.Join(working.recordings, "bin", "working"))
	return base, working, os.RemoveAll(working.recordings)
}

// extract writes the files of a revision to the new directory dir, and returns the name of its commit.
func extract(ctx context.Context, revision, dir string) (string, error) {
	commit, err := output(exec.CommandContext(ctx, "git", "rev-parse", "--verify", "--short=12", "--end-of-options", revision+"^{commit}"))
	if err != nil {
		return "", fmt.Errorf("%q is not a commit: %w", revision, err)
	}
	if _, err := output(exec.CommandContext(ctx, "git", "cat-file", "-e", commit+":"+recorderFile)); err != nil {
		return "", fmt.Errorf("commit %s is older than the recorder, and cannot be compared; choose a BASE that has %s", commit, recorderFile)
	}
	if _, err := output(exec.CommandContext(ctx, "git", "archive", "-o", dir+".tar", commit)); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	_, err = output(exec.CommandContext(ctx, "tar", "-xf", dir+".tar", "-C", dir))
	return commit, errors.Join(err, os.Remove(dir+".tar"))
}

// recorders returns the functions that build the recorders of t into dir. A base whose recordings exist is therefore never built.
func (tools toolchain) recorders(ctx context.Context, t *tree, dir string) map[string]func() (string, error) {
	all := map[string]func() (string, error){}
	for _, pkg := range []string{scenariosPackage, simPackage} {
		all[pkg] = sync.OnceValues(func() (string, error) {
			fmt.Fprintf(os.Stderr, "Compiling %s of %s. The first build can take a few minutes.\n", pkg, t.name)
			binary := filepath.Join(dir, filepath.Base(pkg))
			build := exec.CommandContext(ctx, filepath.Join(tools.goroot, "bin", "go"),
				"test", "-c", "-trimpath", "-buildvcs=false", "-vet=off", "-overlay", tools.overlay, "-o", binary, "./"+pkg)
			build.Dir = t.source
			build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOTOOLCHAIN=local") // Another toolchain would ignore the overlay.
			_, err := output(build)
			return binary, err
		})
	}
	return all
}

// output runs a command, and returns its standard output without surrounding space. An error includes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", filepath.Base(cmd.Path), cmd.Args[1], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(stdout)), nil
}
