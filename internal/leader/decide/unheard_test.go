package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/contact"
	"ftagent/internal/leader/reported"
)

func waitsFor(d time.Duration) func(*ft.Guest) {
	return func(g *ft.Guest) { g.Health.Protection, g.Health.DisconnectedFor = ft.ProtectionDegraded, d }
}

// web's host has last said that it is protected.
func TestProtectedOnlyByWhatIsCurrent(t *testing.T) {
	const s = time.Second
	tests := []struct {
		name   string
		change func(*world)
		after  time.Duration
		want   ft.Protection
		reason string
	}{
		{name: "its next report is not due", change: func(w *world) { w.hosts["host-e"].silent = true }, after: 4 * s, want: ft.ProtectionProtected},
		{name: "its reports have ended", change: func(w *world) { w.hosts["host-e"].silent = true }, after: 16 * s, want: ft.ProtectionUnknown, reason: "is 16s old"},
		{name: "those of the replica's host have", change: func(w *world) { w.hosts["host-b"].silent = true }, after: 16 * s, want: ft.ProtectionDegraded, reason: "report of host-b"},
		{name: "gossip says that writes wait", after: 3 * s, want: ft.ProtectionDegraded, reason: "is holding writes", change: func(w *world) {
			w.hosts["host-e"].silent, w.hosts["host-e"].held = true, true
		}},
		{name: "its replica has missed it since", after: 3 * s, want: ft.ProtectionDegraded, reason: "has had no contact with it for 3s", change: func(w *world) {
			w.hosts["host-e"].silent = true
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, waitsFor(3*s))
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			tt.change(w)
			w.after(tt.after)
			v := w.view()
			if got := v.ProtectedPair("web").Protection; got.State != tt.want || !strings.Contains(got.Reason, tt.reason) {
				t.Errorf("got %v: %q, want %v: %q", got.State, got.Reason, tt.want, tt.reason)
			}
		})
	}
}

// No guest of a host whose report is old reads as running. The other guests get replicas if that host has said why it is not heard.
func TestAHostWhoseReportIsOldIsSuspect(t *testing.T) {
	for _, held := range []bool{false, true} {
		w := requiredWorld(t)
		w.hosts["host-e"].silent, w.hosts["host-e"].held = true, held
		w.after(16 * time.Second)
		if v := w.view(); reported.HostByName(&v, "host-e").State != ft.StateSuspect || (v.Unsettled.IsZero()) != held {
			t.Errorf("held %v: it is %v, and plans wait for %q", held, reported.HostByName(&v, "host-e").State, v.Unsettled)
		}
	}
}

func TestWhenAHostSaysThatItHoldsWrites(t *testing.T) {
	w := requiredWorld(t)
	guest := func(set ...func(*ft.Guest)) ft.Guest {
		w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, set...)...)
		v := w.view()
		return *v.Host("host-e").Guest(uuidOf("web"))
	}
	well, held := guest(), guest(waitsFor(2*time.Second))
	held.UUID = uuidOf("db")
	standalone := func(g *ft.Guest) { g.Pair.Replication.State, g.Health.Mode = ft.ProtectionUnprotected, "none" }
	tests := []struct {
		name           string
		guests         []ft.Guest
		owes, newAgent bool
		want           bool
	}{
		{name: "all are well", guests: []ft.Guest{well}},
		{name: "one waits", guests: []ft.Guest{well, held}, want: true},
		{name: "for its own relay", guests: []ft.Guest{guest(waitsFor(time.Minute), func(g *ft.Guest) { g.Health.RelayDown = true })}},
		{name: "no leader has heard this agent", guests: []ft.Guest{well, held}, newAgent: true},
		{name: "the ledger has let another go on", guests: []ft.Guest{held, guest(standalone)}, want: true},
		{name: "an operator has", guests: []ft.Guest{held, guest(standalone)}, owes: true},
		{name: "another was restarted without its replica", guests: []ft.Guest{held, guest(func(g *ft.Guest) { g.Health.Mode = "none" })}},
		{name: "without its metadata", guests: []ft.Guest{held, {UUID: well.UUID, State: ft.GuestRunning}}},
		{name: "with those from before its replica", guests: []ft.Guest{held, guest(standalone, func(g *ft.Guest) { g.Pair.Replication.Generation = 2 })}},
	}
	for _, tt := range tests {
		told := []ft.Guest{well}
		if tt.newAgent {
			told = nil
		}
		if got := contact.HoldsWrites(tt.guests, told, tt.owes); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestWhichGuestsAHostAnnouncesAsStranded(t *testing.T) {
	w := requiredWorld(t)
	guest := func(set ...func(*ft.Guest)) ft.Guest {
		w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, set...)...)
		v := w.view()
		return *v.Host("host-e").Guest(uuidOf("web"))
	}
	stopped := func(how ft.Stop) func(*ft.Guest) {
		return func(g *ft.Guest) { g.State, g.Stopped = ft.GuestShutOff, how }
	}
	waits := waitsFor(2 * time.Second)
	for _, tt := range []struct {
		name       string
		guest      ft.Guest
		owes, want bool
	}{
		{name: "it is well", guest: guest()},
		{name: "it waits", guest: guest(waits), want: true},
		{name: "it has crashed", guest: guest(stopped(ft.StopCrashed)), want: true},
		{name: "its owner has stopped it", guest: guest(stopped(ft.StopDestroyed))},
		{name: "it has dropped a replica without the ledger", guest: guest(waits), owes: true},
		{name: "it was restarted without its replica", guest: guest(waits, func(g *ft.Guest) { g.Health.Mode = "none" })},
		{name: "it has old metadata", guest: guest(waits, func(g *ft.Guest) { g.Pair.Replication.Generation = 2 })},
	} {
		announced := contact.StrandedGuests([]ft.Guest{tt.guest}, func(string) bool { return tt.owes }, 0)
		if got := announced == contact.StrandedTag(uuidOf("web"), 3); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}

	many := slices.Repeat([]ft.Guest{guest(waits)}, strandedMax+1)
	for seq, want := range map[uint64]int{0: strandedMax, strandedReports: 1} {
		if got := len(contact.StrandedGuests(many, func(string) bool { return false }, seq)) / contact.StrandedTagBytes; got != want {
			t.Errorf("report %d announces %d guests, want %d", seq, got, want)
		}
	}
}

// host-e's kernel and gossip answer all the time, but neither its heartbeats nor its reports arrive.
func TestFailoverFromAHostThatAnswers(t *testing.T) {
	const s = time.Second
	tests := []struct {
		name    string
		before  func(*world)
		set     func(*ft.Guest) // of the replica
		begins  time.Duration   // 0: never
		refusal string
	}{
		{name: "its agent says that writes wait", begins: 9 * s},
		{name: "to a new leader", before: func(w *world) { w.term, w.state, w.hosts["host-e"].mute = 4, leader.State{}, true }, begins: 9 * s},
		{name: "a longer silence is tolerated", set: func(g *ft.Guest) { g.Health.Tolerance = ft.Tolerance(10 * s) }, begins: 17 * s},
		{name: "it is only busy", before: func(w *world) { w.hosts["host-e"].held = false }, refusal: "the guest is running on host-e"},
		{name: "it has stalled since it said so", before: func(w *world) { w.hosts["host-e"].state = ft.StateSuspect }, refusal: "still responds"},
		{name: "its reports arrive", before: func(w *world) { w.hosts["host-e"].silent = false }, refusal: "the guest is running on host-e"},
		{name: "shared disks need a fence", set: func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vda"} }, refusal: "has not been declared dead yet"},
		{name: "its last report showed a new process", refusal: "if the guest was restarted", before: func(w *world) {
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, is(ft.ProtectionUnprotected, "none"))
			w.hosts["host-e"].heard = w.now.Add(s / 4)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			w.hosts["host-e"].silent, w.hosts["host-e"].held = true, true
			if tt.before != nil {
				tt.before(w)
			}
			var began time.Duration
			for apart := s / 2; apart <= time.Minute && began == 0; apart += s / 2 {
				w.after(s / 2)
				w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, waitsFor(apart), func(g *ft.Guest) {
					if g.Health.PeerAliveFor = apart; tt.set != nil {
						tt.set(g)
					}
				})
				if slices.Contains(w.step(), begins) {
					began = apart
				}
			}
			if p := w.verdict(); began != tt.begins || !strings.Contains(p.WhyUnsafe().String()+p.ForceReason.String(), tt.refusal) {
				t.Errorf("it begins after %v: %+v; want %v, and %q", began, p, tt.begins, tt.refusal)
			}
			if tt.begins > 0 && !slices.Contains(w.step(), "promote web at host-b") {
				t.Error("the replica is not promoted")
			}
		})
	}
}
