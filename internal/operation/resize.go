package operation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// resizeTimeout limits the wait for other work on the guest to finish, and for an agent to restart.
const resizeTimeout = 2 * time.Minute

// Resize is the goal of growing a disk of a running guest.
type Resize struct {
	Scope
	Outcome[wire.Resized]
	To wire.Growth `json:"to"`
	// FromBytes is the size that was shown as the current one, or 0 if none was.
	FromBytes uint64 `json:"from_bytes,omitempty"`
}

func (g *Resize) String() string {
	return fmt.Sprintf("grow disk %s of %s to %s", g.To.Disk, g.Names(), phrase.DiskSize(g.To.Bytes, g.FromBytes))
}

func (g *Resize) action() string { return actionResize }

func (g *Resize) details() any { return []uint64{g.FromBytes, g.To.Bytes} }

func (g *Resize) check(ctx context.Context, j *job) (changes bool, err error) {
	guest, err := RunningGuest(j.status, g.Guests[0].key())
	if err != nil {
		return false, err
	}
	now, err := j.Cluster.Resize(api.DryRun(ctx), wire.ResizeRequest{Guest: guest.Name, UUID: guest.UUID, Host: guest.Host, Growth: g.To})
	switch {
	case IsBusy(err): // The run waits.
		return true, nil
	case err == nil && g.FromBytes != 0 && now.FromBytes != g.FromBytes:
		err = changedSince("disk %s of %s now has %s", g.To.Disk, guest.Name, phrase.DiskSize(now.FromBytes, g.FromBytes))
	}
	return now.FromBytes != g.To.Bytes, err
}

func (g *Resize) run(ctx context.Context, j *job) (err error) {
	g.Result, err = j.Resize(ctx, g.Guests[0].key(), g.To)
	return err
}

// Resize grows a disk of the named guest, on whichever host the guest runs. It repeats the request while the guest is busy or
// the outcome is unknown.
func (r *Runner) Resize(ctx context.Context, name string, to wire.Growth) (wire.Resized, error) {
	warned := false
	requestSent := false
	shouldRetry := func(err error) bool {
		f, _ := errors.AsType[*ft.Fault](err)
		unavailable := f != nil && f.Code == ft.FaultUnavailable
		isRetryable := requestSent && (IsBusy(err) || unavailable)
		switch {
		case !isRetryable || warned:
		case f != nil && !f.NotApplied && !IsBusy(err): // The resize may just take longer than the request's timeout.
			r.Report.Warn("no response yet; retrying the request")
		default:
			r.Report.Warn("waiting, because %v", err)
		}
		warned = warned || isRetryable
		return isRetryable
	}
	return retry(ctx, pollSlow, resizeTimeout, shouldRetry, func() (resp wire.Resized, err error) {
		s, err := r.Cluster.Status(ctx)
		if err != nil {
			return resp, err
		}
		g, err := RunningGuest(s, name)
		if err != nil {
			return resp, err
		}
		requestSent = true
		return r.Cluster.Resize(ctx, wire.ResizeRequest{Guest: g.Name, UUID: g.UUID, Host: g.Host, Growth: to, By: r.By})
	})
}

// RunningGuest returns the single guest that name refers to. It returns an error if the guest is shut off or down, because a
// resize needs its QEMU.
func RunningGuest(s ft.Status, name string) (g ft.GuestStatus, err error) {
	p, err := Lookup(s, name)
	switch found := summary.Find(&s, name); {
	case err != nil:
		return g, err
	case p != nil && p.Mechanism.IsMirroredOrCOLO():
		g = GuestOf(s, p.Name)
	case len(found) == 1 && (found[0].Name == name || found[0].UUID == name):
		g = *found[0]
	default:
		return g, exit.New(exit.Usage, fmt.Sprintf("%q does not identify a single guest", name), "use virsh blockresize on the host of the intended guest")
	}
	name = g.Name
	switch {
	case g.State == ft.ServiceOff && p != nil && p.Mechanism.Has(ft.DiskReplica):
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off, and its disks and their replicas can be resized only while it is running", Hint: "ftctl start " + text.Shell(name)}
	case g.State == ft.ServiceOff:
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off", Hint: fmt.Sprintf("start it, or use virsh vol-resize on %s", g.Host)}
	case g.State == ft.ServiceDown:
		err = &ft.Fault{Code: ft.FaultUnavailable, Text: name + " is down", Hint: "ftctl status " + text.Shell(name)}
	}
	return g, PreferRollback(s, g.Pair, err)
}
