package operationtest

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Drains adds drains, failbacks and the round of a maintenance to a Leader, whose lock guards its fields.
type Drains struct {
	*Fake
	// Preferred has the preferred host of each guest.
	Preferred map[string]ft.HostID
	// Round is the stored round, or nil. The operator's program for a host succeeds after WorkTime.
	Round *ft.Maintenance
}

// NewDrains returns a cluster in which each guest prefers the host that it is on. Call it in a synctest bubble.
func NewDrains(guests ...*Guest) *Drains {
	d := &Drains{Fake: NewLeader(guests...), Preferred: map[string]ft.HostID{}}
	for _, g := range guests {
		d.Preferred[g.Name] = g.Host
	}
	d.Cluster = d
	d.Describe = func(s *overview.Status) {
		s.Controls = &ft.Controls{Maintenance: d.Round}
		for i := range s.Hosts {
			s.Hosts[i].Others = new(0)
		}
		for i, g := range d.Guests {
			s.Guests[i].PreferredHost, s.Guests[i].Failback = d.Preferred[g.Name], g.Record.Failback
		}
	}
	d.Report()
	return d
}

// IsClosed reports whether a host is draining.
func (l *Leader) IsClosed(host ft.HostID) bool {
	return slices.ContainsFunc(l.Hosts, func(h overview.HostStatus) bool { return h.Name == host && h.Draining })
}

// Snapshot implements operation.Cluster. It has only the hosts.
func (d *Drains) Snapshot(context.Context) (s ft.Snapshot, _ error) {
	d.Lock()
	defer d.Unlock()
	for i := range d.Hosts {
		s.Hosts = append(s.Hosts, d.Hosts[i].Host)
	}
	return s, nil
}

// Propose implements operation.Cluster. No guest can be migrated, and the load is always even.
func (d *Drains) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	if r.Relocate != nil {
		return d.Fake.Propose(ctx, r)
	}
	d.Lock()
	defer d.Unlock()
	var moves []ft.Move
	var unresolved []ft.Problem
	for _, g := range d.Guests {
		if r.Leave != nil && !g.IsProtected && slices.Contains(r.Leave.Hosts, g.Host) {
			unresolved = append(unresolved, ft.Problem{Pair: string(g.Host) + "/" + g.Name, Reason: "its disks are not on shared storage"})
		}
		for _, target := range r.Drain {
			isFree := func(h overview.HostStatus) bool {
				return !h.Draining && !slices.Contains(append([]ft.HostID{g.Host, ft.HostID(target)}, g.Replicas...), h.Name)
			}
			if slices.Contains(g.Replicas, ft.HostID(target)) {
				moves = append(moves, ft.Move{Pair: g.Name, From: ft.HostID(target), To: d.Hosts[slices.IndexFunc(d.Hosts, isFree)].Name})
			}
		}
	}
	plan := d.Store(moves...)
	plan.Unresolved = unresolved
	return plan, nil
}

// Operate implements operation.Cluster. As in the real leader, the status shows the result at once.
func (d *Drains) Operate(_ context.Context, o wire.Operation) (wire.OperationResponse, error) {
	d.Lock()
	defer d.Unlock()
	host := slices.IndexFunc(d.Hosts, func(h overview.HostStatus) bool { return string(h.Name) == o.Target })
	text := o.Do.String() + " " + o.Target
	switch {
	case o.Do == ledger.EntryMaintain:
		return wire.OperationResponse{Changed: true}, d.storeRound(o.Maintenance)
	case o.Do == ledger.EntryCancel:
		d.CancelPlan(o.Abort)
		return wire.OperationResponse{Changed: true}, nil
	case d.Hosts[host].Draining == (o.Do == ledger.EntryDrain):
		return wire.OperationResponse{Text: text + " (already)"}, nil
	case o.Do == ledger.EntryDrain:
		d.Begin("%s", text)
	default:
		d.CancelPlan(o.Abort)
		d.Change("%s", text)
	}
	d.Hosts[host].Draining = o.Do == ledger.EntryDrain
	d.reported.Hosts = slices.Clone(d.reported.Hosts)
	d.reported.Hosts[host].Draining = d.Hosts[host].Draining
	return wire.OperationResponse{Changed: true, Text: text}, nil
}

func (d *Drains) storeRound(next *ft.Maintenance) error {
	if next.Count != d.Round.Count+1 {
		return &ft.Refusal{Code: ft.RefusedBusy}
	}
	d.Round = next
	d.reported.Controls = &ft.Controls{Maintenance: next}
	d.Change("the round is at %v", next)
	if next.Phase == ft.MaintenanceWorking && len(next.Worked) == 0 {
		time.AfterFunc(WorkTime, func() {
			d.Lock()
			defer d.Unlock()
			worked := *next
			worked.Count++
			worked.Worked = next.Batch()
			_ = d.storeRound(&worked) // The round may have been aborted.
		})
	}
	return nil
}

// Failback implements operation.Cluster. It returns only the guests that have a replica on their preferred hosts, all at once.
func (d *Drains) Failback(ctx context.Context, r wire.FailbackRequest) (plan wire.FailbackPlan, _ error) {
	d.Lock()
	var begun []*Guest
	for _, g := range d.Guests {
		to := d.Preferred[g.Name]
		switch isMeant := slices.Contains(r.Pairs, g.Name) || r.All && r.Target == string(to); {
		case !isMeant || g.Host == to:
		case !slices.Contains(g.Replicas, to):
			plan.Staying = append(plan.Staying, wire.FailbackStays{Pair: g.Name, Guest: g.Name, To: to, Reason: "it has no replica there"})
		default:
			plan.Moves = append(plan.Moves, wire.FailbackMove{Pair: g.Name, Guest: g.Name, From: g.Host, To: to})
			if !api.IsDryRun(ctx) && !g.Record.Failback.Open() {
				g.Record.Failback = ft.Failback{State: ft.FailbackOpen, To: to}
				begun = append(begun, g)
				d.endFailbackLater(g)
			}
		}
	}
	d.Unlock()
	for _, g := range begun {
		if _, err := d.StartFailover(ctx, wire.FailoverRequest{Pair: g.Name, Switch: true, To: d.Preferred[g.Name]}); err != nil {
			return plan, err
		}
	}
	return plan, nil
}

// endFailbackLater ends a failback when its switchover has ended, or as soon as its operation is told to stop its work.
func (d *Drains) endFailbackLater(g *Guest) {
	time.AfterFunc(ReportDelay/2, func() {
		d.Lock()
		defer d.Unlock()
		switch {
		case slices.ContainsFunc(d.tasks, func(t ledger.Task) bool { return t.Cancel != nil && t.Cancel.StopsWork }):
			g.Record.Failback.State, g.Record.Failback.Why = ft.FailbackCancelled, "an operator has cancelled it"
		case g.Record.FailoverInProgress():
			d.endFailbackLater(g)
			return
		default:
			g.Record.Failback.State = ft.FailbackDone
		}
		d.Change("the failback of %s has ended", g.Name)
	})
}
