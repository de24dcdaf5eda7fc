package leases

import (
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/view"
)

// This file decides the leader's answer when a host asks for permission to run a protected guest (a lease request). The answer
// comes from the guest's ownership record in the ledger, the replicated cluster state. That record names the primary host,
// which may run the guest, and the takeover (failover or switchover) that is in progress, if any. A copy is "superseded" once
// another host has taken over.
//
// Two flags change the meaning of a request. Standalone asks to continue without the replicas, which marks them as outdated.
// Down means that the guest is not running yet.

// Claim is a host's request for permission to run a guest, together with the guest's records in the ledger.
type Claim struct {
	wire.LeaseRequest
	now    time.Time
	ledger *ledger.Ledger
	view   func() *ft.View // needs only the result of BuildHosts
	guest  ownership.Guest
	record ft.FailoverRecord // the record under the pair's name; it may belong to another guest of that name
}

// errTakeoverOpen tells a host to repeat its request, because the outcome of a takeover is still open.
var errTakeoverOpen = reasons.TakeoverOpen.With().Fault(ft.FaultUnavailable)

// NewClaim looks up the guest of a lease request by its UUID. view is not called for the usual request from a guest's primary
// host.
func NewClaim(now time.Time, l *ledger.Ledger, q wire.LeaseRequest, view func() *ft.View) Claim {
	holder := q.Instance
	record, stored := l.StoredGuest(holder.UUID)
	if !stored {
		record = l.Import(holder.UUID, holder.Pair, []ownership.Sighting{{Host: holder.Host, Role: ft.RolePrimary, Generation: holder.Generation}})
	}
	// The standby of a replicated pair has no ownership record. It only asks for confirmation of its promotion.
	if failoverRecord := l.FailoverRecord(holder.Pair); failoverRecord.Replicated && failoverRecord.UUID == holder.UUID && failoverRecord.FailoverInProgress() {
		promotion := ownership.Takeover{To: failoverRecord.Failover.To, Generation: failoverRecord.Failover.Generation, Committed: true}
		record = ownership.Guest{UUID: holder.UUID, Pair: holder.Pair, Takeover: &promotion}
	}
	q.Instance.Pair = record.Pair
	return Claim{LeaseRequest: q, now: now, ledger: l, view: view, guest: record, record: l.FailoverRecord(record.Pair)}
}

// Record returns the failover record that the leader sends to the host with its answer.
func (c Claim) Record() ft.FailoverRecord { return c.ledger.Projection(c.guest) }

// Decide returns the answer to the claim, and the ledger entries that must be committed before the answer is sent. This order
// makes a lease and a failover exclude each other: the ledger rejects a failover that was decided before these entries.
//
// If the answer is not a grant, or the ledger rejects one of the entries, the caller must answer with the result of Refused on
// the ledger as it is then. After an error, the host must repeat its request.
func (c Claim) Decide() (ft.LeaseDecision, []ledger.Entry, error) {
	holder := c.Instance
	switch {
	case c.Started && c.isReportedOff(): // Without the note, the guest would count as stopped on purpose.
		return ft.LeaseWait, nil, reasons.StartUnreported.With(holder.Host).Fault(ft.FaultUnavailable).Unapplied()
	case c.Down && holder.StartNote != ft.StartNote{}:
		return ft.LeaseWait, []ledger.Entry{ledger.NoteStart(holder)}, nil
	case holder.StartNote.IsOpen() && (c.guest.Takeover != nil || !c.Rival().IsZero()): // libvirt must not start the guest
		return ft.LeaseWait, nil, nil
	case c.guest.IsTarget(holder.Host, holder.Generation) && !c.Standalone:
		return c.decideForTarget()
	case c.Down && !c.Standalone, c.guest.Superseded(holder.Host, holder.Generation):
		return c.refuse()
	case c.Down && !c.Rival().IsZero(): // the host must not start the guest
		return ft.LeaseWait, nil, nil
	case !c.guest.Spec.Protected && c.guest.MayRun(holder.Host, holder.Generation) == nil: // the guest is unprotected, so no replica can take over
		return ft.LeaseGranted, nil, nil
	}
	e := ledger.Entry{Kind: ledger.EntryServe, Instance: &holder}
	if c.Standalone {
		e.Kind = ledger.EntryStandalone
	}
	switch _, err := ledger.Requested(c.guest, c.record, e); {
	case errors.Is(err, ownership.ErrOnlyReplica):
		return ft.LeaseWait, nil, nil
	case err != nil:
		return c.refuse()
	case !c.hostHasGuest():
		return ft.LeaseWait, nil, reasons.ClaimedGuestUnreported.With(holder.Host).Fault(ft.FaultUnavailable).Unapplied()
	case c.nameIsTaken(): // the guest has no record of its own, so none of its replicas can take over
		return ft.LeaseGranted, nil, nil
	case c.hasNamesake(): // the other guest is gone, so its record is replaced
		return ft.LeaseGranted, []ledger.Entry{{Kind: ledger.EntryForget, Target: holder.Pair}, e}, nil
	}
	return ft.LeaseGranted, []ledger.Entry{e}, nil
}

// decideForTarget answers the target host of the open takeover. If the guest is not running there yet, the target is asking
// whether its request to start the guest is still valid. It must wait while it counts as dead, because the leader may be
// abandoning the takeover at this moment. It must also wait while another host reports the guest as active. In both cases a
// start could make the guest run twice.
func (c Claim) decideForTarget() (ft.LeaseDecision, []ledger.Entry, error) {
	holder, f := c.Instance, c.record.Failover
	switch {
	case !c.Down && errors.Is(c.guest.MayRun(holder.Host, holder.Generation), ownership.ErrTakeover): // the takeover is not committed yet
		return ft.LeaseGranted, []ledger.Entry{{Kind: ledger.EntryCommit, Failover: f}}, nil
	case !c.Down:
	case reported.OrDead(c.view().Host(holder.Host), holder.Host).State == ft.StateDead:
		return ft.LeaseWait, nil, errTakeoverOpen
	case !f.Switch && assess.RivalHostOf(c.view(), reported.OwnershipOf(c.ledger, c.view(), holder.UUID, holder.Pair), *f) != "":
		return ft.LeaseWait, nil, errTakeoverOpen
	}
	return ft.LeaseGranted, nil, nil
}

// refuse answers a request that the ownership record does not grant. A deposed leader must not cause a guest to be paused or
// terminated, so refuse first returns an empty entry, whose commit proves that this leader still has a majority. No entry is
// needed for a guest that is down, or that is already paused and only has to keep waiting; such a guest asks every second.
func (c Claim) refuse() (ft.LeaseDecision, []ledger.Entry, error) {
	answer, err := c.Refused()
	if err != nil || c.Down {
		return answer, nil, err
	}
	if answer == ft.LeaseWait && c.isPaused() {
		return answer, nil, nil
	}
	return ft.LeaseWait, []ledger.Entry{{Kind: ledger.EntryObserved}}, nil
}

func (c Claim) isPaused() bool {
	hv := c.view().Host(c.Instance.Host)
	if hv == nil || !hv.Known {
		return false
	}
	g := hv.Guest(c.Instance.UUID)
	return g != nil && g.State == ft.GuestPaused
}

// Refused returns the answer to a request that changes nothing in the ledger. A superseded host always gets a decision instead
// of an error. Otherwise its guest would never be paused, and would keep the next replica from taking over.
func (c Claim) Refused() (ft.LeaseDecision, error) {
	holder := c.Instance
	superseded := c.guest.Takeover == nil && c.guest.Superseded(holder.Host, holder.Generation)
	switch {
	case superseded && c.mayRetire():
		return ft.LeaseRevoked, nil
	case superseded:
	case holder.Bound && c.guest.Takeover == nil: // the request to bind it to its secondary was not recorded, so the primary may keep serving unbound
		return ft.LeaseGranted, nil
	case c.Standalone:
		return ft.LeaseWait, errTakeoverOpen
	}
	return ft.LeaseWait, nil
}

// mayRetire reports whether a superseded copy may be told to terminate. The invariant is that no process of a protected guest
// is terminated until its successor is seen to serve, because that process may hold the only usable state.
func (c Claim) mayRetire() bool {
	record, v := c.guest, c.view()
	if !record.Spec.Protected || reported.ServedBy(v, record.PrimaryHost, record.UUID) {
		return true
	}
	if !c.ledger.HasLeft(c.record, c.Instance.Host) { // an administrator may have moved the guest there
		return false
	}
	if c.record.UUID == record.UUID && view.IsDeleted(c.ledger, c.ledger.Run, v, c.record) { // a deleted guest will never be seen to serve
		return true
	}
	primaryHost := v.Host(record.PrimaryHost)
	if !reported.IsReporting(primaryHost) || !reported.IsDown(v.Host(c.Instance.Host), record.UUID) {
		return false
	}
	return primaryHost.Guest(record.UUID) == nil || reported.IsPrimary(primaryHost.Guest(record.UUID))
}

// Rival returns why a guest that is down must not start automatically although its record allows it, or no reason if it
// may start.
func (c Claim) Rival() ft.Reason {
	if host := assess.ServedElsewhere(c.view(), c.guest, c.Instance); host != "" {
		return reasons.RunsElsewhere.With(host)
	}
	if c.guest.Spec.Protected && c.nameIsTaken() {
		return reasons.MetadataNameTaken.With(c.record.Host)
	}
	return ft.Reason{}
}

// hasNamesake reports whether the ledger's record under the pair's name belongs to a guest with another UUID.
func (c Claim) hasNamesake() bool { return c.record.UUID != "" && c.record.UUID != c.Instance.UUID }

// nameIsTaken reports whether the pair's name belongs to another protected guest that may still exist.
func (c Claim) nameIsTaken() bool {
	record := c.record
	if !c.hasNamesake() || record.Replicated || c.ledger.HasEnded(record.Pair) {
		return false
	}
	primaryHost := c.view().Host(record.Host)
	return record.FailoverInProgress() || !reported.IsReporting(primaryHost) || primaryHost.Guest(record.UUID) != nil
}

// hostHasGuest reports whether there is evidence that the requesting host really has the guest. Granting the request would
// outdate the replicas or make the host the primary host, which must not happen for a host without the data. A host that does
// have the guest will soon report it and ask again.
func (c Claim) hostHasGuest() bool {
	holder, record := c.Instance, c.guest
	if record.Takeover != nil || record.PrimaryHost == holder.Host && len(record.HostsWith(ownership.MaybePrimary)) == 0 {
		return true
	}
	hv := c.view().Host(holder.Host)
	if hv == nil {
		return false
	}
	switch domain := hv.Guest(holder.UUID); {
	case domain != nil && domain.IsReplica():
		return false
	case record.PrimaryHost == holder.Host: // a host that was lost in a switchover must first report the state of its copy
		return hv.Known && (reported.HasReported(hv) || !c.now.Add(-hv.Age).Before(c.lastTakeover()))
	case domain == nil:
		return false
	case domain.Pair == nil: // protection is just being set up
		return !c.hasNamesake()
	default:
		return domain.Pair.Name == holder.Pair
	}
}

func (c Claim) lastTakeover() time.Time {
	if f := c.record.Failover; f != nil {
		return f.Ended
	}
	return time.Time{}
}

// isReportedOff reports whether the last report of the requesting host shows the guest without a process.
func (c Claim) isReportedOff() bool {
	return reported.IsDown(c.view().Host(c.Instance.Host), c.Instance.UUID)
}
