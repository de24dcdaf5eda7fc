package ctl

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

const (
	// fenceWithin limits the wait until a host is off. It is enough for two devices that are each asked twice, with
	// some patience.
	fenceWithin = 10 * time.Minute
	// fenceTimeout is the timeout for a test, which waits for the devices' answers.
	fenceTimeout = 25 * time.Second
	// fencesAtOnce limits how many hosts are tested at the same time.
	fencesAtOnce = 8
	// fencedNames limits how many guests are named before a host is switched off.
	fencedNames = 10
)

// fencesAnswer is `ftctl fence --test -o json`.
type fencesAnswer struct {
	Version int              `json:"version"`
	Hosts   []wire.FenceView `json:"hosts"` // the hosts, with the answers of their fence devices
}

const fenceLong = `Switches off a host through its fence devices, such as its management board (see
[[fence]] in ftagent.toml). All guests on that host end: they are listed, and you are
asked. The host counts as off when a device has accepted the command and then reports
that it is off.

After that, guests of the host can start elsewhere at once. To switch the host on again,
use its management board. The leader cannot switch off its own host: use "ftctl leader
transfer" first.

--test switches nothing off. It asks each device for the state of its host, and exits
with 1 if a device does not answer or is wrong, or if a host has none.`

func (a *app) fenceCommand() *cobra.Command {
	var r wire.FenceRequest
	yes := false
	c := &cobra.Command{
		Use:     "fence [HOST]",
		Short:   "Switch off a host, or test the fence devices",
		Long:    fenceLong,
		Example: "  ftctl fence --test\n  ftctl fence host-b --reason \"it hangs\"",
		Args:    maybeArg,

		ValidArgsFunction: a.complete(hostNames),
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&r.Test, "test", false, "only ask the devices for the hosts' state; without HOST, those of all hosts")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	reasonFlag(c, &r.Reason)
	return a.runs(c, func(ctx context.Context, args []string) error {
		if len(args) == 0 && !r.Test {
			return usage(c, "%q: HOST is missing", c.CommandPath())
		}
		if r.Test && !c.Flags().Changed("timeout") {
			a.target.Timeout = fenceTimeout
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		if r.Test {
			return a.testFences(ctx, cl, args)
		}
		r.Host, r.By = ft.HostID(args[0]), a.o.By
		return a.fence(ctx, cl, r, yes)
	})
}

// fence switches a host off.
func (a *app) fence(ctx context.Context, cl Cluster, r wire.FenceRequest, yes bool) error {
	v, err := cl.Fencing(ctx, r.Host)
	if err != nil {
		return err
	}
	if v.Refused != nil {
		return v.Refused
	}
	if err := tellf(a.people(), "%s is %v. %s\n", v.Host, v.State, endWith(v.Guests)); err != nil {
		return fmt.Errorf("write what runs there: %w", err)
	}
	if !yes {
		if err := a.confirm(ctx, fmt.Sprintf("Switch %s off?", v.Host), "nothing was done", "--yes does it without asking"); err != nil {
			return err
		}
	}
	if v, err = cl.Fence(ctx, r); err != nil {
		return err
	}
	if v, err = a.fenced(ctx, cl, v); err != nil {
		return err
	}
	return a.print(v, func(p *page) { p.linef("%s was switched off by %s", v.Host, v.Detail) })
}

// endWith says which guests stop with their host.
func endWith(all []ft.FencedGuest) string {
	if len(all) == 0 {
		return "No guest is known to run there."
	}
	var named []string
	for _, g := range all[:min(len(all), fencedNames)] {
		one := g.Name
		if g.Pair != "" {
			one += fmt.Sprintf(" (%v of %s)", g.Role, g.Pair)
		}
		named = append(named, one)
	}
	if more := len(all) - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%s there, as last reported: %s", countOf(len(all), "guest runs", "guests run"), strings.Join(named, ", "))
}

// fenced waits until a fence has ended.
func (a *app) fenced(ctx context.Context, cl Cluster, v wire.FenceView) (wire.FenceView, error) {
	ctx, cancel := context.WithTimeout(ctx, fenceWithin)
	defer cancel()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		switch v.Phase {
		case ft.FenceOff:
			if !v.Pending() {
				return v, nil
			}
		case ft.FenceFailed:
			return v, &failure{exitFailed, fmt.Sprintf("%s may be on: %s", v.Host, v.Detail), "ftctl fence --test asks all devices"}
		case ft.FenceNone:
			return v, &failure{exitUnavailable, fmt.Sprintf("the leader has changed, and it is not known whether %s is off", v.Host), "say it again"}
		case ft.FenceRunning:
		}
		select {
		case <-ctx.Done():
			return v, &failure{exitUnavailable, fmt.Sprintf("%s is being switched off; the result is not known", v.Host), "ftctl events --kind operator"}
		case <-tick.C:
		}
		next, err := cl.Fencing(ctx, v.Host)
		switch {
		case err == nil:
			v = next
		case !passing(err):
			return v, err
		}
	}
}

// testFences asks the fence devices of one host, or of all hosts.
func (a *app) testFences(ctx context.Context, cl Cluster, args []string) error {
	var hosts []ft.HostID
	for _, h := range args {
		hosts = append(hosts, ft.HostID(h))
	}
	if len(hosts) == 0 {
		s, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		for _, h := range s.Hosts {
			hosts = append(hosts, h.Name)
		}
	}
	v := fencesAnswer{Version: 1, Hosts: make([]wire.FenceView, len(hosts))}
	errs := make([]error, len(hosts))
	var asked sync.WaitGroup
	turn := make(chan struct{}, fencesAtOnce)
	for i, h := range hosts {
		asked.Go(func() {
			turn <- struct{}{}
			defer func() { <-turn }()
			v.Hosts[i], errs[i] = cl.Fence(ctx, wire.FenceRequest{Host: h, Test: true, By: a.o.By})
		})
	}
	asked.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	if err := a.print(v, func(p *page) { p.fences(v.Hosts) }); err != nil {
		return err
	}
	for _, h := range v.Hosts {
		if len(h.Devices) == 0 {
			return &failure{code: exitFailed} // everything is printed
		}
		for _, d := range h.Devices {
			if d.Wrong(h.State) != "" {
				return &failure{code: exitFailed}
			}
		}
	}
	return nil
}

func (p *page) fences(all []wire.FenceView) {
	if len(all) > 0 {
		p.linef("asked by %s", all[0].By)
	}
	g := p.grid("HOST", "DEVICE", "POWER", "NOTES")
	for _, h := range all {
		if len(h.Devices) == 0 {
			g.row(string(h.Host), "-", "-", p.paint(styleWarn, "no fence device: see [[fence]] in ftagent.toml"))
		}
		for _, d := range h.Devices {
			g.row(string(h.Host), d.Agent, d.Power.String(), p.paint(styleBad, d.Wrong(h.State)))
		}
	}
	g.end()
}
