package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// These constants name the guest that the demo protects, and the place where it initially runs.
const (
	shop     = "shop"
	shopHost = "host-d"
	shopRack = "fd2"
	// firstReplica is the host of the shop's first replica. It is not a voter, because while the shop's rack is off, a guest on
	// one of the two remaining voters would correctly be reported as degraded.
	firstReplica = "host-b"
)

// rackHosts returns the hosts of the shop's rack.
func rackHosts() []ft.HostID { return []ft.HostID{shopHost, "host-c"} }

// brakeWithin is the demo's value of auto.brake_within. After the loss of a rack, the leader waits this long before it creates
// replicas.
const brakeWithin = "2s"

// promotion is the program that promotes the standby of a replicated pair. It does nothing, because the demo's pairs have no
// database.
const promotion = "#!/bin/sh\nexit 0\n"

// stage is the cluster of six hosts on which the story runs. It is either simulated or the lab.
type stage interface {
	// socket returns the socket of a running agent, for ftctl.
	socket() string
	startShop(ctx context.Context) error
	// buy makes the shop write to its disk, and visit queries the shop. Both return the text to show to the user.
	buy(ctx context.Context) (string, error)
	visit(ctx context.Context) (string, error)
	// cut switches off the power of the shop's rack. restore switches it on again, which boots the guests that were not failed
	// over.
	cut(ctx context.Context) error
	restore(ctx context.Context) error
}

// story runs the commands that a user would run, and prints them with their output and a narration.
type story struct {
	stage
	out   io.Writer
	watch *watch
}

// waitAtMost is the timeout for each wait in the story. Emulated guests on a busy machine need most of this time.
const waitAtMost = 3 * time.Minute

// chapter is a part of a story.
type chapter func(story, context.Context) error

// tell waits until the cluster has a leader, and then runs the chapters in order.
func (s story) tell(ctx context.Context, chapters ...chapter) error {
	if err := s.await(ctx, "a leader", settled); err != nil {
		return err
	}
	if err := s.startMonitoring(ctx); err != nil {
		return err
	}
	for _, play := range chapters {
		if err := play(s, ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s story) protect(ctx context.Context) error {
	s.say("1. %s is an ordinary guest on %s, in rack %s. We give it a replica without stopping it.", shop, shopHost, shopRack)
	if err := s.startShop(ctx); err != nil {
		return err
	}
	known := func() error {
		_, err := s.ask(ctx, "protect "+shop+" --dry-run")
		return err
	}
	if err := until(ctx, "the leader to see "+shop, known); err != nil {
		return err
	}
	if err := s.show(ctx, "protect "+shop+" --to "+firstReplica+" --yes"); err != nil {
		return err
	}
	if err := s.await(ctx, shop+" to be protected", protected); err != nil {
		return err
	}
	if err := s.show(ctx, "status "+shop); err != nil {
		return err
	}
	output, err := s.buy(ctx)
	fmt.Fprintln(s.out, output)
	return err
}

func (s story) failOver(ctx context.Context) error {
	began := time.Now()
	if err := s.cut(ctx); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "# 2. Rack %s has lost power. The failover needs no operator.\n", shopRack)
	var output string
	if err := until(ctx, "a response from "+shop, func() (err error) { output, err = s.visit(ctx); return err }); err != nil {
		return err
	}
	s.say("   After %.1f s, %s is running again.", time.Since(began).Seconds(), shop)
	fmt.Fprintln(s.out, output)
	if err := s.await(ctx, "a new replica", protectedElsewhere); err != nil {
		return err
	}
	s.say("   After %.1f s, it is protected again by a new replica in the third rack.\n#    (The leader first waits in case more hosts fail: %s in this demo, %v by default.)",
		time.Since(began).Seconds(), brakeWithin, config.Default().Auto.BrakeWithin)
	return nil
}

func (s story) powerBack(ctx context.Context) error {
	if err := s.restore(ctx); err != nil {
		return err
	}
	if err := s.await(ctx, "the rack's other guests", allRun); err != nil {
		return err
	}
	s.say("3. The rack has power again. We add a second replica, so that %s stays protected if one replica is lost.\n"+
		"#    The new replica replaces the guest's old disks.", shop)
	return s.show(ctx, "protect "+shop+" --replicas 2 --to "+shopHost+" --yes")
}

func (s story) move(ctx context.Context) error {
	s.say("4. We live-migrate the guest back to %s. It stays protected throughout.", shopHost)
	if err := s.show(ctx, "switch "+shop+" --to "+shopHost+" --yes"); err != nil {
		return err
	}
	if err := s.await(ctx, "both replicas", protectedTwice); err != nil {
		return err
	}
	output, err := s.visit(ctx)
	fmt.Fprintln(s.out, output)
	return err
}

func (s story) rebalance(ctx context.Context) error {
	s.say("Six guests each replicate to a standby, as in Fig. 1 of the patent. A standby may take over only when its primary is known to be off.\n" +
		"# These hosts have no fence device that could power them off, so we choose to confirm each failover.")
	if err := s.show(ctx, "config set failover.mode confirm"); err != nil {
		return err
	}
	s.say("Three of the standbys are in their primary's rack. We move them to other racks.")
	if err := s.awaitAlert(ctx, true); err != nil {
		return err
	}
	if err := s.show(ctx, "rebalance --approach swap --yes"); err != nil {
		return err
	}
	if err := until(ctx, "a healthy cluster", func() error { _, err := s.ask(ctx, "check"); return err }); err != nil {
		return err
	}
	return s.awaitAlert(ctx, false)
}

// say prints narration, formatted as a shell comment.
func (s story) say(format string, a ...any) { fmt.Fprintf(s.out, "# "+format+"\n\n", a...) }

// show prints and runs ftctl commands, which write directly to the demo's output. It stops at the first command that fails.
func (s story) show(ctx context.Context, commands ...string) error {
	for _, line := range commands {
		fmt.Fprintf(s.out, "$ ftctl %s\n", line)
		if err := s.ftctl(ctx, s.out, line); err != nil {
			return err
		}
		fmt.Fprintln(s.out)
	}
	return nil
}

// ask runs an ftctl command without showing it, and returns its output.
func (s story) ask(ctx context.Context, line string) (string, error) {
	var output strings.Builder
	if err := s.ftctl(ctx, &output, line); err != nil {
		return "", fmt.Errorf("%w: %s", err, strings.TrimSpace(output.String()))
	}
	return output.String(), nil
}

// ftctl runs the ftctl program that is in the same directory as this executable.
func (s story) ftctl(ctx context.Context, out io.Writer, line string) error {
	program, err := beside("ftctl")
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"--socket", s.socket()}, strings.Fields(line)...)...)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("ftctl %s: %w", line, err)
	}
	return nil
}

// beside returns the path of a program in the directory of this executable.
func beside(name string) (string, error) {
	self, err := os.Executable()
	return filepath.Join(filepath.Dir(self), name), err
}

// await polls the cluster's status until want returns nil. what describes the awaited condition in the timeout error.
func (s story) await(ctx context.Context, what string, want func(overview.Status) error) error {
	return until(ctx, what, func() error {
		status, err := s.ask(ctx, "status -o json")
		return judge(status, err, want)
	})
}

// judge parses text as a JSON status and returns the result of want. If err is not nil, it returns err instead.
func judge(text string, err error, want func(overview.Status) error) error {
	var status overview.Status
	if err == nil {
		err = json.Unmarshal([]byte(text), &status)
	}
	if err != nil {
		return err
	}
	return want(status)
}

// until repeats try until it succeeds.
func until(ctx context.Context, what string, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, waitAtMost)
	defer cancel()
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited %v for %s: %w", waitAtMost, what, err)
		case <-ticker.C:
		}
	}
}

// settled returns nil if there is a leader that has received reports from all six hosts.
func settled(s overview.Status) error {
	if !s.Settled || len(s.Hosts) < len(hosts) {
		return fmt.Errorf("%d hosts are known: %s", len(s.Hosts), s.Unsettled)
	}
	return nil
}

// allRun returns nil if the cluster has settled, all hosts are alive, and all guests are running. Checking the guests is not
// enough, because the guests of a dead host may all run elsewhere.
func allRun(s overview.Status) error {
	for _, h := range s.Hosts {
		if h.State != ft.StateAlive {
			return fmt.Errorf("%s is %v", h.Name, h.State)
		}
	}
	for _, g := range s.Guests {
		if g.State != overview.ServiceRunning {
			return fmt.Errorf("%s is %q", g.Name, g.State)
		}
	}
	return settled(s)
}

// protected returns nil if the shop is running and protected.
func protected(s overview.Status) error {
	if g := shopIn(s); g.State != overview.ServiceRunning || g.Protection != overview.ProtectionLevelProtected {
		return fmt.Errorf("%s is %q and %q: %s", shop, g.State, g.Protection, g.Reason)
	}
	return nil
}

// protectedElsewhere returns nil if the shop is protected, and neither the shop nor its replica is in its original rack.
func protectedElsewhere(s overview.Status) error {
	if g := shopIn(s); slices.Contains(rackHosts(), g.Host) || slices.Contains(rackHosts(), g.Replica) {
		return fmt.Errorf("%s still depends on rack %s", shop, shopRack)
	}
	return protected(s)
}

// protectedTwice returns nil if the shop is protected with two replicas in sync, and no plan is running. A new plan might not
// count the second replica until the plan that resyncs it has finished.
func protectedTwice(s overview.Status) error {
	if s.Run != nil && s.Run.Outcome == ft.RunRunning {
		return fmt.Errorf("plan %s is running", s.Run.Plan)
	}
	if n := ft.CountInSync(shopIn(s).Replicas); n < 2 {
		return fmt.Errorf("%s has %d replicas in sync", shop, n)
	}
	return protected(s)
}

func shopIn(s overview.Status) (status overview.GuestStatus) {
	if i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == shop }); i >= 0 {
		status = s.Guests[i]
	}
	return status
}
