package assess

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/reported"
)

// A failover or switchover of a mirrored guest begins only if the target has the memory to run the guest, because a host that
// runs out of memory kills guests that were healthy. The limit is the host's capacity, with its overcommit setting. The reserve
// for other guests counts as available. So does memory that other processes occupy, because an attempt is then better than
// none. A shortage of vCPUs only slows guests down, and prevents nothing. The process that a guest has left in a switchover
// counts as a waiting replica, because the target frees its memory before it starts a guest that needs it.
//
// The check comes before the failover is committed. A guest that does not fit therefore stays with its old host, and can run
// there again as soon as that host returns.

// StartMemory says which guests each host can still start. It is calculated on first use, and lasts as long as its Cluster.
type StartMemory struct {
	view     *ft.View
	records  []ft.FailoverRecord
	reserves *reserve.Cluster
	// hasChanged is true once this Step has promised memory to a guest, which may change the best target of other guests.
	hasChanged bool
}

// StartMemoryOf returns an account of the memory for starting the guests of a view.
func StartMemoryOf(v *ft.View, records []ft.FailoverRecord) *StartMemory {
	return &StartMemory{view: v, records: records}
}

// Host returns the reserve of a host, in which the guests of open failovers and switchovers already run. It returns nil if the
// host's capacity is unknown.
func (m *StartMemory) Host(name ft.HostID) *reserve.Host {
	if m.reserves == nil {
		m.reserves = reserve.Of(m.snapshot())
		m.countOpenFailovers()
	}
	if h := m.reserves.Host(name); h != nil && h.Usage().Capacity.MemoryMiB > 0 {
		return h
	}
	return nil
}

// snapshot returns the view's snapshot with only the sizes of the guests counted as used.
func (m *StartMemory) snapshot() ft.Snapshot {
	s := m.view.Snapshot
	s.Hosts = slices.Clone(s.Hosts)
	pairs := reported.PairsByName(s.Pairs)
	for i := range s.Hosts {
		s.Hosts[i].Used, _ = reported.UsedOn(&m.view.Hosts[i], pairs)
		s.Hosts[i].Free = s.Hosts[i].Capacity
	}
	return s
}

// countOpenFailovers counts each guest that is being started on a host, until that host reports it as running.
func (m *StartMemory) countOpenFailovers() {
	for _, record := range m.records {
		if !record.FailoverInProgress() || record.Failover.Off {
			continue
		}
		to := m.view.Host(record.Failover.To)
		if to == nil {
			continue
		}
		g := to.Guest(record.Failover.UUID)
		if g == nil || g.Pair == nil || !g.Pair.Mechanism.Has(ft.DiskReplica) {
			continue
		}
		if g.IsReplica() || !g.State.Active() {
			m.take(reported.Instance{Host: to, Guest: g}, record.Failover.Switch)
		}
	}
}

// arrivingPair returns the pair of a replica as it arrives. In a switchover, the guest keeps its present size.
func arrivingPair(replica *ft.Guest, isSwitchover bool) *ft.Pair {
	p := reserve.PairOf(replica)
	if isSwitchover {
		p.BootExtra = ft.Compute{}
	}
	return p
}

// take counts the guest of a replica as running on the replica's host.
func (m *StartMemory) take(replica reported.Instance, isSwitchover bool) {
	if h := m.Host(replica.Host.Host); h != nil {
		p := arrivingPair(replica.Guest, isSwitchover)
		h.Remove(p)
		h.Run(reserve.Booted(p))
	}
}

// missing returns how much memory the host of a replica is missing to start the guest now. It is zero for a secondary that
// already runs, and for a replica whose process already occupies all of the guest's memory.
func (m *StartMemory) missing(replica reported.Instance, isSwitchover bool) ft.MiB {
	if !reserve.IsWaiting(replica.Guest) || m.Host(replica.Host.Host) == nil {
		return 0
	}
	p := arrivingPair(replica.Guest, isSwitchover)
	if p.Resident && replica.Guest.State.Active() && p.BootExtra.MemoryMiB == 0 {
		return 0
	}
	return ft.MiB(m.Host(replica.Host.Host).MissingToStart(p).MemoryMiB)
}

// isReserved reports whether the host of a replica can start the guest without taking capacity from a guest that fails together
// with it and goes first.
func (m *StartMemory) isReserved(replica reported.Instance) bool {
	h := m.Host(replica.Host.Host)
	return h == nil || !slices.ContainsFunc(h.Shortages(), func(s reserve.Shortage) bool { return s.Pair == replica.Guest.Pair.Name })
}

// startMemory returns the cluster's account of the memory for starting guests.
func (c *Cluster) startMemory() *StartMemory {
	if c.memory == nil {
		c.memory = newStartMemory(c.View, c.State.Ledger.FailoverRecords)
	}
	return c.memory
}

// checkMemory returns an error if the target's host does not have the memory to start the guest.
func (a *Assessment) checkMemory() error {
	if missing := a.memory.missing(*a.target, false); missing > 0 {
		return reasons.NoMemoryToStart.With(a.target.Host.Host, missing)
	}
	return nil
}

// withMemoryChecked refuses a failover that is otherwise safe if the guest does not fit on the target.
func (a *Assessment) withMemoryChecked(verdict Verdict) Verdict {
	if verdict.Safe() {
		verdict.Safety = SafetyBy(a.checkMemory())
		verdict.NoMemory = !verdict.Safe()
	}
	return verdict
}

// CheckSwitchoverMemory returns an error if a pair's replica on the given host could not receive the running guest, because the
// host does not have the memory.
func CheckSwitchoverMemory(records []ft.FailoverRecord, v *ft.View, f ft.Failover) error {
	to := v.Host(f.To)
	if to == nil || to.Guest(f.UUID) == nil {
		return nil
	}
	memory := newStartMemory(v, records)
	if missing := memory.missing(reported.Instance{Host: to, Guest: to.Guest(f.UUID)}, f.Switch); missing > 0 {
		return reasons.NoMemoryToRun.With(f.To, missing)
	}
	return nil
}

// AssessWithMemoryLeft is like assess, but chooses the target again if other guests have been promised memory in the meantime.
func (c *Cluster) AssessWithMemoryLeft(pair string) *Assessment {
	if c.startMemory().hasChanged {
		delete(c.assessed, pair)
	}
	return c.Assess(pair)
}

// PromiseMemory keeps the memory for a guest whose automatic failover has begun or is about to, so that no guest with a lower
// priority takes it. The hosts of one fault domain are not all found to be lost at the same moment.
func (c *Cluster) PromiseMemory(a *Assessment, verdict Verdict, hasBegun bool) {
	if !hasBegun && !a.isAboutToFailOver(verdict) {
		return
	}
	if reserve.IsWaiting(a.target.Guest) && a.checkMemory() == nil {
		c.startMemory().take(*a.target, false)
		c.startMemory().hasChanged = true
	}
}

// isAboutToFailOver reports whether a guest has lost contact with its replica, and will be failed over without an operator if
// its host stays silent.
func (a *Assessment) isAboutToFailOver(verdict Verdict) bool {
	if a.target == nil || !a.state.Automatic(a.now) {
		return false
	}
	needsForce := !verdict.ForceReason.IsZero() && verdict.Wait <= 0
	if needsForce || verdict.Confirm || a.kernelAnswers() {
		return false
	}
	hasLostContact := a.target.DisconnectedFor() > 0 || !a.target.Guest.State.Active()
	return hasLostContact && a.LacksRecentReport() && a.checkCluster() == nil
}

// newStartMemory returns the account of the memory for starting guests, which all guests share.
func newStartMemory(v *ft.View, records []ft.FailoverRecord) *StartMemory {
	if v.Whole != nil {
		records = v.Whole.Records
	}
	return StartMemoryOf(reported.WholeOf(v), records)
}

// StartOrders returns the start-order settings of the protected guests that have any, by pair.
func StartOrders(records []ft.FailoverRecord) ft.StartOrders {
	all := ft.StartOrders{}
	for _, record := range records {
		hasEnded := record.Unprotected || record.LastKnown.EndedGeneration > 0 && !record.LastKnown.Protected()
		if !hasEnded && !record.Start.IsZero() {
			all[record.Pair] = record.Start
		}
	}
	return all
}
