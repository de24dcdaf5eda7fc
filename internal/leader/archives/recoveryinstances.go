package archives

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A recovery instance is a guest that was started on an archive (a backup server) from a restore point. Once it has run there
// with its networks connected, it may have newer data than the original. From then on only an operator may start the original,
// even after the recovery instance has shut down. An original that runs nevertheless stays protected. RecoveryInstance.Of is
// the UUID of the original.

// recoveryInstancesMax limits what an archive can put into the ledger.
const recoveryInstancesMax = 1000

// RecoveryInstancesToKeep filters the recovery instances that an archive reports. It keeps those that are connected to a
// network, and whose originals the archive may read.
func RecoveryInstancesToKeep(l *ledger.Ledger, reported []ft.RecoveryInstance, opened ft.OpenedGuests) (kept []ft.RecoveryInstance) {
	for _, instance := range reported {
		if instance.Connected && IsInInvitation(l, opened, instance.Of) && len(kept) < recoveryInstancesMax {
			instance.Of, instance.Name = shortLine(instance.Of), shortLine(instance.Name)
			kept = append(kept, instance)
		}
	}
	slices.SortFunc(kept, func(a, b ft.RecoveryInstance) int { return strings.Compare(a.Of+a.Name, b.Of+b.Name) })
	return kept
}

// WithRivals returns a copy of an archive's recovery instances with Rivalled set for each one whose original runs in the
// cluster, or has run there since. stored are the archive's recovery instances in the ledger. Restarting a recovery instance
// clears its flag unless the original is running.
func WithRivals(recoveryInstances, stored []ft.RecoveryInstance, v *ft.View) []ft.RecoveryInstance {
	recoveryInstances = slices.Clone(recoveryInstances)
	for i, instance := range recoveryInstances {
		wasRivalled := slices.ContainsFunc(stored, func(old ft.RecoveryInstance) bool {
			isSame := old.Of == instance.Of && old.Name == instance.Name
			wasRestarted := !old.Running && instance.Running
			return isSame && old.Rivalled && !wasRestarted
		})
		recoveryInstances[i].Rivalled = wasRivalled || slices.ContainsFunc(v.Hosts, func(h ft.HostView) bool { return reported.ServedBy(v, h.Host, instance.Of) })
	}
	return recoveryInstances
}

// publishRecoveryInstances adds an alarm for each of an archive's recovery instances whose original exists in the cluster.
func publishRecoveryInstances(s *overview.Status, archive ft.Archive) {
	for _, instance := range archive.RecoveryInstances {
		i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == instance.Of })
		isReturning := slices.ContainsFunc(s.Restores, func(r ft.RestoreProgress) bool {
			return r.UUID == instance.Of && r.Source.RecoveryInstance == instance.Name && r.IsFinishing()
		})
		if i < 0 || isReturning {
			continue
		}
		guest := &s.Guests[i]
		advice := reasons.KeepOneCopy.With(guest.Name, instance.Name)
		alarm := ft.Alarm{Code: ft.AlarmAway, Pair: cmp.Or(guest.Pair, guest.Name)}
		alarm.Text = reasons.NewerDataOnArchive.With(guest.Name, archive.Name, advice).String()
		if runs := guest.State == overview.ServiceRunning || guest.State == overview.ServicePaused; runs && instance.Running {
			alarm.Code = ft.AlarmRecoveryInstance
			alarm.Text = reasons.RunsAlsoOnArchive.With(guest.Name, "the archive "+archive.Name, advice).String()
		} else if !runs && !instance.Rivalled {
			guest.SetRecovery(overview.RecoveryStatus{}, ft.Reason{})
			away := reasons.AwayOnArchive.With(archive.Name, guest.Name)
			guest.SetReason(away)
			guest.Help = overview.Command{Line: away.Remedy()}
		}
		s.Alarms = append(s.Alarms, alarm)
	}
}
