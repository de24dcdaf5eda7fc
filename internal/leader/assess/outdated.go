package assess

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// JudgeOutdated evaluates ftctl failover --outdated, the last resort for a mirrored guest that has no current replica. An
// outdated replica is one that is missing writes. JudgeOutdated returns the best such replica, and the failover that would
// start the guest from it. It returns nil if there is no such replica, or if a host that is not dead has a current replica.
//
// Each replica has a generation, a number that is higher for newer replicas. The ledger (the replicated cluster state) refuses
// a failover to an outdated generation. The failover therefore has a new generation, which outdates all other copies of the guest.
func JudgeOutdated(now time.Time, s leader.State, v *ft.View, pair string) (*ft.OutdatedReplica, ft.Failover) {
	a := *(&Cluster{Now: now, State: s, View: v}).Assess(pair) // copied, because the target is replaced below
	if a.target != nil && a.target.Host.State != ft.StateDead {
		return nil, ft.Failover{}
	}
	a.target = a.NewestOutdated()
	if a.target == nil {
		return nil, ft.Failover{}
	}
	if a.target.Host.Host == a.primaryHost { // an interrupted switchover may have taken the guest to the replica's peer
		a.primaryHost = a.target.Metadata().Peer.Host
	}
	f := a.ProposedFailover()
	f.OutdatedGeneration = f.TargetGeneration() // the replica's real generation
	f.ReplicaGeneration = 0
	f.Generation = a.nextGeneration()
	replica := &ft.OutdatedReplica{Host: f.To, Since: a.missingWritesSince(a.record.CopyOutdatedAt(*a.target))}
	replica.LossDescription = a.dataLoss(replica.Since).String()
	replica.LosslessAdvice = a.losslessAdvice().String()
	safety := SafetyBy(a.checkPrimaryStopped(), a.CheckTarget())
	var tooEarly ft.Reason
	if safety.Safe() && a.hostIsLost() {
		safety, tooEarly, _ = a.checkWaitedLongEnough()
	}
	replica.UnsafeIsTemporary = !safety.Safe() && a.needsOnlyTime()
	if safety.Safe() {
		safety = SafetyBy(a.checkMemory())
	}
	replica.UnsafeReason = safety.WhyUnsafe().String()
	replica.ForceReason = ft.FirstReason(a.riskOfStandaloneGuest(), tooEarly).String()
	return replica, f
}

// NewestOutdated returns the outdated replica with the newest data, or nil if there is none.
func (a *Assessment) NewestOutdated() (best *reported.Instance) {
	// After an interrupted switchover both instances have the same generation, and the guest may have run on the target.
	// The host that the guest was failed over from may have lost the writes in its cache, which its other replicas have.
	var failed ft.HostID
	if f := a.record.Failover; f != nil && !f.Kind().Planned() {
		failed = f.From
	}
	rankOf := func(s reported.Instance) []int {
		return []int{s.Generation(), leader.OneIf(s.Host.Host != a.primaryHost), leader.OneIf(s.IsReady()), leader.OneIf(s.Host.Host != failed)}
	}
	for _, reported := range a.instances {
		s := reported.Restored()
		if !a.IsLastResort(s) {
			continue
		}
		if best == nil || cmp.Or(leader.OneIf(a.outlasted(s, *best))-leader.OneIf(a.outlasted(*best, s)), a.compareOutdatings(s, *best), slices.Compare(rankOf(s), rankOf(*best))) > 0 {
			best = &s
		}
	}
	return best
}

// outlasted reports whether y is the old guest on the host that failed, and x was still current when that failover began. x then
// has all acknowledged writes of y, even if it has a lower generation, or was outdated a moment earlier.
func (a *Assessment) outlasted(x, y reported.Instance) bool {
	f := a.record.Failover
	if f == nil || f.Kind().Planned() {
		return false
	}
	isOldGuest := y.Host.Host == f.From && y.State(a.record) == ft.FormerPrimary
	return isOldGuest && !a.record.CopyOutdatedAt(x).Before(f.At)
}

// compareOutdatings orders two replicas by when they were outdated. The result is positive if x has newer data, and zero if the
// order is unknown. In a replica set, the replica with the lower generation may have stayed current for longer. A replica that
// the ledger has never outdated has the newest data, because the guest has acknowledged no write without it.
func (a *Assessment) compareOutdatings(x, y reported.Instance) int {
	if byNeverOutdated := cmp.Compare(leader.OneIf(!a.record.Outdated(x.Generation())), leader.OneIf(!a.record.Outdated(y.Generation()))); byNeverOutdated != 0 {
		return byNeverOutdated
	}
	at, other := a.record.CopyOutdatedAt(x), a.record.CopyOutdatedAt(y)
	generationsGiveOrder := a.record.Replicas == 0 && x.Generation() != y.Generation()
	if generationsGiveOrder || at.IsZero() || other.IsZero() {
		return 0
	}
	return at.Compare(other)
}

// IsLastResort reports whether an operator could start the guest from the disks of an instance with ftctl failover --outdated.
func (a *Assessment) IsLastResort(s reported.Instance) bool {
	s = s.Restored()
	state := s.State(a.record)
	switch {
	case !s.Has(ft.DiskReplica) || !state.WasInSync() || s.Generation() == 0:
		return false
	case !reported.HasReported(s.Host) || a.ofAnotherGuest(s) || s.Guest.ImageMissing:
		return false
	// the primary host's copy qualifies only if a switchover has left it as a replica
	case s.Host.Host == a.primaryHost && (a.primary != nil || a.record.Diskless):
		return false
	}
	// A process in which the guest itself may have run must be destroyed first.
	return !s.Guest.State.Active() || state != ft.FormerPrimary && s.Guest.IsReplica()
}

// missingWritesSince returns the earliest time from which the replica is known to be missing all writes, or the zero time if
// that is unknown. outdatedAt is when the ledger outdated the replica. The hosts' reports can give an earlier time, because
// after ftctl standalone the ledger is updated only once there is a leader again.
func (a *Assessment) missingWritesSince(outdatedAt time.Time) time.Time {
	useIfEarlier := func(s *reported.Instance, ago time.Duration) {
		if at := a.now.Add(-s.Host.Age - ago).Truncate(time.Second); ago > 0 && at.Before(outdatedAt.Add(-standaloneSlack)) {
			outdatedAt = at
		}
	}
	useIfEarlier(a.target, a.target.DisconnectedFor())
	if p := a.primary; p != nil && p.Guest.Health != nil && p.Guest.Health.Protection == ft.ProtectionUnprotected {
		useIfEarlier(p, p.Guest.Health.For)
	}
	return outdatedAt
}

// standaloneSlack is how much earlier than the ledger a host must date the loss of a replica before the host's time is used.
// Small differences do not matter, because writes wait for the ledger unless an operator has run ftctl standalone.
const standaloneSlack = 10 * time.Second

// dataLoss describes the data that would be lost if the guest started from the outdated replica. since is the result of
// missingWritesSince.
func (a *Assessment) dataLoss(since time.Time) ft.Reason {
	host := a.target.Host.Host
	loss := reasons.WouldLoseUnknownWrites.With(host)
	if !since.IsZero() {
		loss = reasons.WouldLoseWrites.With(host, a.formatDate(since), a.now.Sub(since).Abs().Round(time.Second))
	}
	if a.hasEveryWrite() {
		loss = reasons.MayHoldOlderWrites.With(host)
	} else if a.target.Metadata().Uncompared {
		loss = ft.JoinReasons(". ", loss, reasons.AlsoHoldsOlderWrites.With())
	}
	if reported.OnSharedStorage(a.target.Guest) {
		loss = ft.JoinReasons(". ", loss, reasons.OpensOldSharedPaths.With())
	}
	if a.hostIsLost() && !a.hasEveryWrite() {
		loss = ft.JoinReasons(". ", loss, reasons.NewerDisksAreKept.With(a.primaryHost))
	}
	return loss
}

// riskOfStandaloneGuest returns why a guest without a current replica may still run on its lost host, or no reason. Waiting
// does not remove this risk: no agent or watchdog stops a standalone guest, or a guest that was cut off together with its
// required replica.
func (a *Assessment) riskOfStandaloneGuest() ft.Reason {
	if !a.hostIsLost() || a.hostIsFenced() || a.state.Ledger.Controls.Forgot(a.primaryHost) {
		return ft.Reason{}
	}
	return hostSilent.risk(a.primaryHost)
}

// PrimaryHostHasNoImages reports whether the guest's own host is alive, and has lost the guest or one of its images.
func (a *Assessment) PrimaryHostHasNoImages() bool {
	primaryHost := a.view.Host(a.primaryHost)
	if !reported.IsReporting(primaryHost) {
		return false
	}
	domain := primaryHost.Guest(a.record.UUID)
	return domain == nil || domain.ImageMissing
}
