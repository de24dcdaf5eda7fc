package main

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"ftagent/internal/base/tier"
	"ftagent/internal/ctl"
)

var rewrite = flag.Bool("rewrite", false, "renew the expected output in testdata/script")

func TestMain(m *testing.M) {
	version = "dev" // normally set by make
	testscript.Main(m, map[string]func(){"ftctl": func() { os.Exit(run(ctl.Options{OnResult: saveResult})) }})
}

// TestScripts runs testdata/script. In addition to testscript's own commands there are
//
//	exits CODE ftctl ARGS…   runs it and checks the exit code
//	agent [OPTION…] FILE     starts an agent on agent.sock that sees this snapshot
//	asked METHOD [WANT…]     checks the requests of this kind that have reached it
//	watched                  waits until somebody follows a plan
//	prints FILE ftctl ARGS…  checks the output against the file, as for documents
//	stepped                  advances the running plan by one step
func TestScripts(t *testing.T) {
	tier.Check(t)
	results := t.TempDir()
	t.Cleanup(func() { validateResults(t, results) }) // The scripts run in parallel, after this function has returned.
	params := scripts("testdata/script", *rewrite)
	setup := params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv(resultsVariable, results)
		return setup(env)
	}
	testscript.Run(t, params)
}

func scripts(dir string, rewrite bool) testscript.Params {
	return testscript.Params{
		Dir:                 dir,
		UpdateScripts:       rewrite,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("NO_COLOR", "")
			env.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise each command takes a second longer with -race
			env.Setenv("GOGC", "400")                 // with the next line, this saves a fifth of each command's CPU time
			env.Setenv("GOMAXPROCS", "1")
			env.Setenv("SUDO_USER", "ann")
			env.Setenv("TZ", "UTC")
			env.Values[agentKey{}] = newAgent()
			for _, name := range []string{"swap.json", "move.json", "deadhost.json", "three.json"} {
				data, err := os.ReadFile(filepath.Join("testdata", name))
				if err != nil {
					return err
				}
				if err := os.WriteFile(filepath.Join(env.WorkDir, name), data, 0o644); err != nil {
					return err
				}
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":   exits,
			"agent":   startAgent,
			"asked":   asked,
			"watched": watched,
			"stepped": stepped,
			"prints":  prints,
		},
	}
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE program [args...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}
