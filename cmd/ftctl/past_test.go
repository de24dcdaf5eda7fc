package main

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/uptime"
)

// monday is the time of everything in a script.
var monday = time.Date(2026, 1, 5, 14, 30, 0, 0, time.UTC)

// outage gives the cluster the events of a failure of host-c, from which web has moved to host-a.
func (a *agent) outage() {
	affected := []ft.AffectedGuest{{Guest: "web", Pair: "web", Ran: true}}
	for i, e := range []ft.Event{
		{Kind: ft.EventPair, Host: "host-c", Presence: ft.PresenceLost, Affected: affected, Text: "host-c is lost" + incident.DescribeAffected(affected)},
		{Kind: ft.EventFailover, Pair: "web", Guest: "web", From: "host-c", Host: "host-a", Remedy: ft.RemedyFailover, Outcome: ft.OutcomeDone},
		{Kind: ft.EventPair, Pair: "web", Milestone: ft.MilestoneProtected},
		{Kind: ft.EventPair, Host: "host-c", Presence: ft.PresenceBack},
	} {
		e.Seq, e.At = uint64(i+1), monday.Add(time.Duration(i*i*i)*5*time.Second)
		a.Ledger.Events = append(a.Ledger.Events, e)
	}
}

// upgrades adds a maintenance to the ledger: rack fd1 is done, and host-c of fd2 is being upgraded.
func (a *agent) upgrades() error {
	return a.Write(context.Background(), ledger.Entry{Kind: ledger.EntryMaintain, AuditInfo: ft.AuditInfo{By: "ann@host-a"}, Maintenance: &ft.Maintenance{
		Count: 1, Each: "./upgrade.sh", On: "ops, process 4711", Batches: [][]ft.HostID{{"host-a", "host-b"}, {"host-c", "host-d"}}, Done: 1, Phase: ft.MaintenanceWorking,
		Worked: []ft.HostID{"host-d"},
	}})
}

// past adds a history to the ledger: vm-1 loses its secondary for an hour, and gets it back.
func (a *agent) past() error {
	for i, e := range []ledger.Entry{
		{
			Pairs:   []ft.PairChange{{Pair: "vm-1", Status: ft.PairCompliant}, {Pair: "vm-2", Status: ft.PairNonCompliant}, {Pair: "vm-3", Status: ft.PairCompliant}},
			Summary: &ft.Compliance{Pairs: 3, Compliant: 2, NonCompliant: 1},
		},
		{Pairs: []ft.PairChange{{Pair: "vm-1", Status: ft.PairUnprotected, Reason: "its secondary is not running"}}, Summary: &ft.Compliance{Pairs: 3, Compliant: 1, NonCompliant: 1, Unprotected: 1}},
		{Pairs: []ft.PairChange{{Pair: "vm-1", Status: ft.PairCompliant}}, Summary: &ft.Compliance{Pairs: 3, Compliant: 2, NonCompliant: 1}},
	} {
		e.Kind, e.At = ledger.EntryObserved, monday.Add(time.Duration(i-2)*time.Hour)
		if err := a.Write(context.Background(), e); err != nil {
			return err
		}
	}
	begin := func(pair string, state uptime.State, hours time.Duration) {
		at := monday.Add(hours * time.Hour)
		change := uptime.Change{Identity: uptime.Identity{ID: pair, Name: pair, Pair: pair}, Begun: []uptime.Period{{State: state, From: at}}}
		a.Ledger.Uptime = a.Ledger.Uptime.Apply(uptime.Update{Guests: []uptime.Change{change}}, at)
	}
	for _, pair := range []string{"vm-1", "vm-2", "vm-3"} {
		begin(pair, uptime.Protected, -2)
	}
	begin("vm-1", uptime.Unprotected, -1)
	begin("vm-1", uptime.Protected, 0)
	begin("vm-2", uptime.Down, 5)
	begin("vm-2", uptime.Stopped, 7)
	begin("vm-2", uptime.Protected, 24)
	return nil
}
