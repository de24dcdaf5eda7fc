package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/restores"
)

// A restore brings a guest back from a restore point on an archive (a backup server). A rollback is a restore over the existing
// guest. The client drives it in several requests, from preparing to finishing and closing it, and a host does the work. The
// leader checks each request and passes it on. Before a lost guest is restored, the leader retires the guest's old copies: it
// records in the ledger (the replicated cluster state) that they may never run again.

// Restore checks one step of an administrator's restore or rollback of a guest, and passes it on to the host concerned. A
// request that a host already reports is not sent again.
func (b API) Restore(ctx context.Context, r wire.RestoreRequest) (wire.OperationResponse, error) {
	l, err := b.leading()
	if err != nil {
		return wire.OperationResponse{}, err
	}
	v := l.View()
	if slices.ContainsFunc(l.Restores(&v), func(open ft.RestoreProgress) bool { return open.Request == r.ID }) {
		return wire.OperationResponse{}, nil
	}
	state := l.StateWithRestorePoints(l.Voter.Ledger())
	if err := restores.CheckRestore(time.Now(), state, &v, r); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := restores.CheckOnlyRestore(state, &v, l.ReportedRestores(), r); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := api.StopDryRun(ctx); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := l.makeWayFor(ctx, &v, r); err != nil {
		return wire.OperationResponse{}, err
	}
	if r.Rehearsal != nil {
		member := *r.Rehearsal
		member.BootWaitS = int64(l.cfg().Verify.BootWait.Seconds())
		r.Rehearsal = &member
	}
	if err := l.peers.Restore(ctx, wire.RestoreOrder{RestoreRequest: r, Leader: l.Host, Term: v.Leadership.Term}); err != nil {
		return wire.OperationResponse{}, err
	}
	if r.Do == wire.RestoreClose || r.Do == wire.RestoreRemove {
		l.awaitClosed(ctx, r)
	}
	// Refresh the list now, so that the next status does not warn of a recovery instance that has returned from the archive.
	if r.Do == wire.RestoreClose && r.Source.RecoveryInstance != "" {
		l.RecordRecoveryInstances(ctx, r.Source.Archive)
	}
	if r.Do == wire.RestoreFinish {
		event := ft.Event{Kind: ft.EventOperator, Pair: r.Guest, Host: r.Host, Text: fmt.Sprintf("%s is being restored on %s from %s", r.Guest, r.Host, phrase.RestoreSource(r.Source))}
		if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: r.By}, Events: []ft.Event{event}}); err != nil {
			l.log.Warn().Err(err).Str("event", event.Text).Msg("could not store the event in the cluster state")
		}
	}
	return wire.OperationResponse{Changed: true}, nil
}

// awaitClosed waits briefly until a host no longer reports the restore that it has closed. Otherwise a command that follows at
// once would find the closed restore in the status, and try to complete it instead of beginning its own. After a removal, it also
// waits until the guest is gone.
func (l *Controller) awaitClosed(ctx context.Context, r wire.RestoreRequest) {
	l.awaitReports(ctx, func(v *ft.View) bool {
		if host := v.Host(r.Host); r.Do == wire.RestoreRemove && host != nil && host.Guest(r.UUID) != nil {
			return false
		}
		return !slices.ContainsFunc(l.Restores(v), func(open ft.RestoreProgress) bool { return open.UUID == r.UUID && open.Host == r.Host })
	})
}

// makeWayFor deals with a guest's old copies before a restore request is sent to its host. It retires them before the restore
// finishes. For any other step, it removes an empty replica that is in the way on that host.
func (l *Controller) makeWayFor(ctx context.Context, v *ft.View, r wire.RestoreRequest) error {
	if r.Do == wire.RestoreFinish {
		if entry, needed := new(l.Voter.Ledger()).PassOverLeftClean(r.UUID); needed {
			if err := l.Write(ctx, entry); err != nil {
				return loop.WriteFault(err, "the old copies are recorded as newer than the restore point")
			}
		}
		if entry, needed := restores.RetireAbandonedCopies(l.StateWithRestorePoints(l.Voter.Ledger()), v, r); needed {
			if err := l.Write(ctx, entry); err != nil {
				return loop.WriteFault(err, "the old copies are retired")
			}
		}
		return l.retireCopies(ctx, v, r)
	}
	if removals := restores.EmptyReplicaInTheWay(new(l.Voter.Ledger()), v, r); len(removals) > 0 {
		return l.removeCopies(ctx, removals...)
	}
	return nil
}

// retirementRounds is the maximum number of rounds of entries that retireCopies needs: one to end an open failover, one to
// protect the guest again, and one to retire its copies.
const retirementRounds = 3

// retireCopies returns nil once the ledger allows no old copy of a lost guest to run. Only then may a host define the restored
// guest. Otherwise an old copy on a host that returns could run alongside it.
func (l *Controller) retireCopies(ctx context.Context, v *ft.View, r wire.RestoreRequest) error {
	errTryAgain := reasons.CopiesNotRetiredYet.With(r.Guest).Fault(ft.FaultUnavailable).WithCause(ft.CauseCatchingUp).Unapplied()
	pair := lookup.NewPairNames(v).NameFor(ft.Guest{Name: r.Guest, UUID: r.UUID})
	for range retirementRounds {
		switch round, err := l.writeRetirementRound(ctx, v, r, pair); {
		case errors.Is(err, ledger.ErrSuperseded):
			return errTryAgain
		case err != nil:
			return loop.WriteFault(err, "the old copies are retired")
		case round.isLast && round.entries == 0:
			return nil
		case round.isLast && l.awaitPrimaryHost(ctx, r):
			return l.forgetOldReplicas(ctx, r)
		}
	}
	return errTryAgain
}

// retirementRound is the result of one round of retireCopies.
type retirementRound struct {
	entries int  // the number of entries that the round has written
	isLast  bool // no further entries are needed
}

// writeRetirementRound decides and commits the entries of one round between two steps of the leader. A step that saw only the first
// of them would overwrite the guest's last known state, and no round would succeed.
func (l *Controller) writeRetirementRound(ctx context.Context, v *ft.View, r wire.RestoreRequest, pair string) (round retirementRound, err error) {
	err = l.betweenSteps(ctx, func() error {
		entries, done, err := restores.NextRetirement(time.Now(), l.StateWithRestorePoints(l.Voter.Ledger()), v, r, pair)
		if err != nil {
			return err
		}
		round = retirementRound{entries: len(entries), isLast: done}
		return l.WriteAll(ctx, entries)
	})
	return round, err
}

// forgetOldReplicas rewrites the metadata of a lost guest that is restored on its own host, so that they list no replicas.
// Otherwise that host would resync or remove the retired replicas that the old metadata name. It does nothing for a restore
// that creates a new guest.
func (l *Controller) forgetOldReplicas(ctx context.Context, r wire.RestoreRequest) error {
	if r.New {
		return nil
	}
	ownership := new(l.Voter.Ledger()).Guest(r.UUID, "", nil)
	lastKnown := l.FailoverRecord(ownership.Pair).LastKnown
	guest := ft.Instance{Domain: r.Guest, Host: r.Host, UUID: r.UUID}
	return l.SetPair(ctx, guest, new(lastKnown.Settings.Primary(ownership.Pair, lastKnown.Generation)))
}

// awaitPrimaryHost waits briefly until the ledger has handed the guest over to the host of the restore. It reports whether that
// host has become the guest's primary host.
func (l *Controller) awaitPrimaryHost(ctx context.Context, r wire.RestoreRequest) (isPrimaryHost bool) {
	l.Wake()
	l.awaitReports(ctx, func(*ft.View) bool {
		ownership := new(l.Voter.Ledger()).Guest(r.UUID, "", nil)
		isPrimaryHost = ownership.Takeover == nil && ownership.PrimaryHost == r.Host
		return isPrimaryHost
	})
	return isPrimaryHost
}

// publishRestores adds the restores that are in progress to a status.
func (l *Controller) publishRestores(s *overview.Status, v *ft.View) {
	restores.PublishRestores(s, l.Restores(v))
	if slices.ContainsFunc(s.Restores, ft.RestoreProgress.AwaitsMembers) {
		restores.PublishInterruptedRestores(s, new(l.Voter.Ledger()))
	}
}
