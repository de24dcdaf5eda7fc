package loop

import (
	"cmp"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/decide"
)

// restricted returns, as JSON, a status without what it says about other guests than some. Alarms about no guest are left out.
func restricted(t *testing.T, s overview.Status, guests []overview.GuestStatus) string {
	t.Helper()
	isOther := func(key string) bool {
		return !slices.ContainsFunc(guests, func(g overview.GuestStatus) bool {
			return key != "" && (key == g.UUID || key == cmp.Or(g.Pair, g.Name))
		})
	}
	s.Guests = slices.DeleteFunc(slices.Clone(s.Guests), func(g overview.GuestStatus) bool { return isOther(cmp.Or(g.Pair, g.UUID)) })
	s.Pairs = slices.DeleteFunc(append([]overview.PairStatus{}, s.Pairs...), func(p overview.PairStatus) bool { return isOther(p.Name) })
	s.Alarms = slices.DeleteFunc(append([]ft.Alarm{}, s.Alarms...), func(a ft.Alarm) bool { return isOther(a.Pair) })
	s.Restores = slices.DeleteFunc(slices.Clone(s.Restores), func(r ft.RestoreProgress) bool { return isOther(r.UUID) })
	s.Deleted = slices.DeleteFunc(slices.Clone(s.Deleted), func(g ft.DeletedGuest) bool { return isOther(g.UUID) })
	s.StaleCopies = slices.DeleteFunc(slices.Clone(s.StaleCopies), func(c overview.StaleCopy) bool { return isOther(c.UUID) })
	s.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(group overview.GroupStatus) bool {
		return !slices.ContainsFunc(guests, func(g overview.GuestStatus) bool { return g.Group == group.Name })
	})
	slices.SortStableFunc(s.Guests, func(a, b overview.GuestStatus) int { return cmp.Compare(a.UUID, b.UUID) })
	text, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// promised returns the guests that the status for some claims must have: the claimed ones, those on the hosts, and their namesakes.
func promised(whole *overview.Status, claims ledger.Claims) []overview.GuestStatus {
	all := slices.Clone(whole.Guests)
	for _, g := range whole.Deleted {
		all = append(all, overview.GuestStatus{UUID: g.UUID, Name: g.Name, Pair: g.Pair, Copies: g.Replicas})
	}
	var names []string
	for _, g := range all {
		isClaimed := slices.ContainsFunc([]string{g.UUID, g.Pair, g.Name}, func(key string) bool { return slices.Contains(claims.Guests, key) })
		isOnHost := slices.ContainsFunc(append([]ft.HostID{g.Host, g.Replica}, g.Copies...), func(h ft.HostID) bool { return slices.Contains(claims.Hosts, h) })
		if isClaimed || isOnHost {
			names = append(names, g.Name)
		}
	}
	return slices.DeleteFunc(all, func(g overview.GuestStatus) bool { return !slices.Contains(names, g.Name) })
}

func TestAPartialStatusAgreesWithTheWholeOne(t *testing.T) {
	const hosts, guests = 5, 15
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := newTestCluster(t, hosts, guests)
		for range 8 {
			c.vary(random, guests)
		}
		c.report()
		whole, _ := c.SharedStatus()
		all := []ledger.Claims{{Hosts: []ft.HostID{hostNamed(random.IntN(hosts))}}, {Guests: []string{uuidOf(random.IntN(guests))}}}
		for _, g := range []overview.GuestStatus{whole.Guests[0], whole.Guests[random.IntN(len(whole.Guests))]} { // The first is the worst.
			all = append(all, ledger.Claims{Guests: []string{cmp.Or(g.UUID, g.Pair)}}, ledger.Claims{Guests: []string{g.Name}})
		}
		for _, claims := range all {
			partial := c.PartialStatus(claims)
			// What the status has beyond the promise must be right too.
			compared := slices.Concat(promised(&whole, claims), partial.Guests)
			if got, want := restricted(t, partial, compared), restricted(t, whole, compared); got != want {
				t.Fatalf("seed %d, %+v (-got +want):\n%s", seed, claims, gocmp.Diff(got, want))
			}
			for _, alarm := range partial.Alarms {
				if !slices.ContainsFunc(whole.Alarms, func(a ft.Alarm) bool { return a.Text == alarm.Text }) {
					t.Fatalf("seed %d, %+v: only the partial status has the alarm %+v", seed, claims, alarm)
				}
			}
		}
		pair := whole.Guests[0].Pair
		got, gotErr := c.JudgeIn(c.ViewOf(pair), pair, "")
		want, wantErr := c.Judge(pair)
		if diff := gocmp.Diff(got.Status, want.Status, cmpopts.EquateEmpty()) + gocmp.Diff(gotErr, wantErr); diff != "" {
			t.Fatalf("seed %d, the failover of %q (-got +want):\n%s", seed, pair, diff)
		}
	}
}

func TestAPartialStatusIsFreshAndReusesTheTotals(t *testing.T) {
	c := newTestCluster(t, 10, 200)
	c.report()
	claims := ledger.Claims{Guests: []string{uuidOf(3)}}
	c.PartialStatus(claims)
	c.change(hostNamed(3), 3, func(g *ft.Guest) { g.Name = "www" })
	c.report(hostNamed(3))
	s := c.PartialStatus(claims)
	if len(s.Guests) != 1 || s.Guests[0].Name != "www" {
		t.Errorf("got the guests %+v, want only www", s.Guests)
	}
	if s.GuestCount.Guests != 200 || s.Hosts[0].Primaries != 20 || s.Hosts[0].Usage.Used.MemoryMiB != 20<<10 {
		t.Errorf("got %+v and %+v, want the totals of all guests", s.GuestCount, s.Hosts[0])
	}
	for _, step := range []struct {
		name   string
		change func()
		want   int
	}{
		{"a report", func() { c.report() }, 1},
		{"a second later", func() { c.now = c.now.Add(time.Second) }, 2},
		{"a host is lost", func() { c.members[9].State = ft.StateDead }, 3},
		{"a new term", func() { c.Begin(2); c.report() }, 4},
	} {
		step.change()
		if c.PartialStatus(claims); c.wholeStatuses != step.want {
			t.Errorf("%s: got %d whole statuses, want %d", step.name, c.wholeStatuses, step.want)
		}
	}
}

func TestTheMemoryOfAPartialStatusDoesNotGrowWithOtherGuests(t *testing.T) {
	allocations := func(guests int) float64 {
		c := newTestCluster(t, 10, guests)
		c.report()
		return testing.AllocsPerRun(3, func() { c.PartialStatus(ledger.Claims{Guests: []string{uuidOf(3)}}) })
	}
	if few, many := allocations(100), allocations(1000); many > 1.1*few {
		t.Errorf("%v allocations with 1,000 guests, but %v with 100", many, few)
	}
}

func TestAWatcherIsSignalledOnlyForItsGuests(t *testing.T) {
	c := newTestCluster(t, 5, 10)
	c.report()
	l := &c.raft.committed
	ofGuest, ofHost := NewSignal(), NewSignal()
	stop := c.WatchGuests(ledger.Claims{Guests: []string{uuidOf(0)}}, ofGuest) // on the hosts 0 and 1
	defer c.WatchGuests(ledger.Claims{Hosts: []ft.HostID{hostNamed(3)}}, ofHost)()
	pause := func(g *ft.Guest) { g.State = ft.GuestPaused }
	changeRecord := func(i int) {
		l.FailoverRecords = slices.Clone(l.FailoverRecords)
		l.FailoverRecords[i].Revision++
	}
	run := &ft.Run{Plan: ft.Plan{ID: "p-1"}, Outcome: ft.RunRunning}
	for _, step := range []struct {
		name                string
		change              func()
		wantGuest, wantHost bool
	}{
		{"the same reports", func() {}, false, false},
		{"time passes", func() { c.change(hostNamed(0), 0, func(g *ft.Guest) { g.Health.For += time.Second }) }, false, false},
		{"another guest on its host", func() { c.change(hostNamed(0), 5, pause) }, false, false},
		{"the guest", func() { c.change(hostNamed(0), 0, pause) }, true, false},
		{"its replica goes", func() { c.remove(hostNamed(1), 0) }, true, false},
		{"a guest whose replica is on the host", func() { c.change(hostNamed(2), 2, pause) }, false, true},
		{"a new namesake", func() {
			c.guests[hostNamed(2)] = append(c.guests[hostNamed(2)], ft.Guest{UUID: uuidOf(50), Name: nameOfGuest(0)})
		}, true, false},
		{"a new guest on the host", func() {
			c.guests[hostNamed(3)] = append(c.guests[hostNamed(3)], ft.Guest{UUID: uuidOf(51), Name: "new"})
		}, false, true},
		{"another record", func() { changeRecord(1) }, false, false},
		{"its record", func() { changeRecord(0) }, true, false},
		{"its request", func() {
			l.Requests = []ft.ReplicaRequest{{ReplicaSpec: ft.ReplicaSpec{Pair: nameOfGuest(0), Count: 2}}}
		}, true, false},
		{"its repair", func() {
			c.newest.Repairs = map[string]leader.RepairState{nameOfGuest(0): {WaitReason: ft.Verbatim("no host")}}
		}, true, false},
		{"its restore", func() { c.restores[hostNamed(4)] = []ft.RestoreProgress{{UUID: uuidOf(0), Guest: nameOfGuest(0)}} }, true, false},
		{"a plan", func() { l.Run = run }, true, true},
		{"another entry", func() { l.Run = new(*run); l.Tasks = []ledger.Task{{ID: "t-1"}} }, false, false},
		{"a cordon", func() { l.Controls.Cordons = []ft.Control{{Target: string(hostNamed(4))}} }, true, true},
		{"a host is lost", func() { c.members[4].State = ft.StateDead }, true, true},
		{"after stop", func() { stop(); changeRecord(0) }, false, false},
	} {
		step.change()
		c.report()
		c.SignalGuestWatchers()
		if gotGuest, gotHost := Take(ofGuest), Take(ofHost); gotGuest != step.wantGuest || gotHost != step.wantHost {
			t.Errorf("%s: got the signals %v and %v, want %v and %v", step.name, gotGuest, gotHost, step.wantGuest, step.wantHost)
		}
	}
}

// BenchmarkLeader measures the parts of the leader's work for 2,040 guests on 60 hosts.
func BenchmarkLeader(b *testing.B) {
	c := newTestCluster(b, 60, 2040)
	c.report()
	state := c.StateWith(c.raft.committed)
	one, many := ledger.Claims{Guests: []string{uuidOf(0)}}, ledger.Claims{}
	for i := range 34 {
		many.Guests = append(many.Guests, uuidOf(60*i))
	}
	for range 16 {
		defer c.WatchGuests(many, NewSignal())()
	}
	for _, work := range []struct {
		name string
		do   func()
	}{
		{"pass", func() { state, _ = decide.Step(c.now, state, c.buildView()) }},
		{"whole status", func() { c.status(c.buildView(), c.raft.committed) }},
		{"status of 1", func() { c.PartialStatus(one) }},
		{"status of 34", func() { c.PartialStatus(many) }},
		{"16 watchers of 34", func() { c.report(hostNamed(0)); c.SignalGuestWatchers() }},
	} {
		b.Run(work.name, func(b *testing.B) {
			work.do()
			for b.Loop() {
				work.do()
			}
		})
	}
}
