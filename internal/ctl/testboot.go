package ctl

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/disk"
)

// testBoot holds the flags of one run of "ftctl test-boot".
type testBoot struct {
	*app
	timeout time.Duration
	dir     string
}

// testBootAnswer is `ftctl test-boot -o json`.
type testBootAnswer struct {
	Version int `json:"version"`
	savedBoot
	Others []savedBoot `json:"others,omitempty"` // the results for the guest's other replicas. Left out if it has only one.
}

// savedBoot is the outcome of one test boot.
type savedBoot struct {
	wire.TestBoot
	ScreenshotFile string `json:"screenshot_file,omitempty"` // the file with the screenshot. Left out if the guest had no screen.
	ConsoleFile    string `json:"console_file,omitempty"`    // the file with the console output. Left out if there was no output.
}

const testBootLong = `Tests whether a mirrored guest would boot after a failover. The host of each replica boots a
temporary guest, without a network, from the replica's current state. The host waits until the guest
agent responds or --wait expires, and then removes the temporary guest. A screenshot and the console
output are saved in --dir. The real guest is not touched, and stays protected.

The exit code is 1 if the temporary guest fails, or if it has a guest agent channel but the agent does
not respond. Guests with a disk on shared storage are refused.`

func (a *app) testBootCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "test-boot GUEST",
		Short:   "Boot a temporary guest from each replica of a guest",
		Long:    testBootLong,
		Example: "  ftctl test-boot web\n  ftctl test-boot web --wait 5m --dir /var/tmp",
		Args:    oneArg("GUEST"),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	boot := &testBoot{app: a}
	a.changeFlags(c)
	c.Flags().DurationVar(&boot.timeout, "wait", 2*time.Minute, "`TIME` to wait for the guest agent, at most 30m")
	c.Flags().StringVar(&boot.dir, "dir", ".", "`DIRECTORY` for the screenshot and the console")
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		s, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		p, err := operation.LookupPair(s, args[0])
		switch {
		case err != nil:
			return err
		case p.Mechanism.Has(ft.DiskReplica):
			return boot.run(ctx, cl, *p)
		case p.Mechanism.Has(ft.LockStep):
			return exit.New(exit.Refused, p.Called()+" is a COLO pair, so it has no replica to boot", text.Command("ftctl switch", p.Called())+" performs a real switchover to its secondary")
		}
		return exit.New(exit.Refused, p.Called()+" is a replicated pair, so it has no replica to boot", "test it with its application's tools")
	})
}

// run test-boots each replica of a guest in turn, and prints the results. An error for the first replica ends the command. For
// later replicas, an error becomes that replica's result.
func (t *testBoot) run(ctx context.Context, cl Cluster, p overview.PairStatus) error {
	name := p.Called()
	if t.timeout < time.Second || t.timeout > wire.TestBootMax {
		return exit.New(exit.Usage, fmt.Sprintf("--wait %v: want 1s to %v", t.timeout, wire.TestBootMax), "")
	}
	if info, err := os.Stat(t.dir); err != nil || !info.IsDir() {
		return exit.New(exit.Usage, fmt.Sprintf("--dir %q: no such directory", t.dir), "")
	}
	if err := checkWithDryRun(ctx, bindRequest(cl.StartTestBoot, wire.TestBootRequest{Pair: p.Name, WaitS: int64(t.timeout / time.Second)})); err != nil {
		return err
	}
	if len(p.Secondaries) == 0 {
		return exit.New(exit.Refused, fmt.Sprintf("cannot test-boot %s: it has no replica", name), "a test boot needs a protected guest; see ftctl status")
	}
	var all []savedBoot
	for _, replica := range disk.ReplicasToVerify(p) {
		if p.Disallows(replica) {
			t.Warn("the replica on %s is not booted, because that host is not among the allowed hosts of %s", replica, name)
			continue
		}
		result, err := t.boot(ctx, cl, p, replica)
		if err != nil && (len(all) == 0 || ctx.Err() != nil) {
			return err
		} else if err != nil {
			result.TestBoot = wire.TestBoot{Pair: p.Name, Host: replica, Result: wire.TestBootFailed, Error: err.Error()}
		}
		all = append(all, result)
	}
	if len(all) == 0 {
		return exit.New(exit.Refused, fmt.Sprintf("cannot test-boot %s: it has no replica on an allowed host", name), "run ftctl rebalance")
	}
	return t.show(name, all)
}

// boot test-boots the replica on the given host, and saves the screenshot and the console output. An empty host means the
// guest's only replica.
func (t *testBoot) boot(ctx context.Context, cl Cluster, p overview.PairStatus, replica ft.HostID) (savedBoot, error) {
	at := cmp.Or(replica, p.FirstSecondary().Host)
	t.Say("%s boots a temporary guest from the replica of %s, without a network. %s is not affected.", at, p.Called(), p.Called())
	if t.isDryRun {
		return savedBoot{TestBoot: wire.TestBoot{Pair: p.Name, Host: at}}, nil
	}
	result, err := t.await(ctx, cl, p.Name, replica)
	if err != nil {
		return savedBoot{}, err
	}
	base := filepath.Join(t.dir, filepath.Base(p.Name)+"-test-boot-"+time.Now().Format("20060102-150405"))
	if replica != "" {
		base += "-" + filepath.Base(string(replica))
	}
	saved := savedBoot{TestBoot: result, ScreenshotFile: t.save(base+".png", result.Screenshot), ConsoleFile: t.save(base+".txt", result.Console)}
	saved.Screenshot, saved.Console = nil, nil
	return saved, nil
}

// await boots a temporary guest from a replica of a pair, and returns once that guest has been removed. An interrupt ends the test boot.
func (t *testBoot) await(ctx context.Context, cl Cluster, pair string, replica ft.HostID) (boot wire.TestBoot, _ error) {
	request := wire.TestBootRequest{Pair: pair, Replica: replica, WaitS: int64(t.timeout / time.Second), By: t.o.By, Reason: t.target.Reason}
	err := repeatWhile(ctx, disk.IsAgentUnavailable, disk.AgentRestartTimeout, func() (err error) {
		boot, err = cl.StartTestBoot(ctx, request)
		return err
	})
	if host := boot.Host; err == nil {
		t.Say("%s is booting on %s, for at most %v", boot.Domain, host, t.timeout)
		_, _ = pollUntil(ctx, operation.NoLimit, func() bool { // Only an interrupt ends the wait early.
			if boot.Result == wire.TestBootRunning {
				err = repeatWhile(ctx, operation.IsTransient, operation.PairChangeTimeout, func() (err error) {
					boot, err = cl.TestBootOn(ctx, host)
					return err
				})
			}
			return err != nil || boot.Result != wire.TestBootRunning
		})
	}
	switch {
	case ctx.Err() != nil:
		ctx, done := client.CleanupContext(ctx)
		defer done()
		request.WaitS = 0                     // A request without a duration ends the test boot.
		_, _ = cl.StartTestBoot(ctx, request) // If this request fails, the test boot ends when its time is up.
		return boot, exit.New(exit.Interrupted, "interrupted: the test guest is removed", "")
	case err == nil && boot.Pair != pair:
		return boot, exit.New(exit.Failed, "the result is lost: "+string(boot.Host)+" has started another test boot", "")
	}
	return boot, err
}

// show prints the results, and returns the error for exit code 1 if any test boot has failed.
func (t *testBoot) show(guest string, all []savedBoot) error {
	answer := testBootAnswer{Version: 1, savedBoot: all[0], Others: all[1:]}
	if t.isDryRun {
		return t.Result(answer, ui.DryRun)
	}
	err := t.Print(answer, func(page *ui.Page) {
		for _, result := range all {
			page.TestBoot(guest, result.TestBoot, result.ScreenshotFile, result.ConsoleFile)
		}
	})
	if err == nil && slices.ContainsFunc(all, func(b savedBoot) bool { return b.Result != wire.TestBootAnswered && b.Result != wire.TestBootRan }) {
		return exit.Silent(exit.Failed)
	}
	return err
}

// save writes content to file, and returns the file's name. It returns an empty string if content is empty or the write fails.
// A failed write is only a warning, because it does not affect the result of the test.
func (t *testBoot) save(file string, content []byte) string {
	if len(content) == 0 {
		return ""
	}
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Warn("not saved: %v", err)
		return ""
	}
	return file
}
