package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rs/zerolog"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
)

// agentKey is the key for a script's agent.
type agentKey struct{}

// agent is the fake agent of a script, which the real API serves.
type agent struct {
	agenttest.Backend
	refuse string // the answer to every apply
	hold   string // why no plan can be made
	deaf   string // the answer to every operation

	requestIDs []string      // the random IDs of the audited requests, whose records have their numbers instead
	followed   chan struct{} // closed when a client first follows a plan
	onFollow   sync.Once
}

// newAgent returns an agent without hosts. TestExportAndApply in test/demo applies configurations to real agents.
func newAgent() *agent {
	a := &agent{followed: make(chan struct{})}
	a.Agent = &agenttest.Agent{
		Now: monday, Leads: "host-a", VoterHosts: []ft.HostID{"host-a", "host-c", "host-e"}, Before: a.before, OnStatus: a.showHold,
		VersionInfo: wire.VersionInfo{Version: "1.0.0", Host: "host-a", Hypervisor: "libvirt 9.0.0, QEMU 7.2.22", Driver: "rpc", Leadership: ft.Leadership{Leader: "host-a", Term: 4}},
		Audited:     wire.Audit{Missing: []wire.AuditHost{{Host: "host-f", Error: "it is offline"}}},
		Waiting:     map[string]bool{"web": true, "shop": true, "db": false},
		Failbacks: wire.FailbackPlan{
			Version: 1, Staying: []wire.FailbackStays{},
			Moves: []wire.FailbackMove{{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-e", CopyGiB: 20, OldImages: true}},
		},
		Hardware: wire.GuestHardware{
			CPUs: 2, MemoryMiB: 4096, Disks: []wire.GuestDisk{{Target: "vda", Source: "/var/lib/libvirt/images/web.qcow2", Bytes: 30 << 30}},
			Interfaces: []wire.GuestInterface{{MAC: "52:54:00:12:34:56", Network: "br0", Addresses: []string{"192.0.2.80"}}},
		},
		Configured: wire.Configuration{
			Settings: ft.ClusterSettings{"protect.replicas": "2"},
			Rules:    ft.StandingRules{{Pattern: "db-*", Replicas: 2, WaitS: 300}},
			Guests: []wire.ConfiguredGuest{
				{Name: "shop", UUID: "1", Pair: "shop", Kind: ft.MechanismMirror, Replicas: 2, Priority: 10, Hosts: ft.GuestHosts{Preferred: "host-a"}, Settings: &ft.PairSettings{}},
				{Name: "db-test", UUID: "2", Exempt: true},
			},
		},
	}
	return a
}

func agentOf(ts *testscript.TestScript) *agent { return ts.Value(agentKey{}).(*agent) }

// startAgent is the script command agent [fail=N:CODE:DETAIL] [refuse=TEXT] [hold=TEXT] [deaf=TEXT] [guest=NAME@HOST[+restart]] [fenced=TEXT]
// [insist=TEXT] [look=TEXT] [cut=N] [endless] [past] [outage] [upgrades] [no-leader] [sick=warning|error] FILE. It sets $ADDR to its TCP address.
func startAgent(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: agent [OPTION...] FILE")
	}
	a := agentOf(ts)
	texts := map[string]*string{
		"refuse": &a.refuse, "hold": &a.hold, "deaf": &a.deaf, "sick": &a.Sickness, "fenced": &a.FailoverFailure, "look": &a.CheckFirst, "insist": &a.ForceReason,
	}
	for _, o := range args[:len(args)-1] {
		key, value, _ := strings.Cut(o, "=")
		switch key {
		case "fail":
			id, why, _ := strings.Cut(value, ":")
			n, err := strconv.Atoi(id)
			ts.Check(err)
			a.FailingMoves = map[int]string{n: why}
		case "cut":
			n, err := strconv.Atoi(value)
			ts.Check(err)
			a.CutAfter = n
		case "endless":
			a.Endless = true
		case "guest":
			name, where, _ := strings.Cut(value, "@")
			host, needsRestart := strings.CutSuffix(where, "+restart")
			a.Unpaired = append(a.Unpaired, agenttest.Unpaired{Name: name, Host: ft.HostID(host), NeedsRestart: needsRestart})
		case "past":
			ts.Check(a.past())
		case "outage":
			a.outage()
		case "upgrades":
			ts.Check(a.upgrades())
		case "no-leader":
			a.LeaderlessUntil = time.Now().Add(24 * time.Hour)
		default:
			if texts[key] == nil {
				ts.Fatalf("unknown option %q", o)
			}
			*texts[key] = strings.ReplaceAll(value, `\n`, "\n")
		}
	}
	f, err := os.Open(ts.MkAbs(args[len(args)-1]))
	ts.Check(err)
	a.Layout, err = snapshot.Decode(f)
	ts.Check(err)
	ts.Check(f.Close())
	a.serve(ts)
}

func (a *agent) serve(ts *testscript.TestScript) {
	operations := a.NewEngine(a.Agent)
	s, err := api.NewServer(api.ServerOptions{
		Host: "host-a", Backend: operations.Backend(a), Published: reports{}, Audit: a.audit, Log: zerolog.Nop(),
		Leader: func(context.Context) (string, ft.HostID, bool, error) {
			if a.IsLeaderless() {
				return "", "", false, nil
			}
			return "", "host-a", true, nil
		},
	})
	ts.Check(err)
	operations.Cluster = s.Direct(a)
	unix, err := net.Listen("unix", ts.MkAbs("agent.sock"))
	ts.Check(err)
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Setenv("ADDR", tcp.Addr().String())
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, unix, tcp) }()
	ts.Defer(func() {
		cancel()
		if err := <-ended; err != nil {
			ts.Logf("agent: %v", err)
		}
	})
	ts.Defer(a.StartEngine())
}

// audit stores the audit records from the server.
func (a *agent) audit(r wire.AuditedRequest, _ bool) {
	a.Lock()
	defer a.Unlock()
	name, rest, _ := strings.Cut(r.Who, "@")
	r.At, r.Who = monday, agenttest.Person(name)+"@"+rest
	if !slices.Contains(a.requestIDs, r.ID) {
		a.requestIDs = append(a.requestIDs, r.ID)
	}
	r.ID = fmt.Sprintf("REQUEST%d", slices.Index(a.requestIDs, r.ID)+1)
	a.Audited.Records = append(a.Audited.Records, r)
}

func (a *agent) before(request any) error {
	switch r := request.(type) {
	case agenttest.Followed:
		a.onFollow.Do(func() { close(a.followed) })
	case agenttest.Applied:
		if a.refuse != "" {
			return &ft.Fault{Code: ft.FaultRefused, Text: a.refuse, Hint: "run ftctl rebalance to plan again"}
		}
	case wire.PlanRequest:
		if a.hold != "" { // With a cause, commands would wait for the end of the hold in real time.
			return &ft.Fault{Code: ft.FaultRefused, Text: "no plan can be created now: " + a.hold, Hint: "ftctl status shows when it can"}
		}
	case wire.Operation:
		if a.deaf != "" {
			return &ft.Fault{Code: ft.FaultUnavailable, Text: a.deaf, NotApplied: strings.Contains(a.deaf, "no leader")}
		}
	case wire.StandaloneRequest:
		if r.Guest == "shop" {
			return &ft.Refusal{Code: ft.RefusedOutdated, Detail: "shop has been failed over, or is about to be"}
		}
	}
	return nil
}

func (a *agent) showHold(s *overview.Status) {
	if a.hold != "" {
		s.Settled, s.Unsettled = false, a.hold
		s.Alarms = []ft.Alarm{{Code: ft.AlarmSilent, Host: "host-c", Text: "it is alive but has not reported"}}
	}
}

// asked is the script command asked KIND [WANT...].
func asked(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: asked KIND [WANT...]")
	}
	a := agentOf(ts)
	a.Lock()
	defer a.Unlock()
	var got []string
	for _, request := range agenttest.Sent[any](a.Agent) {
		if kind, text, _ := strings.Cut(describe(request), " "); kind == args[0] {
			got = append(got, text)
		}
	}
	if !slices.Equal(got, args[1:]) {
		ts.Fatalf("%s: the agent was asked %q, want %q", args[0], got, args[1:])
	}
}

// describe returns the kind of a request, a space, and the text by which scripts know the request.
func describe(request any) string {
	switch r := request.(type) {
	case agenttest.Followed:
		return "follow plan"
	case agenttest.Applied:
		return "apply " + agenttest.Person(r.By)
	case agenttest.PairUnset:
		return "unset " + string(r)
	case agenttest.GroupUnset:
		return "ungroup " + string(r)
	case ft.GroupSet:
		return fmt.Sprintf("group %s=%s keep %d", r.Name, strings.Join(r.Members, "+"), r.Keep)
	case wire.PairSet:
		return fmt.Sprintf("set %s=%s/%s+%s/%s", r.Name, r.Primary.Host, r.Primary.Domain, r.Secondary.Host, r.Secondary.Domain)
	case wire.Operation:
		return fmt.Sprintf("operate %v %s", r.Do, r.Target)
	case wire.FailoverRequest:
		return fmt.Sprintf("failover %s by %s force=%v drill=%v", r.Pair, agenttest.Person(r.By), r.Force, r.Drill)
	case wire.FreeRequest:
		return "free " + r.Guest
	case wire.StandaloneRequest:
		return fmt.Sprintf("standalone %s: %s", r.Guest, r.Reason)
	case wire.PlanRequest:
		if r.Leave == nil {
			return fmt.Sprintf("propose drain=%v repair=%v level=%v", r.Drain, r.RepairRules, r.LevelLoad)
		}
	case wire.FenceRequest:
		if !r.Test {
			return fmt.Sprintf("fence %s by %s", r.Host, agenttest.Person(r.By))
		}
	case wire.ProtectRequest:
		if !r.Check {
			return fmt.Sprintf("protect %s by %s strict=%v", r.Guest, agenttest.Person(r.By), r.Strict)
		}
	}
	return ""
}

// watched is the script command that waits until a client follows a plan.
func watched(ts *testscript.TestScript, _ bool, _ []string) { <-agentOf(ts).followed }

// stepped is the script command that advances the running plan by one phase.
func stepped(ts *testscript.TestScript, _ bool, _ []string) {
	a := agentOf(ts)
	a.Lock()
	defer a.Unlock()
	ts.Check(a.Step(context.Background()))
}
