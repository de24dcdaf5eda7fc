package records

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// This file begins and ends the protection of a guest. Whether a guest is protected is desired state that an operator sets. It
// is first committed to the guest's ownership record in the ledger (the replicated cluster state), which also lists the guest's
// copies and names its primary host. Each host applies the change once it is reachable. After an unprotect, this means removing
// ("unsetting") ftagent's metadata from the guest's libvirt domain.

// UnsetTimeout is the time limit for removing an instance's metadata. For a protected guest, this includes terminating the
// secondary.
const UnsetTimeout = 30 * time.Second

// unsetResendInterval is how long an unprotected guest may keep its metadata before the leader asks its host to remove them. ftctl
// unprotect makes the first request itself.
const unsetResendInterval = 5 * time.Second

// Protect returns the ledger entries that begin the protection of a guest. It also returns the highest generation (replica
// number) that the guest has used so far, above which its new replicas are numbered.
func Protect(now time.Time, l *ledger.Ledger, v *ft.View, pair string, guest ft.Instance, settings ft.PairSettings) ([]ledger.Entry, int, error) {
	if err := CheckStays(l, guest); err != nil {
		return nil, 0, err
	}
	record, err := reported.OwnershipOf(l, v, guest.UUID, pair).Protect(pair, guest.Host, settings, now)
	if err != nil {
		return nil, 0, explainRefusedSpec(record, guest.Domain, err)
	}
	return l.ExportProtect(record), record.HighestGeneration, nil
}

// Unprotect returns the ledger entries that end the protection of a pair's guest. It returns none for a replicated pair, or if
// the protection has already ended. It returns an error if ending the protection could discard the guest's newest data.
func Unprotect(now time.Time, l *ledger.Ledger, v *ft.View, pair string) ([]ledger.Entry, error) {
	return UnprotectIn((&assess.Cluster{Now: now, State: leader.State{Ledger: *l}, View: v}), pair)
}

// UnprotectIn is Unprotect for a caller that already has a Cluster.
func UnprotectIn(c *assess.Cluster, pair string) ([]ledger.Entry, error) {
	record, name := c.Record(pair), c.View.Snapshot.Called(pair)
	guestRecord := record.Ownership
	if primary := c.Index().CurrentPrimary(guestRecord); primary.IsReported() && guestRecord.PrimaryHost == "" {
		guestRecord, _ = guestRecord.Serve(primary.Host.Host) // if this is refused, the guest has no primary host to record
	}
	if guestRecord.PrimaryHost == "" || record.Unprotected && record.UUID == guestRecord.UUID {
		return nil, nil
	}
	lost := lostReplicas(c, guestRecord)
	ended, err := guestRecord.Unprotect(c.Now, lost...)
	if err != nil {
		return nil, explainRefusedSpec(guestRecord, name, err)
	}
	if host := mayHaveMovedTo(c, guestRecord); host != "" && !slices.Contains(lost, host) {
		return nil, reasons.SwitchoverInterrupted.With(name, guestRecord.PrimaryHost, host).Fault(ft.FaultRefused).WithCause(ft.CauseCatchingUp)
	}
	return c.State.Ledger.ExportUnprotect(ended, lost), nil
}

// lostReplicas returns the hosts that the record lists, and that are known not to have the guest's data.
func lostReplicas(c *assess.Cluster, record ownership.Guest) (lost []ft.HostID) {
	for _, host := range record.HostsWith(ownership.Behind, ownership.Current, ownership.MaybePrimary) {
		seen := reported.Find(c.Index().Copies(record.UUID), ft.Instance{Host: host, UUID: record.UUID})
		hasOldDisks := !record.On(host).IsCurrent() && reported.IsReporting(seen.Host) && seen.StaleIn(record)
		if hasOldDisks || !mayHaveCopy(c, host, record.UUID) {
			lost = append(lost, host)
		}
	}
	return lost
}

// mayHaveCopy reports whether a host may still have a copy of a guest. An unreachable host may, unless an operator has declared
// it gone.
func mayHaveCopy(c *assess.Cluster, host ft.HostID, uuid string) bool {
	if hv := c.View.Host(host); reported.IsReporting(hv) {
		return hv.Guest(uuid) != nil && hv.Guest(uuid).Pair.State() != ft.ReplicaInvalid
	}
	return !c.IsForgotten(host)
}

// mayHaveMovedTo returns a host that may have become the primary in an interrupted switchover. It returns an empty string if
// there is none, or if the reports show that the guest has stayed on its primary host.
func mayHaveMovedTo(c *assess.Cluster, record ownership.Guest) ft.HostID {
	domainOn := func(h ft.HostID) *ft.Guest {
		return reported.Find(c.Index().Copies(record.UUID), ft.Instance{Host: h, UUID: record.UUID}).Guest
	}
	for _, maybePrimary := range record.HostsWith(ownership.MaybePrimary) {
		neitherReports := !reported.IsReporting(c.View.Host(maybePrimary)) && !reported.IsReporting(c.View.Host(record.PrimaryHost))
		if neitherReports || reported.IsPrimary(domainOn(maybePrimary)) || domainOn(record.PrimaryHost).IsReplica() {
			return maybePrimary
		}
	}
	return ""
}

// explainRefusedSpec explains to an operator why a guest's ownership record refuses to be protected or unprotected.
func explainRefusedSpec(record ownership.Guest, name string, err error) error {
	switch {
	case errors.Is(err, ownership.ErrTakeover):
		return reasons.TakeoverInProgress.With(name, record.Takeover.To).Fault(ft.FaultRefused).WithCause(ft.CauseCatchingUp)
	case errors.Is(err, ownership.ErrOnlyReplica):
		host := cmp.Or(append(record.HostsWith(ownership.Current, ownership.MaybePrimary), record.HostsWith(ownership.Behind)...)...)
		return reasons.OnlyReplicaHasData.With(name, record.PrimaryHost, host).Fault(ft.FaultRefused)
	}
	return err
}

// UnsetMetadata asks the host of each unprotected guest to remove the guest's metadata, and repeats the request until they are
// gone.
func (u *Updater) UnsetMetadata() {
	before, index := u.State.Unsetting, u.Index()
	u.State.Unsetting = map[string]time.Time{}
	due := map[string]reported.Instance{}
	for uuid, record := range index.Guests() {
		if record.Spec.Protected || record.Takeover != nil || !u.View.Majority {
			continue
		}
		primary := index.CurrentPrimary(*record)
		if !primary.IsReported() || !reported.IsReporting(primary.Host) {
			continue
		}
		if open := reported.SecondaryMoveInProgress(u.Run, record.Pair); open != nil && open.Move.Kind == ft.KindUnprotect {
			continue
		}
		u.State.Unsetting[uuid] = cmp.Or(before[uuid], u.Now)
		if u.Now.Sub(u.State.Unsetting[uuid]) >= unsetResendInterval {
			u.State.Unsetting[uuid] = u.Now
			due[uuid] = primary
		}
	}
	for _, uuid := range slices.Sorted(maps.Keys(due)) {
		u.Request(leader.Action{Unset: reported.InstanceOf(due[uuid])})
	}
}

// CheckStays returns an error if a guest cannot be protected yet, because the running plan migrates it.
//
// Protection ties a guest to its primary host through its ownership record in the cluster state, while a live migration moves
// the guest without updating that record. So neither may begin during the other. If both begin at the same moment, the guest's
// host refuses one of them: see livemigrate.Executor.WhileStaying. In a plan, a live migration is an "unpaired" move.
func CheckStays(l *ledger.Ledger, guest ft.Instance) error {
	to := reported.MigratesTo(l.Run, guest.UUID)
	if to == "" {
		return nil
	}
	return reasons.BeingMigratedByPlan.With(guest.Domain, to, l.Run.Plan.ID).Fault(ft.FaultRefused).WithCause(ft.CauseInPlan)
}
