package operation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// resizeTimeout limits the wait for other work on the guest to finish, and for an agent to restart.
const resizeTimeout = 2 * time.Minute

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
		g, err := runningGuest(s, name)
		if err != nil {
			return resp, err
		}
		requestSent = true
		return r.Cluster.Resize(ctx, wire.ResizeRequest{Guest: g.Name, UUID: g.UUID, Host: g.Host, Growth: to, By: r.By})
	})
}

// runningGuest returns the single guest that name refers to. It returns an error if the guest is shut off or down, because a
// resize needs its QEMU.
func runningGuest(s ft.Status, name string) (g ft.GuestStatus, err error) {
	p, err := Lookup(s, name)
	switch found := summary.Find(&s, name); {
	case err != nil:
		return g, err
	case p != nil && p.Mechanism.IsMirroredOrCOLO():
		g = GuestOf(s, p.Name)
	case len(found) == 1 && found[0].Name == name:
		g = *found[0]
	default:
		return g, exit.New(exit.Usage, fmt.Sprintf("%q does not identify a single guest", name), "use virsh blockresize on the host of the intended guest")
	}
	switch {
	case g.State == ft.ServiceOff && p != nil && p.Mechanism.Has(ft.DiskReplica):
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off, and its disks and their replicas can be resized only while it is running", Hint: "ftctl start " + text.Shell(name)}
	case g.State == ft.ServiceOff:
		err = &ft.Fault{Code: ft.FaultRefused, Text: name + " is shut off", Hint: fmt.Sprintf("start it, or use virsh vol-resize on %s", g.Host)}
	case g.State == ft.ServiceDown:
		err = &ft.Fault{Code: ft.FaultUnavailable, Text: name + " is down", Hint: "ftctl status " + text.Shell(name)}
	}
	return g, err
}
