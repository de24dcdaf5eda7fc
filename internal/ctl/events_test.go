package ctl

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/status"
)

var noLeader = &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known; retry"}

func eventsFrom(first, n uint64) (all []ft.Event) {
	for i := first; i < first+n; i++ {
		all = append(all, ft.Event{Seq: i, Kind: ft.EventMove, Text: "event " + string(rune('a'+i-1))})
	}
	return all
}

// The leader changes while events are followed. None is lost or repeated, and after a long wait the reason is printed.
func TestEventsGoOnBehindTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var asked []wire.EventFilter
		f := &fake{OnEvents: func(filter wire.EventFilter) ([]ft.Event, error) {
			asked = append(asked, filter)
			switch len(asked) {
			case 1:
				return eventsFrom(1, 2), &ft.Fault{Code: ft.FaultUnavailable, Text: "this host is no longer the leader"}
			case 2, 3, 4:
				return nil, noLeader
			case 5:
				return eventsFrom(3, 1), &ft.Fault{Code: ft.FaultUnavailable, Text: "cut"}
			}
			cancel()
			return nil, noLeader
		}}
		got := ftctl(ctx, f, "events", "-f", "--since", "1h", "--kind", "move")
		var texts []string
		for line := range strings.Lines(got.stdout) {
			texts = append(texts, strings.TrimSpace(line[len(line)-8:]))
		}
		if diff := cmp.Diff(texts, []string{"event a", "event b", "event c"}); diff != "" || got.code != 130 {
			t.Errorf("exit %d, stderr %q (-got +want):\n%s", got.code, got.stderr, diff)
		}
		if want := "ftctl: no leader is known; retry: trying again\nftctl: interrupted\n"; got.stderr != want {
			t.Errorf("stderr %q, want %q", got.stderr, want)
		}
		first := wire.EventFilter{Since: time.Hour, Kinds: []ft.EventKind{ft.EventMove}, Follow: true}
		then := wire.EventFilter{After: 2, Kinds: first.Kinds, Follow: true}
		last := wire.EventFilter{After: 3, Kinds: first.Kinds, Follow: true}
		if diff := cmp.Diff(asked, []wire.EventFilter{first, then, then, then, then, last}); diff != "" {
			t.Errorf("asked (-got +want):\n%s", diff)
		}
	})
}

// If events cannot be followed at all, the command fails immediately.
func TestEventsThatAreRefused(t *testing.T) {
	f := &fake{OnEvents: func(wire.EventFilter) ([]ft.Event, error) { return nil, noLeader }}
	if got := ftctl(t.Context(), f, "events"); got.code != 4 {
		t.Errorf("exit %d, stderr %q; want 4", got.code, got.stderr)
	}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return nil, &ft.Fault{Code: ft.FaultForbidden, Text: "no access to /run/x: permission denied"}
	}
	if got := ftctl(t.Context(), f, "events", "-f"); got.code != 1 || !strings.HasPrefix(got.stderr, "ftctl: no access") {
		t.Errorf("exit %d, stderr %q; want 1, the reason", got.code, got.stderr)
	}
}

func TestVerdicts(t *testing.T) {
	fine := func() overview.Status {
		s := cluster(4, 2)
		s.Summary, s.Pairs[0].Status, s.Pairs[0].Reason = ft.Compliance{Pairs: 4, Compliant: 4}, ft.PairCompliant, ""
		return s
	}
	set := func(s *overview.Status, n int, to ft.PairCompliance) {
		for i := range n {
			s.Pairs[i].Status = to
		}
	}
	guest := func(state overview.Service) func(*overview.Status) {
		return func(s *overview.Status) {
			set(s, 1, ft.PairUnprotected)
			status.PublishFromPairs(s)
			s.Guests[0].State, s.Guests[0].Name = state, "web"
			s.Pairs[0].Stopped = state
		}
	}
	bare := func(warn bool) func(*overview.Status) {
		return func(s *overview.Status) {
			status.PublishFromPairs(s)
			s.GuestCount.Unprotected, s.GuestCount.Warn = 2, warn
		}
	}
	strict := thresholds{critical: -1, maxAgeS: 60}
	for _, tt := range []struct {
		name   string
		change func(*overview.Status)
		limits thresholds
		want   verdict
		text   string
	}{
		{"all is well", func(*overview.Status) {}, strict, checkOK, "placement 4 of 4 compliant"},
		{"non-compliant", func(s *overview.Status) { set(s, 1, ft.PairNonCompliant) }, strict, checkWarning, "1 of 4 guests non-compliant"},
		{"fewer than the threshold", func(s *overview.Status) { set(s, 2, ft.PairNonCompliant) }, thresholds{warning: 2, critical: -1, maxAgeS: 60}, checkOK, "placement 4 of 4 compliant"},
		{"more than is critical", func(s *overview.Status) { set(s, 3, ft.PairNonCompliant) }, thresholds{warning: 9, critical: 2, maxAgeS: 60}, checkCritical, "3 of 4 guests non-compliant"},
		{"unprotected", func(s *overview.Status) { set(s, 1, ft.PairUnprotected) }, strict, checkCritical, "1 guest without a replica"},
		{"unprotected on purpose", func(s *overview.Status) { set(s, 1, ft.PairUnprotected) }, thresholds{critical: -1, unprotected: 1, maxAgeS: 60}, checkOK, "placement 4 of 4 compliant"},
		{"conflict", func(s *overview.Status) { s.Summary.Unknown, s.Pairs[1].Status = 1, ft.PairConflict }, strict, checkCritical, "1 guest in conflict"},
		{"unknown", func(s *overview.Status) { set(s, 2, ft.PairUnknown) }, strict, checkWarning, "2 guests unknown"},
		{"a dead host", func(s *overview.Status) { s.Pairs[1].Reason = "h2, which hosts its secondary, is dead" }, strict, checkWarning, "1 guest relying on a host that is not alive"},
		{"a dead host without guests", func(s *overview.Status) {
			s.Losses.DeadHosts = 1
			s.Hosts = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: "spare", State: ft.StateDead}})
		}, strict, checkWarning, "1 dead host"},
		{
			"a pair that nothing could take over", func(s *overview.Status) { s.Pairs[1].Protection = &ft.PairProtection{State: ft.ProtectionDegraded} },
			strict, checkWarning, "1 guest not protected now",
		},
		{"a secondary on its way", func(s *overview.Status) { s.Pairs[1].Protection = &ft.PairProtection{State: ft.ProtectionMoving} }, strict, checkOK, "placement 4 of 4 compliant"},
		{"a guest that is down", guest(overview.ServiceDown), thresholds{critical: -1, unprotected: 9, maxAgeS: 60}, checkCritical, "1 protected guest is down (web)"},
		{"a guest that is shut off", guest(overview.ServiceOff), strict, checkOK, "placement 4 of 4 compliant, 1 protected guest off"},
		{"guests without protection", bare(false), strict, checkOK, "placement 4 of 4 compliant, 2 guests without protection"},
		{"the same as a warning", bare(true), strict, checkWarning, "placement 4 of 4 compliant, 2 guests without protection"},
		{"critical alarm", func(s *overview.Status) { s.Alarms = []ft.Alarm{{Code: ft.AlarmRelay}} }, strict, checkCritical, "1 alarm"},
		{"no leader", func(s *overview.Status) { s.Leader = nil }, strict, checkCritical, "no leader, placement 4 of 4 compliant"},
		{"alarm", func(s *overview.Status) { s.Alarms = make([]ft.Alarm, 1) }, strict, checkWarning, "1 alarm"},
		{"not settled", func(s *overview.Status) { s.Unsettled = "hosts joined" }, strict, checkOK, "placement 4 of 4 compliant, not settled: hosts joined"},
		{"old", func(s *overview.Status) { s.ViewAgeS = 75 }, strict, checkWarning, "the view is 1m15s old"},
		{"the worst counts", func(s *overview.Status) { set(s, 2, ft.PairUnprotected); s.ViewAgeS = 75 }, strict, checkCritical, "2 guests without a replica, the view is 1m15s old"},
	} {
		s := fine()
		tt.change(&s)
		if s.GuestCount == nil {
			status.PublishFromPairs(&s)
		}
		if got, why := tt.limits.evaluate(s, false); got != tt.want || strings.Join(why, ", ") != tt.text {
			t.Errorf("%s: %v %q, want %v %q", tt.name, got, why, tt.want, tt.text)
		}
	}
	s := fine()
	s.Leader = nil
	status.PublishFromPairs(&s)
	if got, _ := strict.evaluate(s, true); got != checkOK {
		t.Errorf("a file has no leader: %v, want OK", got)
	}
}

// Without an answer the result is unknown, and the command must not say that it failed.
func TestOperateUnsure(t *testing.T) {
	for _, tt := range []struct {
		name string
		err  *ft.Fault
		code int
		want string
	}{
		{"no quorum", &ft.Fault{Code: ft.FaultUnavailable, Text: "no quorum"}, 4, "ftctl: no quorum (the request may or may not have taken effect)\n"},
		{"not sent", &ft.Fault{Code: ft.FaultUnavailable, Text: "connection refused", NotApplied: true}, 4, "ftctl: connection refused (nothing was changed)\n"},
		{"refused", &ft.Fault{Code: ft.FaultInput, Text: "no host"}, 2, "ftctl: no host\n"},
	} {
		f := &fake{Before: agenttest.Failing[wire.Operation](tt.err)}
		got := ftctl(t.Context(), f, "pause")
		if got.code != tt.code || !strings.HasPrefix(got.stderr, tt.want) {
			t.Errorf("%s: exit %d, %q; want %d, %q", tt.name, got.code, got.stderr, tt.code, tt.want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := ftctl(ctx, &fake{Before: agenttest.Failing[wire.Operation](noLeader)}, "cancel")
	if got.code != 130 || !strings.Contains(got.stderr, "the request may or may not have taken effect") {
		t.Errorf("interrupted: exit %d, %q", got.code, got.stderr)
	}
}

// A plan may be named by the first letters of its id wherever one is named.
func TestCancelByTheFirstLetters(t *testing.T) {
	plans := []ft.StoredPlan{{Plan: ft.Plan{ID: "p-3f2a"}}, {Plan: ft.Plan{ID: "p-77aa"}}, {Plan: ft.Plan{ID: "p-77bb"}}}
	for _, tt := range []struct{ line, sent string }{
		{"cancel 3f", "p-3f2a"}, {"plan cancel p-3", "p-3f2a"}, {"cancel p-77aa", "p-77aa"}, {"cancel 77", "none"}, {"cancel", ""},
	} {
		c := &fake{Ledger: ledger.Ledger{Plans: plans}}
		got := ftctl(t.Context(), c, strings.Fields(tt.line)...)
		sent := "none"
		if len(agenttest.Sent[wire.Operation](c)) > 0 {
			sent = agenttest.Sent[wire.Operation](c)[0].Target
		}
		if sent != tt.sent || (got.code == 0) != (sent != "none") {
			t.Errorf("%s: sent %q, exit %d, %s; want %q", tt.line, sent, got.code, got.stderr, tt.sent)
		}
	}
	if got := ftctl(t.Context(), &fake{}, "cancel", "p-0"); got.code != exit.Usage || !strings.Contains(got.stderr, `no plan "p-0" is stored`) {
		t.Errorf("got %+v, want the leader's answer about an unknown plan", got)
	}
}

func TestHistoryOfAPairThatIsMisspelt(t *testing.T) {
	c := &fake{Ledger: ledger.Ledger{Compliance: ft.ComplianceHistory{Pairs: []ft.PairExposure{{Pair: "vm-1"}, {Pair: "vm-2"}}}}}
	if got := ftctl(t.Context(), c, "history", "vm1"); got.code != exit.Usage || !strings.Contains(got.stderr, "did you mean vm-1?") {
		t.Errorf("exit %d, %s", got.code, got.stderr)
	}
}

func TestHistoryJustAfterUnprotect(t *testing.T) {
	const event = "the protection of my vm is ended"
	c := &fake{
		Reported: overview.Status{Guests: []overview.GuestStatus{{Name: "my vm", UUID: "1"}, {Name: "old web", UUID: "2"}, {Name: "web", UUID: "3", Pair: "web"}}},
		Ledger: ledger.Ledger{
			Compliance: ft.ComplianceHistory{Pairs: []ft.PairExposure{{Pair: "my-vm", Status: ft.PairCompliant, UnprotectedS: 9}, {Pair: "web", UnprotectedS: 9}}},
			Ownership:  []ownership.Guest{{UUID: "1", Pair: "my-vm"}, {UUID: "2", Pair: "web"}},
			Events:     []ft.Event{{Seq: 1, Kind: ft.EventOperator, Pair: "my-vm", Text: event}},
		},
	}
	if got := ftctl(t.Context(), c, "history"); strings.Contains(got.stdout, "my-vm") || !strings.Contains(got.stdout, "\nweb ") {
		t.Errorf("got %+v, want only web", got)
	}
	got := ftctl(t.Context(), c, "history", "my vm")
	if strings.Contains(got.stdout, "my-vm") || !strings.Contains(got.stdout, "no longer protected") || !strings.Contains(got.stdout, event) {
		t.Errorf("got %+v, want the end of its protection", got)
	}
}

// A monitoring system shows only the first line.
func TestCheckSuggestsAFlag(t *testing.T) {
	for flag, want := range map[string]string{"--warnng": "did you mean --warning?", "--json": "did you mean ftctl status -o json?", "--xyzzy": "see ftctl check --help"} {
		if got := ftctl(t.Context(), &fake{}, "check", flag); got.code != int(checkUnknown) || !strings.HasSuffix(got.stdout, want+"\n") {
			t.Errorf("%s: exit %d, %q", flag, got.code, got.stdout)
		}
	}
}

// While the view is unsettled, the leader records no change of a pair.
func TestHistoryThatIsNotRecorded(t *testing.T) {
	c := &fake{Ledger: ledger.Ledger{Compliance: ft.ComplianceHistory{Pairs: []ft.PairExposure{{Pair: "vm-1"}}}}}
	for _, why := range []string{"", "no fresh report from host-c"} {
		c.Reported.Unsettled = why
		for _, line := range []string{"history", "history vm-1", "history -o json"} {
			got := ftctl(t.Context(), c, strings.Fields(line)...)
			if got.code != 0 || strings.Contains(got.stdout, "no fresh report from host-c") != (why != "") || strings.Contains(got.stdout, "NOT RECORDING") != (why != "" && !strings.Contains(line, "json")) {
				t.Errorf("%s, %q: exit %d, %s%s", line, why, got.code, got.stdout, got.stderr)
			}
		}
	}
}
