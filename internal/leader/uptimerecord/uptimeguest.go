package uptimerecord

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
	"ftagent/internal/leader/hostloss"
)

// This file decides which periods one guest has begun since the record was last confirmed. The status lags behind the guest, and
// there may have been no leader, so a period can begin in the past.

const (
	// silenceTolerated is for how long after its host's last sign of life a guest is not recorded as unknown. By then, it usually is
	// known to be down or running, and the period is dated back.
	silenceTolerated = 10 * time.Second
	// startsWithin is for how long after its host's boot a guest counts as down if no leader saw it start. The rest is unknown.
	startsWithin = 5 * time.Minute
	// startTakes is for how long its agent may keep a guest paused at a start before that is an outage.
	startTakes = 15 * time.Second
	causeMax   = 120 // characters
)

// periods collects the periods that a guest has begun.
type periods struct {
	uptime.Change
	current uptime.Period
}

func (p *periods) begin(next uptime.Period) {
	if next.State != p.current.State {
		p.Begun = append(p.Begun, next)
		p.current = next
	}
}

// firstChangeOf returns the change that adds a guest to the record.
func (r *recorder) firstChangeOf(id string, g *overview.GuestStatus) uptime.Change {
	blank := &uptime.Guest{Identity: uptime.Identity{ID: id}, Began: r.Now}
	c := uptime.Change{Identity: identityOf(blank.Identity, g), Begun: []uptime.Period{r.periodOf(g)}, Backups: r.backupsOf(blank, g)}
	if exposure, ok := r.State.Ledger.Compliance.Of(g.Pair); ok && r.record.Began.IsZero() {
		exposure = exposure.At(r.Now)
		c.Before = uptime.Totals{UnprotectedS: exposure.UnprotectedS, UnknownS: exposure.UnknownS}
	}
	return c
}

// identityOf returns a guest's identity, with the recorded values for what the status does not know.
func identityOf(old uptime.Identity, g *overview.GuestStatus) uptime.Identity {
	if g.Host == "" && old.Name != "" {
		return old
	}
	id := uptime.Identity{ID: old.ID, Name: g.Called(), Pair: g.Pair, Group: g.Group, Host: g.Host, Joined: old.Joined}
	if g.Kind == ft.MechanismReplicated.String() {
		id.Secondary = cmp.Or(g.Replica, old.Secondary)
	}
	return id
}

// changeOf returns what has happened to a guest that the record has.
func (r *recorder) changeOf(old *uptime.Guest, g *overview.GuestStatus) uptime.Change {
	p := periods{Change: uptime.Change{Identity: identityOf(old.Identity, g), Backups: r.backupsOf(old, g)}, current: old.Current}
	next := r.periodOf(g)
	if r.record.HasLapsed(r.Now) || r.wasUnwatched(old, g) {
		p.Bounded = p.current.State == uptime.Down
		if p.current.State.Runs() {
			p.begin(uptime.Period{State: uptime.Unknown, From: r.record.Confirmed, Cause: uptime.NoLeader, Bounded: true})
		}
	}
	switch p.current.State {
	case uptime.Protected, uptime.Unprotected, uptime.Unknown:
		r.addUnseenOutage(&p, old, g, next)
	case uptime.Down, uptime.Stopped:
		if p.current.State == uptime.Down && r.rollbackOf(g) != nil { // The outage lasts until the guest runs from the restore point.
			p.DataLost = true
			return p.Change
		}
		if stop, ok := r.stopBeforeStart(old); ok && next.State.Runs() {
			p.begin(stop)
		}
		p.DataLost = (next.State.Runs() || next.State == uptime.Stopped) && mayLoseData(r.failoverSince(g, p.current.From))
	case uptime.Absent:
	}
	r.addPresent(&p, old, g, next)
	return p.Change
}

// wasUnwatched reports whether the leader has changed, and the guest's host reports but cannot tell that the guest has run
// meanwhile. The silence of a host is dated in another way.
func (r *recorder) wasUnwatched(old *uptime.Guest, g *overview.GuestStatus) bool {
	if r.record.Term == r.update.Term || !r.isHeard(old.Host) || !old.Current.State.Runs() {
		return false
	}
	confirmed := r.record.Confirmed.Add(time.Second) // The record has whole seconds.
	return !r.View.Host(old.Host).Boot.VouchesFor(g.UUID, hostloss.LastReportOf(r.Cluster, old.Host).Sub(confirmed))
}

// rollbackOf returns the rollback that keeps a guest from running, or nil.
func (r *recorder) rollbackOf(g *overview.GuestStatus) *ft.RestoreProgress {
	if g.State == overview.ServiceRunning || !r.isHeard(g.Host) {
		return nil
	}
	restores := r.View.Host(g.Host).Restores
	keepsItOff := func(p ft.RestoreProgress) bool { return p.UUID == g.UUID && (p.IsFinishing() || p.AwaitsMembers()) }
	if i := slices.IndexFunc(restores, keepsItOff); i >= 0 {
		return &restores[i]
	}
	return nil
}

// blocksRollback reports whether a member of a joint rollback is on a lost host, or its last attempt has failed.
func (r *recorder) blocksRollback(uuid string) bool {
	member := r.record.Guest(uuid)
	if member == nil {
		return false
	}
	hasFailed := func(p ft.RestoreProgress) bool { return p.UUID == uuid && p.Error != "" }
	return !r.isHeard(member.Host) || slices.ContainsFunc(r.View.Host(member.Host).Restores, hasFailed)
}

func (r *recorder) isPausedByAgent(g *overview.GuestStatus) bool {
	if !r.isHeard(g.Host) {
		return false
	}
	domain := r.View.Host(g.Host).Guest(g.UUID)
	return domain != nil && domain.Health != nil && domain.Health.Paused
}

// stopBeforeStart returns the stop that a guest is just leaving, if its current outage is only the pause in which its agent attaches
// the replicas at every start, or the end of a switchover.
func (r *recorder) stopBeforeStart(old *uptime.Guest) (stop uptime.Period, ok bool) {
	if old.Current.State != uptime.Down || old.Current.Cause != reasons.PeriodPausedByAgent.With().String() {
		return stop, false
	}
	for _, p := range slices.Backward(old.Periods) {
		if !r.isRecent(p.To) {
			break
		}
		if p.State == uptime.Down {
			return stop, false
		}
		if p.State == uptime.Stopped {
			return uptime.Period{State: uptime.Stopped, From: p.To, Cause: p.Cause}, true
		}
	}
	stop = uptime.Period{State: uptime.Stopped, From: old.Current.From, Cause: old.Current.Cause}
	return stop, r.isRecent(stop.From) && r.wasJustStartedOnPurpose(old.Pair)
}

// wasJustStartedOnPurpose reports whether a guest has a new process that no failure has caused. The record need not have a stop
// before it: a switchover has none, and a cancelled rollback starts the guest before the status shows it as off.
func (r *recorder) wasJustStartedOnPurpose(pair string) bool {
	record := r.State.Ledger.FailoverRecord(pair)
	note := record.StartNote
	if r.isRecent(note.At) && note.At.Sub(record.LastKnown.Crashes.At) <= startTakes { // The start is the remedy for a crash.
		return false
	}
	if f := record.Failover; f != nil && r.isRecent(f.Ended) {
		return f.End() == ft.EndSwapped
	}
	return r.isRecent(note.At) && !note.Resize
}

// isRecent reports whether a start that began at the given time may still keep its guest paused without an outage.
func (r *recorder) isRecent(t time.Time) bool { return r.Now.Sub(t) <= startTakes }

// periodOf returns the period that begins now according to the status.
func (r *recorder) periodOf(g *overview.GuestStatus) uptime.Period {
	p := uptime.Period{State: uptime.Unknown, From: r.Now, Cause: fmt.Sprintf("%.*s", causeMax, g.Explanation.Reason.FirstClause())}
	record, rollback := r.State.Ledger.FailoverRecord(g.Pair), r.rollbackOf(g)
	switch {
	case rollback != nil && rollback.Error != "" && !rollback.StaysOff:
		p.State, p.Cause = uptime.Down, reasons.PeriodRollbackFailed.With().String()
	case rollback != nil && !rollback.StaysOff && slices.ContainsFunc(rollback.Members, r.blocksRollback):
		p.State, p.Cause = uptime.Down, reasons.PeriodRollbackBlocked.With().String()
	case rollback != nil:
		p.State, p.Cause = uptime.Stopped, reasons.PeriodRolledBack.With().String()
	case g.State.Rests():
		p.State, p.Cause = uptime.Stopped, ""
	case g.State == overview.ServiceDown && record.FailoverInProgress() && !record.LastKnown.Stopped.Accidental():
		return r.outageWith(record.Failover.From, r.Now)
	case g.State == overview.ServiceDown && g.Host != "" && !r.isHeard(g.Host):
		return r.outageWith(g.Host, r.Now)
	case g.State == overview.ServiceDown && r.State.Ledger.Controls.InMaintenance(g.Host):
		return r.outageWith(g.Host, r.Now)
	case g.State == overview.ServiceDown && r.isPausedByAgent(g):
		p.State, p.Cause = uptime.Down, reasons.PeriodPausedByAgent.With().String()
	case g.State == overview.ServiceDown:
		p.State = uptime.Down
	case g.State != overview.ServiceRunning, g.Pair == "" && !r.isHeard(g.Host):
	case g.Protection == overview.ProtectionLevelProtected, g.Protection == overview.ProtectionLevelStandbyOnly:
		p.State, p.Cause = uptime.Protected, ""
	default:
		p.State = uptime.Unprotected
	}
	return p
}

// outageWith returns the period of a guest that has stopped with its host.
func (r *recorder) outageWith(host ft.HostID, from time.Time) uptime.Period {
	if r.State.Ledger.Controls.InMaintenance(host) {
		return uptime.Period{State: uptime.Stopped, From: from, Cause: reasons.PeriodOfMaintenance.With(host).String()}
	}
	return uptime.Period{State: uptime.Down, From: from, Cause: lossOf(host)}
}

func lossOf(host ft.HostID) string { return reasons.PeriodOfHostLoss.With(host).String() }

// addUnseenOutage adds an outage that the status does not show any more, or whose beginning no leader has seen: the guest's host
// has booted, or the guest was failed over.
func (r *recorder) addUnseenOutage(p *periods, old *uptime.Guest, g *overview.GuestStatus, next uptime.Period) {
	host := r.hosts[old.Host]
	hasJustBooted := !host.Booted.Equal(r.record.Hosts[old.Host].Booted) && !host.Booted.IsZero()
	hasBooted := hasJustBooted || p.current.State == uptime.Unknown && host.Booted.After(p.current.From)
	// The status of a guest in a pair tells a stop from a power failure.
	wasStopped := next.State == uptime.Stopped && g.Pair != ""
	f := r.failoverSince(g, r.record.Confirmed)
	hasFailedOver := f != nil && f.From == old.Host && f.To == g.Host
	switch {
	case hasFailedOver && next.State.Runs():
		outage := r.dated(r.outageWith(f.From, r.Now), p.current, f.From)
		outage.DataLost = mayLoseData(f)
		p.begin(outage)
	case hasBooted && !wasStopped && cmp.Or(g.Host, old.Host) == old.Host:
		outage := r.outageWith(old.Host, host.Lost)
		outage.Bounded = true
		p.begin(outage)
		if next.State.Runs() && r.Now.Sub(host.Booted) > startsWithin {
			p.begin(uptime.Period{State: uptime.Unknown, From: host.Booted.Add(startsWithin), Cause: uptime.NoLeader, Bounded: true})
		}
	}
}

// addPresent adds the period that the status shows, unless the current one is the better description.
func (r *recorder) addPresent(p *periods, old *uptime.Guest, g *overview.GuestStatus, next uptime.Period) {
	current := p.current
	isDownWithHost := g.Pair == "" && current.State == uptime.Down && current.Cause == lossOf(g.Host)
	switch {
	case current.State == uptime.Absent:
	case isDownWithHost && r.isHeard(g.Host) && !r.mayHaveBootedSince(g.Host, current.From):
		p.begin(uptime.Period{State: uptime.Unknown, From: current.From, Cause: reasons.PeriodHostUnreachable.With(g.Host).String()})
	case isDownWithHost && g.State == overview.ServiceOff: // Nobody has stopped it, and nobody has started it again.
		return
	case current.State == uptime.Down, current.State == uptime.Stopped:
		if next.State == uptime.Unknown {
			return
		}
		wasFailedOver := g.FailedOver != nil && !g.FailedOver.At.Before(current.From)
		if next.State == uptime.Unprotected && wasFailedOver && current.State == uptime.Down {
			next.Cause = reasons.PeriodAfterFailover.With().String()
		}
	case next.State == uptime.Down, next.State == uptime.Unknown:
		if r.awaitsAgent(old.Host) {
			return
		}
		next = r.dated(next, current, old.Host)
		if g.Pair == "" && next.State == uptime.Down { // The host may have outlived its agent.
			next.From = leader.LaterOf(next.From, r.State.Probes[old.Host].AnsweredAt)
		}
		if next.State == uptime.Unknown && r.Now.Sub(next.From) < silenceTolerated && !r.isHeard(old.Host) {
			return
		}
	}
	p.begin(next)
}

// awaitsAgent reports whether a host's agent has just stopped in order, and may only be restarting. If it stays away, the periods of
// its guests are dated back.
func (r *recorder) awaitsAgent(host ft.HostID) bool {
	view := r.View.Host(host)
	if view == nil || !view.Left || view.ShutsDown {
		return false
	}
	return r.Now.Sub(leader.LaterOf(r.lastSignOf(host), r.State.MajoritySince)) < silenceTolerated
}

// dated returns a period that begins with the last sign of life of the guest's host.
func (r *recorder) dated(next, current uptime.Period, host ft.HostID) uptime.Period {
	sign := r.lastSignOf(host)
	next.Bounded = sign.IsZero()
	// The status has shown the guest running at the last confirmation, and lags less than this.
	earliest := r.record.Confirmed.Add(-uptime.CurrentFor)
	if current.State == uptime.Unknown {
		earliest = current.From
	}
	next.From = leader.LaterOf(earliest, cmp.Or(sign, r.hosts[host].Silent))
	return next
}

// mayHaveBootedSince reports whether a host has booted since a time, or does not report its boots.
func (r *recorder) mayHaveBootedSince(host ft.HostID, t time.Time) bool {
	return r.hosts[host].Boot == "" || !r.hosts[host].Booted.Before(t.Truncate(time.Second))
}

// failoverSince returns a guest's failover if it is in progress or has succeeded since a time, and otherwise nil. Drills and
// switchovers do not count.
func (r *recorder) failoverSince(g *overview.GuestStatus, t time.Time) *ft.Failover {
	f := r.State.Ledger.FailoverRecord(g.Pair).Failover
	if f == nil || f.Kind().Planned() || f.Phase == ft.FailoverFailed {
		return nil
	}
	if f.Phase == ft.FailoverDone && f.Ended.Before(t) {
		return nil
	}
	return f
}

// mayLoseData reports whether a failover, which may be nil, may have cost the guest acknowledged writes.
func mayLoseData(f *ft.Failover) bool {
	if f == nil {
		return false
	}
	if f.Restore || f.OutdatedGeneration > 0 {
		return true
	}
	if f.Replicated { // Only the application knows what its secondary has received.
		return true
	}
	keepsItsDisks := f.Shared && !f.Copied
	return !f.Lossless && !keepsItsDisks
}
