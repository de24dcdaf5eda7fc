package host

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// PowerGuest handles the leader's request to start, stop or reboot a guest on this host, or to change its autostart setting. It
// does not wait for exclusive access from the guest's worker, because an operator can do the same with virsh at any moment. The
// exception is autostart, which changes the metadata.
func (h *Host) PowerGuest(ctx context.Context, peer ft.HostID, o wire.PowerOrder) error {
	if !h.Protects() {
		return h.noProtection()
	}
	if err := h.o.Leader.Admit(o.Term); err != nil {
		return err
	}
	if err := h.o.Leader.RequireLeader(peer, "starts and stops guests"); err != nil {
		return err
	}
	g, err := h.o.Libvirt.Guest(ctx, o.UUID)
	if err != nil {
		return err
	}
	g = h.workers.WithCrash(g)
	refuse := func(why, hint string, reasonCodes ...string) error {
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s %s on %s", g.Name, why, h.o.Name), Hint: hint, ReasonCodes: reasonCodes}
	}
	defer h.o.Leader.ReportSoon()
	switch {
	case !isProtectedPrimary(g) || g.Pair.Name != o.Pair:
		return refuse("does not have its newest data", text.Command("ftctl status", g.Name))
	case o.Do.SetsAutostart():
		return protect.RefuseIfBusy(g.Name, h.workers.Do(ctx, g.UUID, worker.Command, func(ctx context.Context) error {
			return h.engine.SetAutostart(ctx, g.UUID, o.Do == wire.PowerAutostart)
		}))
	case h.isBeingRestored(g.UUID):
		return refuse("is being restored", text.Command("ftctl status", g.Name))
	// The guest has a process, but is paused or suspended.
	case o.Do != wire.PowerDestroy && g.State.Active() && h.leases.AsReported(g).Stopped != ft.StopNone:
		lossless := fmt.Sprintf("to lose no data, run %s there", text.Command("virsh resume", g.Name))
		lossy := fmt.Sprintf("%s powers it off, which loses any data that it has not flushed", text.Command("ftctl stop {} --force", g.Name))
		return refuse(fmt.Sprint("is ", g.Stopped), wire.LosslessFirst(lossless, lossy), reasons.StoppedOnPurpose.Code)
	case o.Do == wire.PowerStart:
		return h.runPowerAction(ctx, g, func(ctx context.Context, _ string) error { return h.leases.StartForOperator(ctx, g) })
	case o.Do == wire.PowerReboot:
		return h.runPowerAction(ctx, g, h.o.Libvirt.Reboot)
	case o.Do != wire.PowerShutdown && o.Do != wire.PowerDestroy:
		return refuse(fmt.Sprintf("was sent the unknown action %q", o.Do), "upgrade ftagent there")
	}
	h.leases.CancelStart(ctx, g)
	if !g.State.Active() {
		return nil
	}
	switch {
	case g.Transient:
		return refuse("is transient, so stopping it would delete its definition", "use virsh there")
	case o.Do == wire.PowerDestroy:
		return h.runPowerAction(ctx, g, h.o.Libvirt.Destroy)
	}
	return h.runPowerAction(ctx, g, h.o.Libvirt.Shutdown)
}

// powerAnswerTimeout is how long we wait for a power action before we answer the request. It is shorter than ftctl's timeout.
const powerAnswerTimeout = 7 * time.Second

// runPowerAction runs a power action in the background, because the action may take a minute and has its own deadline. It returns the
// action's error if the action finishes within powerAnswerTimeout. Otherwise it returns nil, and only the guest's state shows the
// result.
func (h *Host) runPowerAction(ctx context.Context, g ft.Guest, call func(ctx context.Context, uuid string) error) error {
	result := make(chan error, 1)
	go func() {
		err := call(context.WithoutCancel(ctx), g.UUID)
		if err != nil {
			h.o.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest could not be started or stopped")
		}
		if err != nil && ft.CauseOf(err) != ft.CauseCannotStart { // A CauseCannotStart fault already names the guest and the host.
			err = fmt.Errorf("%s on %s: %w", g.Name, h.o.Name, err)
		}
		result <- err
	}()
	actionErr, err := clock.Receive(ctx, powerAnswerTimeout, result)
	return cmp.Or(actionErr, err)
}
