package control

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/stale"
)

// A self-test ("ftctl selftest") creates temporary guests and makes them fail. This file hides those guests from the normal
// status, and removes their records from the ledger (the replicated cluster state) afterwards. A run is the execution of a
// plan.

// userStatus returns the status without the guests of self-tests, which lose their replicas and hosts on purpose. The commands,
// the web UI, the metrics and the notifications all read this status, so a self-test raises no alarm in any of them.
func (l *Controller) userStatus(v ft.View, committed ledger.Ledger) overview.Status {
	s := l.status(v.WithoutSelftests(), committed)
	s.Alarms = slices.DeleteFunc(s.Alarms, func(a ft.Alarm) bool { return ft.IsSelftestPair(a.Pair) })
	if wasForSelftests(committed.Run) {
		s.Run = nil
	}
	return s
}

// wasForSelftests reports whether a run has ended and moved only guests of self-tests. Such a run stays visible while it is
// running, because other plans have to wait for it.
func wasForSelftests(run *ft.Run) bool {
	return run != nil && run.Outcome != ft.RunRunning && run.Plan.OnlySelftests()
}

// SelftestStatus returns the cluster's status including the guests of self-tests.
func (b API) SelftestStatus(context.Context) (overview.Status, error) {
	l, err := b.leading()
	if err != nil {
		return overview.Status{}, err
	}
	return l.status(l.View(), l.Voter.Ledger()), nil
}

// ForgetSelftests deletes the ledger's records of the self-tests' guests that no longer exist on any host.
func (b API) ForgetSelftests(ctx context.Context) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	v := l.View()
	for _, record := range l.Voter.Ledger().FailoverRecords {
		if !ft.IsSelftest(record.UUID) || !stale.Vanished(&v, record.Pair) {
			continue
		}
		// Keep the record of a guest that exists but has not got its metadata yet.
		if slices.ContainsFunc(v.Hosts, func(h ft.HostView) bool { return h.Guest(record.UUID) != nil }) {
			continue
		}
		if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryForget, Target: record.Pair}); err != nil {
			return err
		}
	}
	return nil
}
