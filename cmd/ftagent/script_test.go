package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"ftagent/internal/machine/virt/daemon"
)

func TestMain(m *testing.M) {
	packageRoot = "/nonexistent"
	testscript.Main(m, map[string]func(){
		"ftagent": func() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) },
	})
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script", RequireExplicitExec: true,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"voter": startVoter, "recovered": checkRecovered},
		Setup: func(env *testscript.Env) error {
			env.Values[voterKey{}] = new(*voter)
			return nil
		},
		// [native]: this build has the native driver.
		Condition: func(cond string) (bool, error) {
			if cond != "native" {
				return false, fmt.Errorf("no such condition")
			}
			return slices.Contains(daemon.Drivers(), daemon.DriverNative), nil
		},
	})
}
