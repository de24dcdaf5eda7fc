package view

import (
	"reflect"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// Moment is what the leader knows after one pass of its loop. It shares its memory with the leader, so it costs nothing for each guest.
type Moment struct {
	Hosts ft.View // the result of BuildHosts
	State leader.State
}

// HasChanged reports whether anything differs between two moments that an operation on the selected guests may be waiting for: their
// reports, their records, the leader's work for them, the hosts' states, the controls or the plan. It adds guests that have become
// related to the selection, such as a new namesake.
func (s Selection) HasChanged(before, now *Moment) bool {
	hasChanged := hasClusterChanged(before, now)
	for i := range now.Hosts.Hosts {
		host := &now.Hosts.Hosts[i]
		old := before.Hosts.Host(host.Host)
		if old != nil && old.ReportVersion == host.ReportVersion {
			continue
		}
		s.linkReport(&ft.Report{Availability: ft.Availability{Host: host.Host}, Guests: host.Guests, Restores: host.Restores, SetAside: host.SetAside})
		run := now.State.Ledger.Run
		hasChanged = hasChanged || old == nil || !reflect.DeepEqual(s.partOfReport(old, run), s.partOfReport(host, run))
	}
	return hasChanged || s.haveRecordsChanged(&before.State, &now.State)
}

// hasClusterChanged reports whether something has changed that concerns all guests.
func hasClusterChanged(before, now *Moment) bool {
	isSameState := func(a, b ft.HostView) bool {
		isHeardAlike := a.Known == b.Known && a.Fresh == b.Fresh
		return a.Host == b.Host && isHeardAlike && a.ShutsDown == b.ShutsDown
	}
	isSameHost := func(a, b ft.Host) bool { return a.State == b.State && a.Cordoned == b.Cordoned }
	old, current := &before.State, &now.State
	switch {
	case before.Hosts.Unsettled.String() != now.Hosts.Unsettled.String(), old.HoldReason.String() != current.HoldReason.String():
		return true
	case !slices.EqualFunc(before.Hosts.Hosts, now.Hosts.Hosts, isSameState):
		return true
	case !slices.EqualFunc(before.Hosts.Snapshot.Hosts, now.Hosts.Snapshot.Hosts, isSameHost):
		return true
	}
	return !reflect.DeepEqual(&old.Ledger.Controls, &current.Ledger.Controls) || !reflect.DeepEqual(old.Ledger.Run, current.Ledger.Run)
}

// partOfReport returns what a host reports of the selected guests, without the durations that grow from one report to the next.
func (s Selection) partOfReport(host *ft.HostView, run *ft.Run) ft.Report {
	part := ft.Report{
		Guests:   Selected(host.Guests, s.hasDomain),
		Restores: Selected(host.Restores, func(r *ft.RestoreProgress) bool { return s.Has(r.UUID) }),
		SetAside: Selected(host.SetAside, func(c *ft.SetAsideCopy) bool { return s.Has(c.UUID) }),
		Deleted:  Selected(host.Deleted, func(uuid *string) bool { return s.Has(*uuid) }),
	}
	for i := range part.Guests {
		if g := &part.Guests[i]; g.Health != nil {
			health := *g.Health
			health.For = 0
			health.Checkpoint = 0
			health.PeerAliveFor = 0
			g.Health = &health
		}
	}
	if run == nil || len(host.Orders) == 0 {
		return part
	}
	for i := range run.Plan.Moves {
		m := &run.Plan.Moves[i]
		if run.Moves[i].Phase != ft.MoveIntent || !s.Has(m.Pair, m.Domain) {
			continue
		}
		if order := host.Order(ft.OrderID(run, m.ID, run.Moves[i].Attempt)); order != nil {
			part.Orders = append(part.Orders, *order)
		}
	}
	return part
}

// haveRecordsChanged compares what the ledger and the leader's memory have about the selected guests.
func (s Selection) haveRecordsChanged(before, now *leader.State) bool {
	old, current := &before.Ledger, &now.Ledger
	isSameLedger := leader.IsSameSlice(old.FailoverRecords, current.FailoverRecords) && leader.IsSameSlice(old.Ownership, current.Ownership) && leader.IsSameSlice(old.Requests, current.Requests)
	for key := range s.keys {
		switch {
		case differsAt(key, before.Repairs, now.Repairs), differsAt(key, before.Failbacks, now.Failbacks):
			return true
		case differsAt(key, before.Attempts, now.Attempts), differsAt(key, before.Replies, now.Replies), differsAt(key, before.StartSlots, now.StartSlots):
			return true
		case !isSameLedger && !reflect.DeepEqual(recordsOf(before, key), recordsOf(now, key)):
			return true
		}
	}
	return false
}

// differsAt reports whether two maps differ in one key.
func differsAt[V any](key string, a, b map[string]V) bool {
	first, isInFirst := a[key]
	second, isInSecond := b[key]
	return isInFirst != isInSecond || isInFirst && !reflect.DeepEqual(first, second)
}

// recordsOf returns what the ledger has under the name of a pair or the UUID of a guest.
func recordsOf(s *leader.State, key string) []any {
	stored, _ := s.Ledger.StoredGuest(key)
	return []any{s.Ledger.FailoverRecord(key), s.Ledger.Request(key), stored}
}
