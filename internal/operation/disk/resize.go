package disk

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// resizeTimeout limits the wait for other work on the guest to finish, and for an agent to restart.
const resizeTimeout = 2 * time.Minute

// Resize is the goal of growing a disk of a running guest. Its size is absolute, so its request can safely be repeated.
type Resize struct {
	operation.Scope
	// The result is set by the plan too, which describes the sizes and the replicas in the same way.
	operation.Outcome[wire.Resized]
	To wire.Growth `json:"to"`
	// FromBytes is the size that was shown as the current one, or 0 if none was.
	FromBytes uint64 `json:"from_bytes,omitempty"`

	hasWarned bool
}

// ResizeOf returns the goal of growing a disk of the named guest. If adds is true, to.Bytes is the amount to add to the current size.
func ResizeOf(ctx context.Context, l Leader, r *operation.Run, name string, to wire.Growth, adds bool) (*Resize, error) {
	guest, err := runningGuest(r.Status, name)
	if err != nil {
		return nil, err
	}
	goal := &Resize{Scope: operation.ScopeOfGuests(guest).ByName(), To: wire.Growth{Disk: to.Disk}}
	err = r.Try(ctx, func() error { return goal.retry(r, goal.send(api.DryRun(ctx), l, &r.State)) }) // Without a size, it gets the current one.
	goal.FromBytes, goal.To = goal.Result.Bytes, to
	if adds {
		goal.To.Bytes += goal.FromBytes
	}
	return goal, err
}

func (g *Resize) String() string {
	return fmt.Sprintf("grow %s to %s", g.Disk(), phrase.DiskSize(g.To.Bytes, g.FromBytes))
}

// Action implements operation.Goal.
func (g *Resize) Action() string { return operation.ActionResize }

// Plan is the goal's operation.Planner.
func (g *Resize) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	hasEnded := s.Result(g.Guests[0]) != nil || s.Failure != nil
	if hasEnded {
		return e, nil
	}
	step := operation.Step{Name: "the resize of " + g.Disk(), Kind: operation.Final, Guests: g.Guests}
	step.Do = func(ctx context.Context, r *operation.Run) error { return g.grow(ctx, l, r) }
	err := g.send(api.DryRun(ctx), l, s)
	switch from, isRunning := g.Result.FromBytes, s.Phase == operation.Running; {
	case s.HasBegun(g.Guests[0]), isRunning && from == g.To.Bytes: // Only a repeated request completes an interrupted resize, and records its event.
		step.Kind = operation.Closing
	case operation.IsBusy(err), isRunning && mayPass(err):
		step.Kind = operation.Stoppable
		step.Do = func(_ context.Context, r *operation.Run) error { return g.retry(r, err) }
	case err != nil, from == g.To.Bytes:
		return e, err
	case g.FromBytes != 0 && from != g.FromBytes:
		return e, operation.ChangedSince("%s now has %s", g.Disk(), phrase.DiskSize(from, g.FromBytes))
	}
	e.Add(step)
	e.Question = fmt.Sprintf("Grow %s %s? That cannot be undone.", g.Disk(), g.Sizes())
	return e, nil
}

// Disk names the disk, such as "disk vda of web".
func (g *Resize) Disk() string { return "disk " + g.To.Disk + " of " + g.Names() }

// Sizes describes the growth, such as "from 20 GiB to 30 GiB".
func (g *Resize) Sizes() string {
	return "from " + phrase.DiskSize(g.FromBytes, g.To.Bytes) + " to " + phrase.DiskSize(g.To.Bytes, g.FromBytes)
}

// send sends the request to the guest's current host, and makes the response the goal's result.
func (g *Resize) send(ctx context.Context, l Leader, s *operation.State) error {
	guest, err := runningGuest(s.Status, g.Guests[0].Key())
	if err == nil {
		g.Result, err = l.Resize(ctx, wire.ResizeRequest{Guest: guest.Name, UUID: guest.UUID, Host: guest.Host, Growth: g.To, By: s.By})
	}
	return err
}

func (g *Resize) grow(ctx context.Context, l Leader, r *operation.Run) error {
	if err := r.SendMarked(ctx, g.Guests[0], func() error { return g.send(ctx, l, &r.State) }); err != nil {
		return g.retry(r, err)
	}
	r.Record(g.Guests[0], g.Disk()+" has "+phrase.DiskSize(g.To.Bytes, g.FromBytes))
	return nil
}

// retry has a request repeated if the guest is busy, or if its outcome is unknown.
func (g *Resize) retry(r *operation.Run, err error) error {
	switch {
	case !mayPass(err):
		return err
	case g.hasWarned:
	case operation.IsBusy(err) || ft.NotApplied(err):
		r.Warn("waiting, because %v", err)
	default: // The resize may just take longer than the request's timeout.
		r.Warn("no response yet; retrying the request")
	}
	g.hasWarned = true
	r.IfInterrupted("interrupted: the resize continues if it has already begun", text.Command("ftctl status", g.Names()))
	return operation.Again(err, resizeTimeout)
}

// mayPass reports whether a request has failed because the guest is busy, or because an agent has not answered.
func mayPass(err error) bool { return operation.IsBusy(err) || ft.HasCode(err, ft.FaultUnavailable) }

// runningGuest returns the single guest that name refers to. It returns an error if the guest is shut off or down, because a
// resize needs its QEMU.
func runningGuest(s overview.Status, name string) (g overview.GuestStatus, err error) {
	p, err := operation.Lookup(s, name)
	switch found := summary.Find(&s, name); {
	case err != nil:
		return g, err
	case p != nil && p.Mechanism.IsMirroredOrCOLO():
		g = operation.GuestOf(s, p.Name)
	case len(found) == 1 && (found[0].Name == name || found[0].UUID == name):
		g = *found[0]
	default:
		return g, exit.New(exit.Usage, fmt.Sprintf("%q does not identify a single guest", name), "use virsh blockresize on the host of the intended guest")
	}
	name = g.Name
	switch {
	case g.State == overview.ServiceOff && p != nil && p.Mechanism.Has(ft.DiskReplica):
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off, and its disks and their replicas can be resized only while it is running", Hint: text.Command("ftctl start", name)}
	case g.State == overview.ServiceOff:
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off", Hint: fmt.Sprintf("start it, or use virsh vol-resize on %s", g.Host)}
	case g.State == overview.ServiceDown:
		err = &ft.Fault{Code: ft.FaultUnavailable, Text: name + " is down", Hint: text.Command("ftctl status", name)}
	}
	return g, operation.PreferRollback(s, g.Pair, err)
}
