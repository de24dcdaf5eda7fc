package planner

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
)

// setsOn is mirroredOn for a text such as "ace bd full=f": the guests, then what else is true of some hosts or of the first guest.
func setsOn(text string) ft.Snapshot {
	var places []string
	for word := range strings.FieldsSeq(text) {
		if !strings.Contains(word, "=") {
			places = append(places, word)
		}
	}
	s := mirroredOn(places...)
	for _, word := range strings.Fields(text)[len(places):] {
		key, values, _ := strings.Cut(word, "=")
		for _, v := range values {
			switch key {
			case "wants":
				s.Pairs[0].Replicas = int(v - '0')
			case "bare":
				s.Pairs[v-'0'].Secondaries = nil
			case "former":
				s.Pairs[0].OtherFormers = append(s.Pairs[0].OtherFormers, ft.HostID(v))
			case "full":
				s.Hosts[v-'a'].Free.CPU = 0
			case "one":
				s.Hosts[v-'a'].Free.CPU = 1
			case "drain":
				s.Hosts[v-'a'].Draining = true
			case "dead":
				s.Hosts[v-'a'].State = ft.StateDead
			default:
				panic(key)
			}
		}
	}
	return s
}

func inShort(plan ft.Plan) string {
	var all []string
	for _, m := range plan.Moves {
		all = append(all, fmt.Sprintf("%s %v %s>%s%v", m.Pair, m.Kind, m.From, m.To, m.After))
	}
	for _, p := range plan.Unresolved {
		all = append(all, fmt.Sprintf("%s %v", p.Pair, p.Code))
	}
	return strings.Join(all, ", ")
}

func TestPlansForSets(t *testing.T) {
	for _, tt := range []struct {
		name, cluster, want string
		protect             bool
	}{
		{"a rack of its own", "ac wants=2", "g0 protect >e[]", true},
		{"one more in a plan", "ac wants=3", "g0 protect >e[]", false},
		{"no third rack", "ac wants=2 dead=def", "g0 protect >b[]", true},
		{"no third host", "ac wants=2 dead=bdef", "g0 no-fault-domain", true},
		{"old images", "ac wants=2 former=df", "g0 protect >f[]", true},
		{"old images that the next plan would leave", "ac wants=2 former=d full=e", "g0 protect >f[]", false},
		{"old images beside the guest", "ac wants=2 bare=0 former=b", "g0 protect >b[]", true},
		{"but not for the last replica", "ac wants=1 bare=0 former=b dead=cde", "g0 protect >f[]", true},
		{"a guest with none first", "ac ac wants=2 bare=1 full=bcdf one=e", "g1 protect >e[], g0 no-capacity", true},
		{"the one beside the guest goes", "abce wants=2", "g0 shrink b>c[]", true},
		{"the only one apart stays", "abc wants=1 drain=c", "g0 shrink b>c[]", true},
		{"the dead one goes", "ace wants=1 dead=c", "g0 shrink c>e[]", true},
		{"two in a rack", "acd", "g0 move c>e[]", false},
		{"two racks", "acd dead=ef", "", false},
		{"no room in the third", "acd full=ef", "g0 no-capacity", false},
		{"another guest makes way", "acd df dead=e full=acdf", "g1 relay f>b[], g0 move c>f[1]", false},
		{"another guest makes way for a new one", "ac df wants=2 dead=e full=acdf", "g1 swap f>b[], g0 protect >f[1]", false},
		{"both are drained", "ace drain=ce", "g0 drain c>d[], g0 drain e>f[1]", false},
		{"a drain settles for less", "ace drain=e full=df", "g0 drain e>b[], g0 no-capacity", false},
		{"but not for none apart", "ace drain=c dead=def", "g0 no-fault-domain", false},
	} {
		plan, err := Plan(setsOn(tt.cluster), Options{Protect: ProtectOptions{Only: tt.protect}})
		if got := inShort(plan); err != nil || got != tt.want {
			t.Errorf("%s: got %q, %v, want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestWayOfASet(t *testing.T) {
	for target, want := range map[string]string{"e": "via  leaves ", "d": "via  leaves c", "f": "via  leaves e", "b": "via c leaves a"} {
		s := setsOn("ace")
		w, err := RouteTo(s, "g0", target)
		if got := fmt.Sprintf("via %s leaves %s", w.Via, w.Leaves); err != nil || got != want || string(w.To) != target {
			t.Errorf("%s: got %+v, %v, want %q", target, w, err, want)
		}
		if w.Via != "" {
			s = setsOn("cae")
		}
		plan, err := Plan(s, Options{Relocate: &wire.Relocation{Pair: "g0", Host: w.To}})
		if err != nil || len(plan.Moves) != len(w.Leaves) || w.Leaves != "" && plan.Moves[0].From != w.Leaves {
			t.Errorf("%s: got %q, %v, want a move from %q", target, inShort(plan), err, w.Leaves)
		}
	}
}

func TestDrillOfASet(t *testing.T) {
	for lost, want := range map[string]string{
		"e":       "secondary on a keeps [c] new [f] fewer 0 true",
		"a":       "primary on c keeps [e] new [b] fewer 0 true",
		"a c":     "primary on e keeps [] new [b d] fewer 0 true",
		"a b d f": "primary on c keeps [e] new [] fewer 1 true",
		"a c e":   "both on  keeps [] new [] fewer 0 false",
	} {
		d, err := Drill(setsOn("ace"), strings.Fields(lost), DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		p := d.Pairs[0]
		if got := fmt.Sprintf("%v on %s keeps %v new %v fewer %d %v", p.Loses, p.RunsOn, p.Keeps, p.NewHosts(), d.Summary.Fewer, d.OK()); got != want {
			t.Errorf("%s: got %q, want %q", lost, got, want)
		}
	}
}

func TestOnlyReplicasInSyncTakeOver(t *testing.T) {
	for _, inSync := range []bool{true, false} {
		s := setsOn("ace")
		is := fdmatrix.Status(s)
		is.Pairs[0].Protection = &ft.PairProtection{State: ft.ProtectionProtected, Replicas: []ft.ReplicaStatus{{Host: "c", InSync: true}, {Host: "e", InSync: inSync}}}
		d, err := Drill(s, []string{"a", "c"}, DrillOptions{Status: &is})
		impact := is.IfLost(is.HostsByName(), &is.Pairs[0], func(h ft.HostID) bool { return h != "e" }).Impact
		if err != nil || d.OK() != inSync || d.Outage.StartAgain != boolToInt(inSync) || (impact == overview.ImpactRestarts) != inSync {
			t.Errorf("in sync %v: got %+v, %v, %v", inSync, d, impact, err)
		}
	}
}

func TestDrillWarnsOfVoters(t *testing.T) {
	for voters, want := range map[string]string{"ace": "both a and c fail", "abcde": "both rack r1 and rack r2 fail", "xyz": ""} {
		s := setsOn("ace")
		is := fdmatrix.Status(s)
		is.Failover = &overview.FailoverTerms{}
		for _, v := range voters {
			is.Failover.Voters = append(is.Failover.Voters, ft.HostID(v))
			if v >= 'x' { // These voters are alive, and outside the racks of the guest.
				is.Hosts = append(is.Hosts, overview.HostStatus{Host: ft.Host{Name: ft.HostID(v), State: ft.StateAlive}})
			}
		}
		v, err := DrillAll(s, ft.LevelUnset, DrillOptions{Status: &is})
		if err != nil || !strings.Contains(v.VoterRisk, want) || want == "" && v.VoterRisk != "" {
			t.Errorf("voters %s: got %q, %v, want %q", voters, v.VoterRisk, err, want)
		}
	}
}

func TestWhatIfCountsEveryReplica(t *testing.T) {
	for remove, homeless := range map[string]int{"a e f": 0, "b d e f": 1} {
		if w, err := Suppose(setsOn("ace"), WhatIfOptions{Remove: strings.Fields(remove)}); err != nil || len(w.Homeless) != homeless {
			t.Errorf("without %s: got %v, %v, want %d without a place", remove, w.Homeless, err, homeless)
		}
	}
}

func TestNewGuestsWithSeveralReplicas(t *testing.T) {
	size := ft.Resources{CPU: 8, MemoryMiB: 1 << 10}
	for _, tt := range []struct {
		cluster, first string
		replicas, fit  int
	}{{"", "ace", 2, 4}, {"", "aceb", 3, 3}, {"dead=ef", "acb", 2, 2}, {"dead=bdef", "", 2, 0}} {
		placed, err := Place(setsOn(tt.cluster), size, PlaceOptions{Replicas: tt.replicas, Copies: 9})
		var first ft.HostID
		for _, at := range placed.Places[:min(1, len(placed.Places))] {
			first = at.Primary + at.Secondary
			for _, r := range at.Further {
				first += r.Host
			}
		}
		if err != nil || string(first) != tt.first || len(placed.Places) != tt.fit || placed.Reason == "" {
			t.Errorf("%+v: got %+v, %q, %v", tt, placed.Places, placed.Reason, err)
		}
		w, err := Suppose(setsOn(tt.cluster), WhatIfOptions{Add: []NewPairs{{1, size}}, Replicas: tt.replicas})
		if err != nil || w.Added[0].Fit+w.More.Fit != tt.fit {
			t.Errorf("%+v: got %+v, %v", tt, w, err)
		}
	}
}

func TestExplainFollowsTheReplicaThatMoves(t *testing.T) {
	e, err := Explain(setsOn("ace drain=e"), "g0", Options{})
	if err != nil || e.Secondary.Host != "c" || len(e.Others) != 1 || e.Hosts[0].Host != "f" || e.Hosts[1].Rank != 0 {
		t.Errorf("got %+v, %v, want f as the only host", e, err)
	}
}

func TestStatusOfASet(t *testing.T) {
	for cluster, want := range map[string]string{"abc": "compliant [1 1 0]", "ace dead=c": "compliant [0 1 1]", "abc dead=c": "non-compliant [1 1 0]", "ace dead=ce": "unknown [0 1 1]"} {
		is := fdmatrix.Status(setsOn(cluster))
		if got := fmt.Sprint(is.Pairs[0].Status, is.Matrix.Cells[0]); got != want {
			t.Errorf("%s: got %q, want %q", cluster, got, want)
		}
	}
}

func TestSnapshotOfASet(t *testing.T) {
	for cluster, wantErr := range map[string]string{"acef former=bd": "", "acc": "others[0].host", "acea": "others[1].host", "ac wants=4": "replicas"} {
		s := setsOn(cluster)
		got, err := snapshot.Decode(bytes.NewReader(s.Canonical()))
		if wantErr == "" && !cmp.Equal(got, s) || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("%s: got %+v, %v, want the same, or an error in %q", cluster, got.Pairs, err, wantErr)
		}
	}
}

func TestTurnsDoNotPassABreachBackAndForth(t *testing.T) {
	s := setsOn("ace ac dead=df")
	s.Rules = []ft.Rule{{Name: "r", Type: ft.RuleAntiAffinity, Members: []string{"g0", "g1"}, Level: ft.LevelHost}}
	if plan, err := Plan(s, Options{RepairRules: true}); err != nil || inShort(plan) != "g0 rule, g1 rule" {
		t.Errorf("got %q, %v, want no move", inShort(plan), err)
	}
}

func TestCrowded(t *testing.T) {
	for cluster, want := range map[string]bool{"ace": false, "acd": true, "abc": true, "acd dead=ef": false, "ab": false} {
		if got := Crowded(fdmatrix.Build(setsOn(cluster)), 0); got != want {
			t.Errorf("%s: got %v, want %v", cluster, got, want)
		}
	}
}

func TestWhatALaterTurnWaitsFor(t *testing.T) {
	s := setsOn("ace af ea ac")
	s.Rules = []ft.Rule{{Name: "r", Type: ft.RuleAntiAffinity, Members: []string{"g0", "g2"}}}
	x := turns{table: fdmatrix.Build(s)}
	x.join(ft.Plan{Moves: []ft.Move{
		{ID: 1, Pair: "g0", From: "c", To: "d"},
		{ID: 2, Pair: "g1", From: "f", To: "c"},
		{ID: 3, Pair: "g2", From: "a", To: "b"},
		{ID: 4, Pair: "g3", From: "c", To: "d"},
	}})
	x.join(ft.Plan{Moves: []ft.Move{{ID: 1, Pair: "g0", From: "e", To: "f"}}})
	if got := x.plan.Moves[4].After; !cmp.Equal(got, []int{1, 2, 3}) {
		t.Errorf("got %v, want the moves of its guest, out of its destination, and of its rule", got)
	}
}
