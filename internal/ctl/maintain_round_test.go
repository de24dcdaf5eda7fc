package ctl

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// fleet is a cluster for a maintenance. It has no guests that are not in its layout.
type fleet struct {
	*fake
	before func(f *fleet, o wire.Operation) // is called before each change
	copies ft.Protection
}

func newFleet(layout ft.Snapshot) *fleet {
	f := &fleet{fake: &fake{Layout: layout}}
	f.OnStatus = func(s *overview.Status) {
		for i := range s.Pairs {
			s.Pairs[i].Protection = &ft.PairProtection{State: f.copies}
		}
		if len(f.VoterHosts) > 0 {
			s.Failover = &overview.FailoverTerms{Voters: f.VoterHosts}
		}
		for i := range s.Hosts {
			s.Hosts[i].Others = new(0)
		}
		s.CountInstances()
	}
	f.Before = agenttest.On(func(o wire.Operation) error {
		stored := f.Ledger.Controls.Maintenance
		isHeartbeat := o.Maintenance != nil && stored != nil && o.Maintenance.Count == stored.Count
		if f.before != nil && !isHeartbeat {
			f.before(f, o)
		}
		return nil
	})
	return f
}

// changed changes the round as somebody on another machine would.
func (f *fleet) changed(t *testing.T, change func(m *ft.Maintenance)) {
	t.Helper()
	next := *f.Ledger.Controls.Maintenance
	next.Count++
	change(&next)
	if err := f.Write(t.Context(), ledger.Entry{Kind: ledger.EntryMaintain, Maintenance: &next}); err != nil {
		t.Error(err)
	}
}

// logged writes a program for --each that records its host and then runs rest. It returns the program and a function that reads
// what was recorded.
func logged(t *testing.T, rest string) (program string, ran func() string) {
	t.Helper()
	log, program := filepath.Join(t.TempDir(), "log"), filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh -e\necho $1 >>"+log+"\n"+rest+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return program, func() string {
		b, err := os.ReadFile(log)
		if err != nil && !os.IsNotExist(err) {
			t.Error(err)
		}
		return strings.Join(strings.Fields(string(b)), " ")
	}
}

func pause(m *ft.Maintenance) { m.Before, m.Phase = m.Phase, ft.MaintenancePaused }

func TestRound(t *testing.T) {
	for _, tt := range []struct {
		name    string
		flags   string
		program string // runs for each host, after the host was recorded; $1 is the host
		// upset is called before each change; it returns whether it is done
		upset func(t *testing.T, f *fleet, o wire.Operation) bool
		ran   string // the hosts for which the program ran
		phase ft.MaintenancePhase
		code  int
		says  string
		opens bool // whether all hosts take guests again
	}{
		{name: "all goes well", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone, opens: true, says: "host-3 is empty"},
		{
			name: "the program fails", program: "[ $1 != host-3 ]", ran: "host-2 host-3", phase: ft.MaintenanceStopped, code: exit.Failed,
			says: "the maintenance has stopped\n", opens: false,
		},
		{
			name: "it is aborted while a host is emptied", ran: "host-2", phase: ft.MaintenanceAborted, opens: true,
			upset: func(t *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do != ledger.EntryDrain || o.Target != "host-3" {
					return false
				}
				f.changed(t, func(m *ft.Maintenance) { m.Phase = ft.MaintenanceAborted })
				return true
			},
		},
		{
			name: "it is paused while the program runs", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone, opens: true, says: "paused while working",
			upset: func(t *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do != ledger.EntryMaintain || len(o.Maintenance.Worked) == 0 {
					return false
				}
				f.changed(t, pause)
				time.AfterFunc(10*time.Minute, func() {
					f.Lock()
					defer f.Unlock()
					f.changed(t, func(m *ft.Maintenance) { m.Phase = m.Before })
				})
				return true
			},
		},
		{
			name: "another machine takes it over while a host is emptied", ran: "host-2", phase: ft.MaintenanceEmptying, code: exit.Failed, says: "taken over",
			upset: func(t *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do != ledger.EntryDrain || o.Target != "host-3" {
					return false
				}
				f.changed(t, func(m *ft.Maintenance) { m.On = "adm2, process 7" })
				return true
			},
		},
		{
			name: "the leader dies while a host is worked on", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone, opens: true,
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do != ledger.EntryMaintain || o.Maintenance.Phase != ft.MaintenanceWorking {
					return false
				}
				f.LeaderlessUntil = time.Now().Add(time.Minute) // and this change is written, but nobody hears of it
				return true
			},
		},
		{
			name: "a new leader has not heard the hosts while one is emptied", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone, opens: true, says: "not settled",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do != ledger.EntryDrain || o.Target != "host-3" {
					return false
				}
				f.UnsettledUntil = time.Now().Add(2 * time.Minute)
				return true
			},
		},
		{
			name: "a host does not come back", flags: "--wait 5m", ran: "host-2", phase: ft.MaintenanceStopped, code: exit.Failed, says: "not healthy after 5m0s; host-2 is dead",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do == ledger.EntryMaintain && o.Maintenance.Phase == ft.MaintenanceReturning {
					f.Host("host-2").State = ft.StateDead
				}
				return false
			},
		},
		{
			name: "a pause lets no guest go down that could move", flags: "--restart-guests", ran: "host-2", phase: ft.MaintenanceStopped, code: exit.Failed, says: "paused",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do == ledger.EntryDrain && o.Target == "host-3" {
					f.Ledger.Controls.Pause, f.Proposal.Moves = &ft.Pause{}, []ft.Move{{ID: 1, Pair: "web", From: "host-3", To: "host-2"}}
				}
				return f.Ledger.Controls.Pause != nil
			},
		},
		{name: "a healthy host needs no patience", flags: "--wait 5s", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone, opens: true},
		{
			name: "another host leads meanwhile", ran: "host-2 host-1 host-3", phase: ft.MaintenanceDone, opens: true, says: "host-3 is the leader now, so its batch is moved to the end",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do == ledger.EntryMaintain && o.Maintenance.Phase == ft.MaintenanceReturning {
					f.Leads = "host-3"
				}
				return f.Leads != ""
			},
		},
		{
			name: "a host of a later batch dies", flags: "--wait 5m", ran: "host-2", phase: ft.MaintenanceStopped, code: exit.Failed, says: "not healthy after 5m0s; host-1 is dead",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do == ledger.EntryMaintain && o.Maintenance.Phase == ft.MaintenanceReturning {
					f.Host("host-1").State = ft.StateDead
				}
				return false
			},
		},
		{
			name: "a host of an earlier batch dies", flags: "--wait 5m", ran: "host-2 host-3", phase: ft.MaintenanceStopped, code: exit.Failed, says: "not healthy after 5m0s; host-2 is dead",
			upset: func(_ *testing.T, f *fleet, o wire.Operation) bool {
				if o.Do == ledger.EntryDrain && o.Target == "host-3" {
					f.Host("host-2").State = ft.StateDead
				}
				return false
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				program, ran := logged(t, tt.program)
				f := newFleet(numbered(3, 3, 0))
				f.before = func(f *fleet, o wire.Operation) {
					if tt.upset != nil && tt.upset(t, f, o) {
						f.before = nil
					}
				}
				got := ftctl(t.Context(), f, append([]string{"maintain", "--all", "--each", program, "--yes"}, strings.Fields(tt.flags)...)...)
				if is := ran(); is != tt.ran {
					t.Errorf("the program ran for %s, want %s", is, tt.ran)
				}
				is := f.Ledger.Controls
				if is.Maintenance.Phase != tt.phase || got.code != tt.code || !strings.Contains(got.stdout+got.stderr, tt.says) {
					t.Errorf("%v, exit %d, want %v, %d, %q\n%s%s", is.Maintenance, got.code, tt.phase, tt.code, tt.says, got.stdout, got.stderr)
				}
				even := 0
				for _, r := range agenttest.Sent[wire.PlanRequest](f.fake) {
					if r.Even > 0 {
						even++
					}
				}
				if even != is.Maintenance.Done {
					t.Errorf("the load was evened out %d times, want it after each of %d batches", even, is.Maintenance.Done)
				}
				if opens := len(is.Drains) == 0; opens != tt.opens {
					t.Errorf("drains: %+v", is.Drains)
				}
			})
		})
	}
}

// In a rack with a single host, a secondary may have nowhere else to go. Its pair runs without it meanwhile.
func TestRoundWithASecondaryThatStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(numbered(2, 2, 1))
		p := &f.Layout.Pairs[0]
		p.Primary.Host, p.FirstSecondary().Host = "host-1", "host-2"
		f.Proposal = ft.Plan{Unresolved: []ft.Problem{{Pair: p.Name, Code: ft.ProblemNoFaultDomain, Reason: "no other rack"}}}
		got := ftctl(t.Context(), f, "maintain", "host-2", "--each", "true", "--yes")
		if is := f.Ledger.Controls.Maintenance; got.code != 0 || is.Phase != ft.MaintenanceDone || !strings.Contains(got.stdout, "run without these replicas during its maintenance") {
			t.Errorf("exit %d, %v\n%s%s", got.code, is, got.stdout, got.stderr)
		}
	})
}

// Guests that a drain does not move leave by live migration. Those that cannot are listed before the round begins, which
// then needs permission.
func TestRoundWithGuestsInNoPair(t *testing.T) {
	for _, tt := range []struct {
		name, flags string
		stays       []ft.Problem
		says        string
		code        int
		applied     bool
	}{
		{name: "all leave", says: "host-2 is empty", applied: true},
		{
			name: "one stays", stays: []ft.Problem{{Pair: "host-2/old", Reason: "its disks are there"}}, code: exit.Refused,
			says: "CANNOT LEAVE: 1 guest\n    old on host-2: its disks are there\n",
		},
		{
			name: "one may go down", flags: "--restart-guests", stays: []ft.Problem{{Pair: "host-2/old", Reason: "its disks are there"}}, applied: true,
			says: "old on host-2 cannot be moved: its disks are there",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(numbered(2, 2, 0))
				f.Leaving = ft.Plan{ID: "p-away", Moves: []ft.Move{{ID: 1, Pair: "host-2/web", Domain: "web", From: "host-2", To: "host-1", Unpaired: true}}, Unresolved: tt.stays}
				f.Current = wire.RunView{Run: ft.Run{Plan: f.Leaving, Outcome: ft.RunDone, Moves: []ft.MoveRun{{Phase: ft.MoveDone}}}}
				f.Stream = func(_ context.Context, each func(wire.RunView) error) error { return each(f.Current) }
				got := ftctl(t.Context(), f, append([]string{"maintain", "host-2", "--each", "true", "--yes"}, strings.Fields(tt.flags)...)...)
				if applied := len(agenttest.Sent[agenttest.Applied](f.fake)) > 0 && agenttest.Sent[agenttest.Applied](f.fake)[0].Plan == "p-away"; got.code != tt.code || applied != tt.applied || !strings.Contains(got.stdout, tt.says) {
					t.Errorf("exit %d, applied %v, want %d, %v, %q\n%s%s", got.code, agenttest.Sent[agenttest.Applied](f.fake), tt.code, tt.applied, tt.says, got.stdout, got.stderr)
				}
			})
		})
	}
}
