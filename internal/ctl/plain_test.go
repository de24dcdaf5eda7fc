package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Names that people have typed are shown, but cannot control the terminal.
func TestNamesStayText(t *testing.T) {
	hostile := "web\x1b[2J\x1b]0;title\x07\r\u009b31m\u202etxt.exe"
	f := &fake{Reported: overview.Status{Version: 1, Level: ft.LevelRack, Pairs: []overview.PairStatus{{Name: hostile, Status: ft.PairUnprotected, Reason: hostile, Primary: &overview.InstanceStatus{Instance: ft.Instance{Domain: hostile, Host: "host-a"}}}}}}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return []ft.Event{{Seq: 1, Kind: ft.EventOperator, Text: hostile, By: "ann@host-a", Reason: hostile}}, nil
	}
	f.Audited = wire.Audit{Records: []wire.AuditedRequest{{ID: "1", Who: hostile, What: hostile, Reason: hostile, Outcome: "refused", Detail: hostile}}}
	for _, args := range [][]string{{"status"}, {"pairs"}, {"events"}, {"audit", "--here"}} {
		is := ftctl(t.Context(), f, args...)
		if text.Visible(is.stdout+is.stderr) != is.stdout+is.stderr || !strings.Contains(is.stdout, `web\x1b[2J`) {
			t.Errorf("%v: %q %q", args, is.stdout, is.stderr)
		}
	}
	view := at(ft.RunDone, done, done, 0)
	view.Run.Plan.Moves = slices.Clone(view.Run.Plan.Moves)
	view.Run.Plan.Moves[0].Domain = hostile
	f.Proposal, f.Stream = view.Run.Plan, streams([]wire.RunView{view})
	f.FenceViews = []wire.FenceView{{Host: "host-b", State: ft.StateDead, Guests: []ft.FencedGuest{{Name: hostile}}}, {Host: "host-b", State: ft.StateDead, Phase: ft.FenceOff}}
	for _, args := range [][]string{{"rebalance", "--yes"}, {"fence", "host-b", "--yes"}} {
		is := ftctl(t.Context(), f, args...)
		if text.Visible(is.stdout+is.stderr) != is.stdout+is.stderr || !strings.Contains(is.stdout, `web\x1b[2J`) {
			t.Errorf("%v: %q %q", args, is.stdout, is.stderr)
		}
	}
	f.Err = &ft.Fault{Code: ft.FaultRefused, Text: hostile, Hint: hostile}
	if is := ftctl(t.Context(), f, "status"); text.Visible(is.stderr) != is.stderr || !strings.Contains(is.stderr, "web") {
		t.Errorf("an error: %q", is.stderr)
	}
}

// turning is a cluster with a host that has not taken the new gossip key.
type turning struct {
	fake
	why string
}

func (c *turning) ChangeKeyring(context.Context, wire.KeyringRequest) (wire.KeyringChange, error) {
	return wire.KeyringChange{Step: wire.KeyUsed, Waits: []wire.KeyAnswer{{Host: "host-c", Error: c.why}}}, nil
}

// What hosts and guests answer is shown on the way, too.
func TestAnswersStayText(t *testing.T) {
	const hostile = "away\x1b[2J\x07\u202etxt.exe"
	check := func(name string, is result) {
		if all := is.stdout + is.stderr; text.Visible(all) != all || !strings.Contains(all, `away\x1b[2J`) {
			t.Errorf("%s: %q", name, all)
		}
	}
	check("keyring", ftctl(t.Context(), &turning{why: hostile}, "keyring", "rotate"))

	m := newMany(unpairedOn(hostile, "host-a", "host-b", 1))
	m.fail = hostile
	check("protect --all", ftctl(t.Context(), m, "protect", "--all", "--yes"))

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := &fake{OnEvents: func(filter wire.EventFilter) (all []ft.Event, err error) {
			if filter.After == 0 {
				all = eventsFrom(1, 1)
			}
			return all, &ft.Fault{Code: ft.FaultUnavailable, Text: hostile}
		}}
		check("events --follow", ftctl(ctx, f, "events", "--follow"))
	})
}

func TestKindsOfEventsAreCompleted(t *testing.T) {
	for k := ft.EventLeader; !strings.HasPrefix(k.String(), "invalid"); k++ {
		if !slices.Contains(eventKinds, k.String()) {
			t.Errorf("--kind does not offer %v", k)
		}
	}
}
