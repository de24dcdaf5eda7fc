package summary_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// situation is what happens to web, which runs on b and has its replica on d.
type situation struct {
	name   string
	change func(w *world, own, replica *ft.Guest)
	want   string // state, protection, recovery, failure impact and command
	why    string
	keys   string // of the conditions that nothing else is the cause of; ! marks a critical one
}

func situations() []situation {
	return []situation{
		{name: "all is well", change: func(*world, *ft.Guest, *ft.Guest) {}, want: "running protected restarts"},
		{
			name: "its host is dead", change: func(w *world, _, _ *ft.Guest) { w.kill("b") },
			want: "down degraded check ftctl failover web", why: "its host, b, is dead", keys: "host/b/dead!",
		},
		{
			name: "its host has just died", change: func(w *world, _, _ *ft.Guest) { w.silent = 8 * time.Second; w.kill("b") },
			want: "down degraded waits 14:30:12 ftctl failover web", why: "its host, b, is dead", keys: "host/b/dead!",
		},
		{
			name: "failovers are off", change: func(w *world, _, _ *ft.Guest) { w.state.Settings.Failover.Mode = leader.FailoverOff; w.kill("b") },
			want: "down degraded force ftctl failover web --force", why: "its host, b, is dead", keys: "host/b/dead!",
		},
		{
			name: "it is being failed over", change: func(w *world, _, _ *ft.Guest) {
				w.state.Ledger.FailoverRecords[0].Failover = &ft.Failover{Pair: "web", From: "b", To: "d", Generation: 1}
			},
			want: "down degraded automatic", why: "it is being failed over from b", keys: "pair/web/down!",
		},
		{
			name: "both hosts are dead", change: func(w *world, _, _ *ft.Guest) { w.kill("b", "d") },
			want: "down degraded none", why: "its host, b, is dead", keys: "host/b/dead! host/d/dead",
		},
		{
			name: "its host is dead, and its replica outdated", change: func(w *world, own, replica *ft.Guest) { w.kill("b"); standalone(own, replica) },
			want: "down degraded outdated ftctl failover web --outdated", why: "its host, b, is dead", keys: "host/b/dead!",
		},
		{
			name: "only its agent is dead", change: func(w *world, own, replica *ft.Guest) {
				require(own, replica)
				w.vanish("b", ft.OverdueAfter)
			},
			want: "running degraded lost on b: systemctl restart ftagent", why: "the agent of b is not responding, but its replica is still in contact with the guest", keys: "host/b/dead!",
		},
		{
			name: "its host has vanished before its replica could miss a beat", change: func(w *world, own, replica *ft.Guest) {
				require(own, replica)
				w.vanish("b", ft.OverdueAfter-time.Millisecond)
			},
			want: "unknown degraded", why: "its host, b, is dead", keys: "host/b/dead!",
		},
		{
			name: "its host has vanished since the leader's last step", change: func(w *world, own, replica *ft.Guest) {
				require(own, replica)
				w.members["b"] = ft.Member{State: ft.StateSuspect}
			},
			want: "unknown degraded", why: "its host, b, is suspect", keys: "pair/web/unknown",
		},
		{
			name: "its agent was stopped", change: func(w *world, _, _ *ft.Guest) { w.members["b"] = ft.Member{State: ft.StateDead, Left: true} },
			want: "unknown degraded", why: "its host, b, is suspect", keys: "pair/web/unknown",
		},
		{
			name: "its host was shut down under it", change: func(w *world, own, replica *ft.Guest) {
				require(own, replica)
				w.kill("b")
				w.members["b"] = ft.Member{State: ft.StateDead, Left: true}
			},
			want: "down degraded blocked", why: "its host, b, is suspect, and its replica has lost contact with the guest", keys: "pair/web/down!",
		},
		{
			name: "its owner has shut it off", change: func(_ *world, own, _ *ft.Guest) { stopped(own, ft.StopShutOff) },
			want: "off inactive", why: "it was shut off on b",
		},
		{
			name: "its owner has saved it", change: func(_ *world, own, replica *ft.Guest) { standalone(own, replica); stopped(own, ft.StopSaved) },
			want: "off inactive", why: "it was saved on b; its only current copy is on b", keys: "pair/web/copies",
		},
		{
			name: "its owner has paused it", change: func(_ *world, own, _ *ft.Guest) { own.State, own.Stopped = ft.GuestPaused, ft.StopPaused },
			want: "paused inactive", why: "it was paused on b",
		},
		{
			name: "an image was changed while it is off", change: func(_ *world, own, replica *ft.Guest) {
				standalone(own, replica)
				stopped(own, ft.StopShutOff)
				own.Pair.Replication.Suspended = &ft.Suspension{Why: "/srv/web.img was changed while it was off"}
			},
			want: "off inactive on b: virsh start web", why: "its replica is outdated: /srv/web.img was changed", keys: "pair/web/copies",
		},
		{
			name: "it was off when its host died", change: func(w *world, own, _ *ft.Guest) { stopped(own, ft.StopShutOff); w.kill("b") },
			want: "off inactive", why: "it was shut off on b, which is dead; its only current copy is on d", keys: "host/b/dead",
		},
		{
			name: "it was off when its replica's host died", change: func(w *world, own, _ *ft.Guest) { stopped(own, ft.StopShutOff); w.kill("d") },
			want: "off inactive", why: "its only current copy is on b", keys: "host/d/dead pair/web/copies",
		},
		{
			name: "it has crashed", change: func(_ *world, own, _ *ft.Guest) { stopped(own, ft.StopCrashed) },
			want: "down degraded repair ftctl start web", why: "crashed on b", keys: "pair/web/down!",
		},
		{
			name: "it is preserved after a crash", change: func(_ *world, own, _ *ft.Guest) { own.State, own.Stopped = ft.GuestPaused, ft.StopCrashed },
			want: "down degraded repair on b: virsh destroy web && virsh start web", why: "crashed on b", keys: "pair/web/down!",
		},
		{
			name: "its host is back from a power cut", change: func(w *world, own, _ *ft.Guest) { w.forgotten(own, ft.StopNone) },
			want: "down degraded repair ftctl start web", why: "found off on b", keys: "pair/web/down!",
		},
		{
			name: "the leader has noted that", change: func(w *world, own, _ *ft.Guest) { w.forgotten(own, ft.StopFoundOff) },
			want: "down degraded repair ftctl start web", why: "found off on b", keys: "pair/web/down!",
		},
		{
			name: "it was off before the power cut", change: func(w *world, own, _ *ft.Guest) { w.forgotten(own, ft.StopShutOff) },
			want: "off inactive", why: "it was shut off on b",
		},
		{
			name: "it waits to start with its host", change: func(w *world, own, _ *ft.Guest) { w.forgotten(own, ft.StopShutOff); own.StartDue = true },
			want: "down degraded automatic", why: "not started since b booted", keys: "pair/web/down!",
		},
		{
			name: "its relay is stopped, and it is standalone", change: func(_ *world, own, replica *ft.Guest) { standalone(own, replica); own.Health.RelayDown = true },
			want: "down degraded repair on b: systemctl restart ftagent-relay", why: "the relay on b is not responding, so its writes are blocked", keys: "alarm/b/relay!",
		},
		{
			name: "it is standalone", change: func(_ *world, own, replica *ft.Guest) { standalone(own, replica) },
			want: "running degraded lost ftctl protect web", why: "no replica", keys: "pair/web/unprotected!",
		},
		{
			name: "the host of its replica is dead", change: func(w *world, own, replica *ft.Guest) { standalone(own, replica); w.kill("d") },
			want: "running degraded lost ftctl protect web", why: "the host of its replica, d, is dead", keys: "host/d/dead!",
		},
		{
			name: "it resyncs", change: func(_ *world, own, replica *ft.Guest) {
				standalone(own, replica)
				own.Pair.Replication.State, own.Pair.Replication.Next = ft.ProtectionSeeding, "d"
			},
			want: "running syncing lost", why: "its replica on d is not in sync yet", keys: "pair/web/unprotected!",
		},
		{
			name: "it is backed up", change: func(_ *world, own, replica *ft.Guest) {
				standalone(own, replica)
				own.Pair.Replication.Suspended = &ft.Suspension{Until: now.Add(time.Hour)}
			},
			want: "running suspended 15:30:00 lost", why: "mirroring is suspended until 15:30",
		},
		{
			name: "its replica could not start it", change: func(_ *world, _, replica *ft.Guest) { replica.Unready = "no bridge br0" },
			want: "running degraded lost", why: "d could not start the guest, because no bridge br0", keys: "pair/web/degraded",
		},
		{
			name: "its replica is of the host that it has left", change: func(_ *world, _, replica *ft.Guest) { replica.Pair.Replication.Peer.Host = "f" },
			want: "running degraded lost", why: "its replica on d is outdated", keys: "alarm/web/left-over pair/web/degraded",
		},
		{
			name: "its replica's QEMU does not receive", change: func(_ *world, _, replica *ft.Guest) { replica.Health.Mode = "none" },
			want: "running degraded lost", why: "d has not confirmed", keys: "pair/web/degraded",
		},
		{
			name: "its host is the only voter", change: func(w *world, _, _ *ft.Guest) { w.voters = []ft.HostID{"b"} },
			want: "running degraded no-quorum ftctl doctor", why: "without b, too few voters are left", keys: "pair/web/degraded",
		},
	}
}

func TestAProtectedGuest(t *testing.T) {
	for _, tt := range situations() {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld()
			own, replica := w.mirror("web", "b", "d")
			tt.change(w, own, replica)
			s := w.status()
			if len(s.Guests) != 1 {
				t.Fatalf("got %+v, want one guest", s.Guests)
			}
			g, p, until := &s.Guests[0], &s.Pairs[0], ""
			if !g.Until.IsZero() {
				until = g.Until.Local().Format(time.TimeOnly)
			}
			got := strings.Join(strings.Fields(fmt.Sprintln(g.State, g.Protection, g.Recovery, until, g.IfLost.Impact, summary.FormatCommand(g.Help))), " ")
			if got != tt.want || !strings.Contains(g.Reason, tt.why) || g.Host != "b" {
				t.Errorf("got %q on %s (%s; %s), want %q (%s)", got, g.Host, g.Reason, g.Detail, tt.want, tt.why)
			}
			if got := causes(s); got != tt.keys {
				t.Errorf("got the conditions %q, want %q", got, tt.keys)
			}
			why := p.Why() + p.Reason
			switch {
			case p.Status == ft.PairCompliant && g.State == overview.ServiceUnknown:
				t.Error("its pair is compliant")
			case strings.Contains(why, "suspect") && strings.Contains(why, "dead"), strings.Contains(why, "on any host"):
				t.Errorf("its pair says %q", why)
			case g.Protection == overview.ProtectionLevelSyncing && strings.Contains(why, "no secondary"):
				t.Errorf("its pair says %q", why)
			}
		})
	}
}

func causes(s *overview.Status) string {
	var keys []string
	for _, c := range summary.Conditions(s, now) {
		if c.Cause == "" && c.Severity == ft.SeverityCritical {
			keys = append(keys, c.Key+"!")
		} else if c.Cause == "" && c.Kind != ft.ConditionUpgrade {
			keys = append(keys, c.Key)
		}
	}
	return strings.Join(keys, " ")
}

// rack has guests of each sort in rack r1.
func rack() *world {
	w := newWorld()
	w.mirror("web", "a", "c")
	w.mirror("Windows 10", "b", "e")
	w.mirror("mail", "d", "b")
	w.mirror("db", "d", "f")
	w.plain("build", "a")
	w.plain("it's", "f")
	w.plain("scratch", "f")
	stopped(w.plain("template", "f"), "")
	stopped(w.plain("build", "e"), "") // an old definition
	w.state.Settings.Ignore = []string{"scratch"}
	return w
}

func TestEveryGuestIsCountedOnce(t *testing.T) {
	w := rack()
	w.kill("a")
	s := w.status()
	if d := cmp.Diff(&overview.GuestCount{Guests: 8, Down: 2, Unprotected: 1, Ignored: 1, Protected: 3, Off: 1}, s.GuestCount); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	var got []string
	for _, g := range s.Guests {
		got = append(got, g.Name)
	}
	if want := []string{"web", "build", "it's", "scratch", "Windows 10", "db", "mail", "template"}; !slices.Equal(slices.Sorted(slices.Values(got[4:7])), want[4:7]) || !slices.Equal(got[:4], want[:4]) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := s.Guests[2].Help.Line; !strings.HasPrefix(got, "ftctl protect '") && !strings.HasPrefix(got, `ftctl protect "`) {
		t.Errorf("the name is not quoted: %s", got)
	}
}

func TestGuestsWithoutProtectionAreAWarningIfWanted(t *testing.T) {
	w := rack()
	if got := causes(w.status()); got != "" {
		t.Errorf("by default: %s", got)
	}
	w.warn = true
	if got := summary.Conditions(w.status(), now); !slices.ContainsFunc(got, func(c ft.Condition) bool { return c.Text == "2 guests are running without protection: build, it's" }) {
		t.Errorf("got %+v", got)
	}
	w.state.Settings.Ignore = []string{"scratch", "build", "it's"}
	if got := causes(w.status()); got != "" {
		t.Errorf("although all are named: %s", got)
	}
}

func TestADeadRackIsOneMessage(t *testing.T) {
	w := rack()
	w.voters = []ft.HostID{"c", "e", "f"}
	w.kill("a", "b")
	s := w.status()
	s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmFailover, Host: "a", Pair: "web", Text: "it can be failed over"})
	all := summary.Incidents(s)
	if len(all) != 1 || all[0].Severity != ft.SeverityCritical || causes(s) != "host/a/dead!" || len(summary.OtherAlarms(s, all)) > 0 {
		t.Fatalf("got %+v, and the conditions %s", all, causes(s))
	}
	for _, want := range []string{"rack r1 is dead (a, b). ", " are down. ", ": ftctl failover --all rack=r1; build is down, without protection. ", ". mail is running without a replica. "} {
		if got := all[0].String(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

// A snapshot names no guests, but its pairs and hosts tell the most important.
func TestGuestsOfABareSnapshot(t *testing.T) {
	w := rack()
	w.kill("a")
	s, _ := w.bare()
	status.PublishFromPairs(&s)
	n, g := s.GuestCount, &s.Guests[0]
	if n.Down != 1 || n.Unprotected != 2 || n.Guests != 6 || !strings.Contains(n.Partial, "this snapshot") {
		t.Errorf("got %+v", n)
	}
	if !summary.Critical(g) || g.Help.Line != "ftctl failover web" {
		t.Errorf("got %+v", g)
	}
}

// The names of a loss and the numbers of ftctl drill agree.
func TestLossAgreesWithOutage(t *testing.T) {
	s := rack().status()
	for _, hosts := range [][]ft.HostID{{"a"}, {"a", "b"}, {"d"}, {"b", "d"}, {"d", "f"}} {
		n := map[overview.FailureImpact]int{}
		for _, f := range summary.Loss(s, hosts) {
			n[f.IfLost.Impact] += len(f.Guests)
		}
		if o := s.OutageOf(hosts); n[overview.ImpactRestarts] != o.StartAgain || n[overview.ImpactLost] != o.Down+*o.Unpaired {
			t.Errorf("%v: got %v, want %+v", hosts, n, o)
		}
	}
}

func TestFind(t *testing.T) {
	w := rack()
	w.plain("web", "f").UUID = "uuid-other"
	s := w.status()
	for name, want := range map[string]int{"Windows 10": 1, ft.PairName("Windows 10"): 1, "uuid-db": 1, "web": 2, "f/web": 1, "template": 1, "nobody": 0, "": 0} {
		if got := summary.Find(s, name); len(got) != want {
			t.Errorf("%q: got %d guests, want %d", name, len(got), want)
		}
	}
}

// A backup excuses that a guest is unprotected, and nothing else.
func TestTroubleOfASuspendedPair(t *testing.T) {
	for st, want := range map[ft.PairCompliance]int{ft.PairUnprotected: 0, ft.PairConflict: 1, ft.PairUnknown: 1} {
		s := overview.Status{Pairs: []overview.PairStatus{{Name: "web", Status: st, Protection: &ft.PairProtection{Suspended: &ft.Suspension{}}}}}
		status.PublishFromPairs(&s)
		if got := summary.Conditions(&s, now); len(got) != want {
			t.Errorf("%v: %+v, want %d conditions", st, got, want)
		}
	}
}

func TestARackThatDiedWithTheLeader(t *testing.T) {
	w := rack()
	w.plain("wiki", "b")
	w.kill("a", "b")
	want := *w.status().GuestCount
	w.unheard, want.Unheard = []ft.HostID{"a", "b"}, []overview.UnheardHost{{Host: "a", State: overview.ServiceDown, Guests: 1}, {Host: "b", State: overview.ServiceDown, Guests: 1}}
	want.Guests, want.Off = want.Guests+1, want.Off+1 // the old definition of build
	s := w.status()
	if d := cmp.Diff(&want, s.GuestCount); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	all := summary.Incidents(s)
	if len(all) != 1 || !strings.Contains(all[0].String(), "2 guests that this leader cannot name are down") || len(summary.OtherAlarms(s, all)) > 0 {
		t.Errorf("got %v, and the alarms %v", all, summary.OtherAlarms(s, all))
	}
	if got := summary.Incomplete(s.GuestCount); !strings.Contains(got, "no report from a, b") || !strings.Contains(got, "2 unprotected guests") {
		t.Errorf("got %q", got)
	}
}

func TestNothingIsAdvisedBeforeAReplicaCanMissItsGuest(t *testing.T) {
	w := newWorld()
	require(w.mirror("db", "b", "d"))
	require(w.mirror("web", "b", "d"))
	w.vanish("b", 0)
	all := summary.Incidents(w.status())
	if want := "b is dead. db, web are in an unknown state. The next report"; len(all) != 1 || !strings.HasPrefix(all[0].String(), want) || all[0].Parts[0].Help.Line != "" {
		t.Errorf("got %v, want %q and no command", all, want)
	}
	w.members["b"] = ft.Member{State: ft.StateDead, Left: true} // a host that says goodbye has not lost its power
	if g := w.status().Guests[0]; g.State != overview.ServiceRunning {
		t.Errorf("after the agent has left: got %+v, want a guest that runs", g)
	}
}

func TestACrashWithoutProtectionIsAWarning(t *testing.T) {
	w := newWorld()
	stopped(w.plain("build", "a"), "") // an old definition
	stopped(w.plain("build", "b"), ft.StopCrashed)
	all := summary.Incidents(w.status())
	if want := "build is down: it crashed on b. Run on b: virsh start build"; len(all) != 1 || all[0].String() != want || all[0].Severity != ft.SeverityWarning {
		t.Errorf("got %v, want the warning %q", all, want)
	}
}

func TestVerifyIsSuggestedOnlyWhereItWorks(t *testing.T) {
	for _, required := range []bool{true, false} {
		w := newWorld()
		own, _ := w.mirror("web", "b", "d")
		own.Pair.Replication.ReplicaRequired = required
		s := w.status()
		if got := fmt.Sprint(summary.Details(s, &s.Guests[0])); strings.Contains(got, "ftctl verify") != required {
			t.Errorf("latched %v: got %s", required, got)
		}
	}
}

func TestOnlyThePresentReplicaIsShownAsEqual(t *testing.T) {
	for v, want := range map[ft.Verification]bool{{Replica: "d"}: true, {Replica: "f"}: false, {Replica: "f", DifferentBytes: 512}: true} {
		w := newWorld()
		w.mirror("web", "b", "d")
		v.Began, v.Ended = now, now
		w.state.Ledger.FailoverRecords[0].LastKnown.Verified = v
		if got := w.status().Guests[0].Verified != nil; got != want {
			t.Errorf("%+v is shown: got %v, want %v", v, got, want)
		}
	}
}

// With on_crash=preserve the process is still there, and virsh start alone is refused.
func TestAPreservedGuestIsEndedFirst(t *testing.T) {
	w := newWorld()
	g := w.plain("my build", "b")
	g.State, g.Stopped = ft.GuestPaused, ft.StopCrashed
	if got, want := summary.FormatCommand(w.status().Guests[0].Help), "on b: virsh destroy 'my build' && virsh start 'my build'"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAConditionIsNoChainOfColons(t *testing.T) {
	s := newWorld().status()
	s.Alarms = []ft.Alarm{{Code: "x", Host: "b", Text: "b cannot store metadata: open /a: disk full"}}
	const want = "b cannot store metadata: open /a, disk full"
	if got := summary.Conditions(s, now); !slices.ContainsFunc(got, func(c ft.Condition) bool { return c.Text == want }) {
		t.Errorf("got %+v, want %q among them", got, want)
	}
}

func TestAPauseIsNoPromiseOfAFailover(t *testing.T) {
	w := newWorld()
	w.mirror("web", "b", "d")
	s := w.status()
	s.Failover.Mode = "auto"
	for controls, want := range map[*ft.Controls]bool{nil: false, {Pause: &ft.Pause{}}: true} {
		s.Controls = controls
		if got := s.IfLost(s.HostsByName(), &s.Pairs[0], func(h ft.HostID) bool { return h == "b" }); got.Confirm != want {
			t.Errorf("with %+v: got %+v, want Confirm to be %v", controls, got, want)
		}
	}
}

// A command ends its line, so that it can be pasted, and is not taken for that of the next guest.
func TestEachCommandOfAnIncidentEndsALine(t *testing.T) {
	part := func(name string) summary.Part {
		return summary.Part{Guests: []*overview.GuestStatus{{Name: name}}, What: "down", Help: overview.Command{Line: "ftctl failover " + name}}
	}
	in := summary.Incident{Text: "b is dead", Parts: []summary.Part{part("db"), part("web")}}
	want := []string{"b is dead. db is down. Run ftctl failover db", "web is down. Run ftctl failover web"}
	if got := in.Lines(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSeveralGuestsAreNotCalledIt(t *testing.T) {
	recovery := overview.RecoveryStatus{Recovery: overview.RecoveryAutomatic, Detail: "it is being started on host-b"}
	guests := []*overview.GuestStatus{{Name: "db", RecoveryStatus: recovery}, {Name: "web", RecoveryStatus: recovery}}
	for i, want := range []string{"db is down. It is being started on host-b", "db, web are down. For each guest: it is being started on host-b"} {
		part := summary.Part{What: "down", Guests: guests[:i+1], Outlook: summary.Outlook(guests[:i+1]...)}
		if got := part.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
