package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// protect gives the restored members their replicas. If that fails for one, it continues with the others.
func (w worker) protect(ctx context.Context) error {
	// The result of the restore replaces that of the protection.
	log := w.Log
	defer func() { w.Log = log }()
	w.Log = func(remark wire.Remark) {
		if remark.Kind != wire.RemarkResult {
			log(remark)
		}
	}
	for _, m := range w.members {
		if m.progress.Halted || w.checkCalledOff(ctx) != nil {
			continue
		}
		err := w.protectRestored(ctx, m)
		m.isProtected = err == nil
		wasToldToStop := w.Cancel != nil && w.Cancel.StopsWork
		if !wasToldToStop && !errors.Is(err, operation.ErrStopped) {
			w.err = cmp.Or(w.err, err)
		}
	}
	w.phase = concluding
	return nil
}

// isRecreated reports whether the guest is a new one that takes the place of its original.
func (one Restoration) isRecreated() bool { return one.Request.New && !one.Copy }

// getsReplicas reports whether the guest is protected after its restore.
func (one Restoration) getsReplicas(s overview.Status) bool {
	return one.isRecreated() || !one.Copy && one.guestIn(s).Pair != ""
}

// protectRestored restores the replicas of a restored guest. The leader creates no replicas during a pause, but an operator who has
// paused the cluster during an incident must still be able to restore a guest. It then only warns.
func (w worker) protectRestored(ctx context.Context, m *member) error {
	if m.Request.Rehearsal != nil { // Its host has seen it running, and the status does not list it among the guests.
		return nil
	}
	if err := w.awaitRunning(ctx, m); err != nil || !m.getsReplicas(w.Status) {
		return err
	}
	if operation.PauseOf(w.Status) != nil {
		w.Warn("%s", m.unprotectedDuringPause())
		return nil
	}
	if err := w.checkCalledOff(ctx); err != nil {
		return err
	}
	g := m.guestIn(w.Status)
	if m.Request.New {
		return w.protectRecreated(ctx, m, g)
	}
	spec := ft.ReplicaSpec{Pair: g.Pair}
	// The leader spares the outdated replica of a guest that is off, and copies all data to another host, unless its host is named.
	oldReplica := m.before.Replica
	hasNoNewReplica := g.State == overview.ServiceOff && cmp.Or(g.Replica, oldReplica) == oldReplica
	if hasNoNewReplica && takesReplicas(w.Status, oldReplica) {
		spec.Host = oldReplica
	}
	return replicas.AddSecondary(ctx, w.leader, w.Run, spec)
}

// protectRecreated gives a new guest the protection that it had at its last restore point.
func (w worker) protectRecreated(ctx context.Context, m *member, g overview.GuestStatus) error {
	s, err := w.leader.Snapshot(ctx)
	if err != nil {
		return err
	}
	guest := &replicas.Guest{
		Request: wire.ProtectRequest{Guest: g.Name, Host: g.Host, Kind: ft.MechanismMirror},
		Spec:    ft.ReplicaSpec{Count: min(max(m.Archived.Wanted, 0), ft.MaxReplicas)},
	}
	guest.Request.Start = m.Archived.Start.RestoredAmong(s.Pairs)
	if m.Deleted != nil {
		guest.Request.Hosts = ft.GuestHosts{Allowed: m.Deleted.AllowedHosts}.Inherited()
	}
	err = replicas.ArrangeOne(ctx, w.leader, w.Run, guest, false)
	if guest.Spec.Pair == "" || !m.Archived.Autostart {
		return err
	}
	return cmp.Or(err, w.Try(ctx, func() error {
		_, err := w.leader.Power(ctx, wire.PowerRequest{Pair: guest.Spec.Pair, Do: wire.PowerAutostart, By: w.By})
		return operation.AgainIf(operation.IsBusy, err, operation.PairChangeTimeout)
	}))
}

// awaitRunning waits until the status shows that a restored guest is running, or is shut off if the request says so.
func (w worker) awaitRunning(ctx context.Context, m *member) error {
	var problem string
	isReady, err := w.Await(ctx, operation.PairChangeTimeout, func() bool {
		g := m.guestIn(w.Status)
		p := operation.PairOf(w.Status, g.Pair)
		switch {
		case !isAsRestored(g, m.Request.StayOff):
			problem = "is not running"
		case p != nil && p.Primary == nil && g.State == overview.ServiceRunning: // The leader has yet to give a lost guest its old settings back.
			problem = "is not protected yet"
		default:
			return true
		}
		return false
	})
	if isReady || err != nil {
		return err
	}
	return exit.New(exit.Failed, m.guest.Name+" is restored, but "+problem, m.statusCommand())
}

// unprotectedDuringPause returns the warning for a guest that is restored during a pause. It explains how the guest gets its
// replicas later.
func (one Restoration) unprotectedDuringPause() string {
	stays := one.Request.Guest + " stays unprotected, because the cluster is paused"
	if !one.Request.New {
		return stays + "; its replicas are resynced after ftctl resume"
	}
	return fmt.Sprintf("%s; run ftctl resume, and then %s", stays, one.protectCommand())
}

// protectCommand returns the command that gives a new guest the protection that it had at its last restore point.
func (one Restoration) protectCommand() string {
	command := "ftctl protect {}"
	if one.Archived.Wanted > 1 {
		command += fmt.Sprint(" --replicas ", min(one.Archived.Wanted, ft.MaxReplicas))
	}
	if priority := one.Archived.Start.Priority; priority != 0 {
		command += fmt.Sprint(" --priority ", priority)
	}
	for _, earlier := range one.Archived.Start.After {
		command += " --after " + text.Shell(earlier)
	}
	if one.Deleted != nil && len(one.Deleted.AllowedHosts) > 0 {
		command += " --allowed-hosts " + text.Shell(one.Deleted.AllowedHosts.String())
	}
	command = text.Command(command, one.Request.Guest)
	if one.Archived.Autostart {
		command += " && " + text.Command("ftctl autostart", one.Request.Guest, "on")
	}
	return command
}

func takesReplicas(s overview.Status, name ft.HostID) bool {
	return isAlive(s, name) && !s.HostsByName()[name].Cordoned
}
