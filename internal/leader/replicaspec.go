package leader

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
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
	record, err := OwnershipOf(l, v, guest.UUID, pair).Protect(pair, guest.Host, settings, now)
	if err != nil {
		return nil, 0, explainRefusedSpec(record, guest.Domain, err)
	}
	return l.ExportProtect(record), record.HighestGeneration, nil
}

// Unprotect returns the ledger entries that end the protection of a pair's guest. It returns none for a replicated pair, or if
// the protection has already ended. It returns an error if ending the protection could discard the guest's newest data.
func Unprotect(now time.Time, l *ledger.Ledger, v *ft.View, pair string) ([]ledger.Entry, error) {
	return (&decision{now: now, state: State{Ledger: *l}, view: v}).unprotect(pair)
}

func (d *decision) unprotect(pair string) ([]ledger.Entry, error) {
	record, name := d.record(pair), d.view.Snapshot.Called(pair)
	guestRecord := record.ownership
	if primary := d.ownerships().currentPrimary(guestRecord); primary.isReported() && guestRecord.PrimaryHost == "" {
		guestRecord, _ = guestRecord.Serve(primary.host.Host) // if this is refused, the guest has no primary host to record
	}
	if guestRecord.PrimaryHost == "" || record.Unprotected && record.UUID == guestRecord.UUID {
		return nil, nil
	}
	lost := d.lostReplicas(guestRecord)
	ended, err := guestRecord.Unprotect(d.now, lost...)
	if err != nil {
		return nil, explainRefusedSpec(guestRecord, name, err)
	}
	if host := d.mayHaveMovedTo(guestRecord); host != "" && !slices.Contains(lost, host) {
		return nil, &ft.Fault{
			Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Hint: "try again when it is running; see ftctl status " + text.Shell(name),
			Text: fmt.Sprintf("a switchover of %s was interrupted, so its newest data may be on %s or on %s", name, guestRecord.PrimaryHost, host),
		}
	}
	return d.state.Ledger.ExportUnprotect(ended, lost), nil
}

// lostReplicas returns the hosts that the record lists, and that are known not to have the guest's data.
func (d *decision) lostReplicas(record ownership.Guest) (lost []ft.HostID) {
	for _, host := range record.HostsWith(ownership.Behind, ownership.Current, ownership.MaybePrimary) {
		reported := findInstance(d.ownerships().copies(record.UUID), ft.Instance{Host: host, UUID: record.UUID})
		hasOldDisks := !record.On(host).IsCurrent() && isReporting(reported.host) && reported.staleIn(record)
		if hasOldDisks || !d.mayHaveCopy(host, record.UUID) {
			lost = append(lost, host)
		}
	}
	return lost
}

// mayHaveCopy reports whether a host may still have a copy of a guest. An unreachable host may, unless an operator has declared
// it gone.
func (d *decision) mayHaveCopy(host ft.HostID, uuid string) bool {
	if hv := d.view.Host(host); isReporting(hv) {
		return hv.Guest(uuid) != nil && hv.Guest(uuid).Pair.State() != ft.ReplicaInvalid
	}
	return !d.isForgotten(host)
}

// mayHaveMovedTo returns a host that may have become the primary in an interrupted switchover. It returns an empty string if
// there is none, or if the reports show that the guest has stayed on its primary host.
func (d *decision) mayHaveMovedTo(record ownership.Guest) ft.HostID {
	domainOn := func(h ft.HostID) *ft.Guest {
		return findInstance(d.ownerships().copies(record.UUID), ft.Instance{Host: h, UUID: record.UUID}).guest
	}
	for _, maybePrimary := range record.HostsWith(ownership.MaybePrimary) {
		neitherReports := !isReporting(d.view.Host(maybePrimary)) && !isReporting(d.view.Host(record.PrimaryHost))
		if neitherReports || isPrimary(domainOn(maybePrimary)) || domainOn(record.PrimaryHost).IsReplica() {
			return maybePrimary
		}
	}
	return ""
}

// explainRefusedSpec explains to an operator why a guest's ownership record refuses to be protected or unprotected.
func explainRefusedSpec(record ownership.Guest, name string, err error) error {
	quoted := text.Shell(name)
	switch {
	case errors.Is(err, ownership.ErrTakeover):
		return &ft.Fault{
			Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: fmt.Sprintf("%s has a failover or switchover to %s in progress", name, record.Takeover.To),
			Hint: "try again when that has finished; see ftctl status " + quoted,
		}
	case errors.Is(err, ownership.ErrOnlyReplica):
		host := cmp.Or(append(record.HostsWith(ownership.Current, ownership.MaybePrimary), record.HostsWith(ownership.Behind)...)...)
		return &ft.Fault{
			Code: ft.FaultRefused, Text: fmt.Sprintf("the disk of %s on %s has failed, and only its replica on %s has its data", name, record.PrimaryHost, host),
			Hint: "move it there first: ftctl switch " + quoted + ", or ftctl failover " + quoted,
		}
	}
	return err
}

// unsetMetadata asks the host of each unprotected guest to remove the guest's metadata, and repeats the request until they are
// gone.
func (d *decision) unsetMetadata() {
	before, index := d.state.Unsetting, d.ownerships()
	d.state.Unsetting = map[string]time.Time{}
	due := map[string]reportedInstance{}
	for uuid, guest := range index.guests {
		record := &guest.record
		if record.Spec.Protected || record.Takeover != nil || !d.view.Majority {
			continue
		}
		primary := index.currentPrimary(*record)
		if !primary.isReported() || !isReporting(primary.host) {
			continue
		}
		if open := secondaryMoveInProgress(d.run, record.Pair); open != nil && open.move.Kind == ft.KindUnprotect {
			continue
		}
		d.state.Unsetting[uuid] = cmp.Or(before[uuid], d.now)
		if d.now.Sub(d.state.Unsetting[uuid]) >= unsetResendInterval {
			d.state.Unsetting[uuid] = d.now
			due[uuid] = primary
		}
	}
	for _, uuid := range slices.Sorted(maps.Keys(due)) {
		d.actions = append(d.actions, Action{Unset: instanceOf(due[uuid])})
	}
}

// protectionEnded reports whether an operator has ended the protection of the pair's guest.
func (w *pairOwnership) protectionEnded() bool {
	return w.ownership.UUID != "" && !w.ownership.Spec.Protected
}
