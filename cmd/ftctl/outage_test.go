package main

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/wire"
)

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
		a.ledger.Events = append(a.ledger.Events, e)
	}
}

func (a *agent) Failback(context.Context, wire.FailbackRequest) (wire.FailbackPlan, error) {
	return wire.FailbackPlan{
		Version: 1,
		Moves:   []wire.FailbackMove{{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-e", CopyGiB: 20, OldImages: true}},
		Staying: []wire.FailbackStays{},
	}, nil
}
