package loop

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/pause"
	"ftagent/internal/leader/restores"
	"ftagent/internal/leader/starts"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

// testCluster is a Core with mirrored guests, whose reports and ledger a test writes itself.
type testCluster struct {
	*Core
	tb      testing.TB
	now     time.Time
	raft    fixedRaft
	members []ft.Member
	rules   []ft.Rule
	// guests and restores are those of each host's next report.
	guests   map[ft.HostID][]ft.Guest
	restores map[ft.HostID][]ft.RestoreProgress
	deleted  map[ft.HostID][]string
	unheard  ft.HostID // unheard never reports.
	memory   int64     // of each host, in MiB
	reports  uint64
	// wholeStatuses counts the statuses of all guests that were built.
	wholeStatuses int
}

func hostNamed(i int) ft.HostID { return ft.HostID(fmt.Sprintf("host-%02d", i)) }

func nameOfGuest(i int) string { return fmt.Sprintf("vm-%04d", i) }

func uuidOf(i int) string { return fmt.Sprintf("5ca1e000-0000-4000-8000-%012d", i) }

// newTestCluster returns a cluster in which guest i runs on host i modulo hosts, and has a replica on the next host.
func newTestCluster(tb testing.TB, hosts, guests int) *testCluster {
	tb.Helper()
	c := &testCluster{
		tb: tb, now: time.Unix(1e9, 0), memory: 1 << 20,
		guests: map[ft.HostID][]ft.Guest{}, restores: map[ft.HostID][]ft.RestoreProgress{}, deleted: map[ft.HostID][]string{},
	}
	for i := range hosts {
		c.members = append(c.members, ft.Member{Host: hostNamed(i), State: ft.StateAlive, Labels: ft.Labels{Rack: fmt.Sprint("r", i)}})
	}
	c.raft.committed.Version = ft.LedgerNewest
	for i := range guests {
		c.addMirrored(i, hostNamed(i%hosts), hostNamed((i+1)%hosts))
	}
	c.Core = New(Options{
		Host: hostNamed(0), Raft: &c.raft, Now: func() time.Time { return c.now }, Wake: func() {}, Status: c.status,
		Settings: func() leader.Settings { return leader.Settings{} },
		Inputs: func() view.Inputs {
			return view.Inputs{Members: slices.Clone(c.members), Policy: ft.DefaultPolicy(), Rules: c.rules, MaxAge: time.Hour, KeepDeleted: time.Hour}
		},
	})
	c.Begin(1)
	return c
}

func (c *testCluster) addMirrored(i int, primary, replica ft.HostID) {
	name, uuid := nameOfGuest(i), uuidOf(i)
	instance := func(role ft.Role, peer ft.HostID) ft.Guest {
		replication := &ft.Replication{Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: peer}, DiskGiB: 1, DiskOrder: []string{"vda"}}
		return ft.Guest{
			UUID: uuid, Name: name, State: ft.GuestRunning, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024, DiskGiB: 1},
			Pair:   &ft.PairMetadata{Name: name, Role: role, Mechanism: ft.MechanismMirror, Replication: replication},
			Health: &ft.ReplicationHealth{Mode: role.String(), Protection: ft.ProtectionProtected, For: time.Hour},
		}
	}
	c.guests[primary] = append(c.guests[primary], instance(ft.RolePrimary, replica))
	c.guests[replica] = append(c.guests[replica], instance(ft.RoleSecondary, primary))
	l := &c.raft.committed
	lastKnown := ft.LastKnownGuest{Host: primary, Generation: 1, Settings: ft.PairSettings{Mechanism: ft.MechanismMirror}}
	l.FailoverRecords = append(l.FailoverRecords, ft.FailoverRecord{Pair: name, UUID: uuid, Host: primary, Served: 1, Revision: 1, LastKnown: lastKnown})
	record := ownership.Guest{UUID: uuid, Pair: name, PrimaryHost: primary, Spec: ownership.Spec{Protected: true}}
	for _, host := range []ft.HostID{primary, replica} {
		record = record.With(ownership.Copy{Host: host, Generation: 1, State: ownership.Current})
	}
	l.Ownership = append(l.Ownership, record)
	l.Compliance.Pairs = append(l.Compliance.Pairs, ft.PairExposure{Pair: name, Status: ft.PairCompliant})
}

// status is Controller.status without what needs Raft, gossip and the configuration.
func (c *testCluster) status(v ft.View, committed ledger.Ledger) overview.Status {
	if v.Whole == nil {
		c.wholeStatuses++
	}
	state := c.StateWith(committed)
	v = status.Shown(c.now, state, v)
	s := status.New(&v)
	s.Settled = v.Unsettled.IsZero()
	s.Alarms = slices.Concat(v.Alarms, status.FailoverAlarms(state, &v.Snapshot), pause.Alarms(c.now, state, &v))
	s.CountOthers(&v)
	status.Publish(&s, c.now, state, &v)
	starts.Publish(&s, c.now, state, &v)
	restores.PublishRestores(&s, c.Restores(&v))
	restores.PublishInterruptedRestores(&s, &committed)
	archives.PublishArchive(&s, &v, c.now, ft.Archive{Name: "vault", Heard: c.now, EveryS: 60, Opened: ft.OpenedGuests{Patterns: ft.GuestPatterns{"vm-*[02468]"}}})
	return s
}

// report sends the reports of some hosts, or of all.
func (c *testCluster) report(hosts ...ft.HostID) {
	c.tb.Helper()
	for _, m := range c.members {
		if m.Host == c.unheard || len(hosts) > 0 && !slices.Contains(hosts, m.Host) {
			continue
		}
		c.reports++
		capacity := ft.Resources{CPU: 1000, MemoryMiB: c.memory, DiskGiB: 1000}
		report := ft.Report{
			Availability: ft.Availability{Host: m.Host, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: c.reports}, Capacity: capacity, Free: capacity},
			GuestsKnown:  true, Guests: slices.Clone(c.guests[m.Host]), Restores: c.restores[m.Host], Deleted: c.deleted[m.Host],
			Ledger: ft.LedgerOf{Applies: ft.LedgerNewest},
		}
		if err := c.AcceptReport(report); err != nil {
			c.tb.Fatal(err)
		}
	}
}

// change changes the domain of guest i on a host, if the host has one. It leaves the earlier reports as they are.
func (c *testCluster) change(host ft.HostID, i int, change func(*ft.Guest)) {
	for n := range c.guests[host] {
		g := &c.guests[host][n]
		if g.UUID != uuidOf(i) || g.Pair == nil {
			continue
		}
		g.Pair = new(*g.Pair)
		g.Pair.Replication = new(*g.Pair.Replication)
		if g.Health != nil {
			g.Health = new(*g.Health)
		}
		change(g)
	}
}

func (c *testCluster) remove(host ft.HostID, i int) {
	c.guests[host] = slices.DeleteFunc(c.guests[host], func(g ft.Guest) bool { return g.UUID == uuidOf(i) })
}

// vary makes one random change that relates guests to each other, or gives one a problem. guests is the number of mirrored guests.
func (c *testCluster) vary(random *rand.Rand, guests int) {
	l, hosts := &c.raft.committed, len(c.members)
	i, j, extra := random.IntN(guests), random.IntN(guests), guests+random.IntN(1000)
	primary, replica, anyHost := hostNamed(i%hosts), hostNamed((i+1)%hosts), hostNamed(random.IntN(hosts))
	plain := func(number int, name string) ft.Guest {
		return ft.Guest{UUID: uuidOf(number), Name: name, State: ft.GuestRunning, Demand: ft.Resources{CPU: 1, MemoryMiB: 2048}}
	}
	changes := []func(){
		func() { c.members[random.IntN(hosts)].State = ft.StateDead },
		func() { c.members[i%hosts].State, c.unheard = ft.StateDead, primary },
		func() { l.Controls.Forgotten = append(l.Controls.Forgotten, ft.Control{Target: string(anyHost)}) },
		func() { c.memory = int64(1024 * (guests/hosts + 1 + random.IntN(4))) },
		func() { c.guests[anyHost] = append(c.guests[anyHost], plain(extra, nameOfGuest(i))) },
		func() { c.change(primary, i, func(g *ft.Guest) { g.Name = nameOfGuest(j) }) },
		func() { c.change(primary, i, func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil }) },
		func() { c.change(primary, i, func(g *ft.Guest) { g.Pair, g.Health = nil, nil }) },
		func() { c.change(replica, i, func(g *ft.Guest) { g.Pair.Replication.Outdated = true }) },
		func() { c.remove(replica, i) },
		func() { c.remove(primary, i); c.deleted[primary] = append(c.deleted[primary], uuidOf(i)) },
		func() { l.FailoverRecords[i].Start.After = []string{nameOfGuest(j)} },
		func() { l.FailoverRecords[i].Hosts.Preferred = anyHost },
		func() {
			members := []string{nameOfGuest(i), nameOfGuest(j), fmt.Sprintf("vm-*%d", random.IntN(10))}
			c.rules = append(c.rules, ft.Rule{Name: fmt.Sprint("apart-", extra), Type: ft.RuleAntiAffinity, Level: ft.LevelHost, Members: members})
		},
		func() {
			group := &ft.GroupMetadata{Name: fmt.Sprint("group-", extra), Keep: 1, Members: []ft.GroupGuest{{UUID: uuidOf(extra), Name: "etcd"}, {UUID: uuidOf(extra + 1000), Name: "etcd-2"}}}
			for n, host := range []ft.HostID{primary, anyHost} {
				member := plain(extra+1000*n, group.Members[n].Name)
				member.Group = group
				c.guests[host] = append(c.guests[host], member)
			}
		},
		func() {
			for n, host := range []ft.HostID{primary, anyHost} {
				instance := plain(extra+1000*n, fmt.Sprint("db-", extra, "-", n))
				instance.Pair = &ft.PairMetadata{Name: fmt.Sprint("db-", extra), Role: []ft.Role{ft.RolePrimary, ft.RoleSecondary}[n]}
				c.guests[host] = append(c.guests[host], instance)
			}
		},
		func() {
			restore := ft.RestoreProgress{Guest: nameOfGuest(i), UUID: uuidOf(i), Host: primary, Stage: ft.RestoreReady, Mixed: true, Error: "no space"}
			restore.Members, restore.BarredBy = []string{uuidOf(i), uuidOf(j)}, "t-1"
			c.restores[primary] = append(c.restores[primary], restore)
		},
		func() {
			old := &uptime.Guest{Identity: uptime.Identity{ID: uuidOf(3000 + len(l.Uptime.Guests)), Name: nameOfGuest(extra), Host: anyHost}}
			old.Current.State = uptime.Unprotected
			l.Uptime.Guests = append(l.Uptime.Guests, old)
		},
	}
	changes[random.IntN(len(changes))]()
}
