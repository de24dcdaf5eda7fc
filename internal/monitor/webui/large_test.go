package webui

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// large is a cluster of six hosts with 200 guests. An hour ago it lost host-6, and hundreds of events have followed.
type large struct {
	crowded
	events []ft.Event
}

func newLarge() *large {
	m := guests(6, 3, 200)
	m.s.Policy.Reserve = ft.ReserveOneFailure
	for i := range m.s.Pairs {
		m.s.Pairs[i].Demand = ft.Resources{CPU: 1, MemoryMiB: 2 << 10}
	}
	for i := range m.s.Hosts {
		h := &m.s.Hosts[i]
		h.Capacity.CPU = 128
		h.Used = ft.Compute{CPU: 34, MemoryMiB: int64(80+12*i) << 10}
		h.Free.DiskGiB = int64(2400 - 300*i)
		h.Labels.More = "licence=windows power=feed-a"
	}
	l := &large{crowded: crowded{m}}
	lost := ft.Event{Kind: ft.EventPair, Host: "host-6", Presence: ft.PresenceLost, Text: "host-6 is lost, and ran vm-18, vm-30, vm-42 and vm-54"}
	for n := 18; n <= 54; n += 12 {
		name := fmt.Sprint("vm-", n)
		lost.Affected = append(lost.Affected, ft.AffectedGuest{Guest: name, Pair: name, Ran: true})
	}
	l.add(lost)
	for _, g := range lost.Affected {
		l.add(ft.Event{
			Kind: ft.EventFailover, Pair: g.Pair, Guest: g.Guest, Host: "host-3", From: "host-6", Remedy: ft.RemedyFailover, Outcome: ft.OutcomeDone,
			Text: g.Guest + " serves on host-3 after a failover from host-6",
		})
	}
	for _, g := range lost.Affected {
		l.add(ft.Event{Kind: ft.EventPair, Pair: g.Pair, Milestone: ft.MilestoneProtected, Text: g.Guest + " is protected again"})
	}
	l.add(ft.Event{Kind: ft.EventPair, Host: "host-6", Presence: ft.PresenceBack, Text: "host-6 is online again"})
	l.add(ft.Event{Kind: ft.EventFailover, Pair: "git", Guest: "git", Host: "host-4", Remedy: ft.RemedyRestart, Text: "git has crashed, and is restarted"})
	for n := 101; n < 200; n++ {
		plan := fmt.Sprintf("p-%012x", n*0x1234567)
		l.add(ft.Event{Kind: ft.EventPlan, Plan: plan, Outcome: ft.OutcomeBegun, Text: "plan " + plan + " starts"})
		l.add(ft.Event{Kind: ft.EventPair, Pair: fmt.Sprint("vm-", n), Text: fmt.Sprintf("vm-%d is compliant", n)})
		l.add(ft.Event{Kind: ft.EventPlan, Plan: plan, Outcome: ft.OutcomeDone, Text: "plan " + plan + ": done"})
	}
	l.add(ft.Event{Kind: ft.EventOperator, Host: "host-1", By: "ann@host-1", Reason: "new fan", Text: "host-1 is uncordoned"})
	return l
}

// add appends an event. The first 300 events are more than an hour old.
func (l *large) add(e ft.Event) {
	e.Seq = uint64(len(l.events) + 1)
	e.At = time.Now().Add(-2*time.Hour + time.Duration(e.Seq)*5*time.Second)
	if e.Seq > 300 {
		e.At = time.Now().Add(-time.Minute)
	}
	l.events = append(l.events, e)
}

func (l *large) Status(ctx context.Context) (overview.Status, error) {
	s, err := l.crowded.Status(ctx)
	s.Settled = true
	s.Failover.Voters = []ft.HostID{"host-1", "host-3", "host-5"}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.AgentVersion, h.HypervisorVersion = "0.7.0", "libvirt 9.0.0, QEMU 7.2.22"
		h.Usage.ReservedDiskGiB = 400
	}
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Name == "web" || strings.HasPrefix(g.Name, "vm-18") {
			g.PreferredHost = "host-2"
		}
	}
	return s, err
}

func (l *large) Events(_ context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		for _, e := range l.events {
			if f.Wants(e, time.Now()) && !yield(e, nil) {
				return
			}
		}
	}
}
