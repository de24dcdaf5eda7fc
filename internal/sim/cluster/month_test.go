package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/events"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/uptimerecord"
)

const (
	day = 24 * time.Hour
	// precision is the bound that the manual states for each beginning and end of a period that a leader has seen.
	precision = 7 * time.Second
)

// month is a cluster with three mirrored guests, an unprotected one and an archive. All clocks skip the hours in which nothing happens.
type month struct {
	*Sim
	t       *testing.T
	began   time.Time
	plain   *guest
	archive ft.Archive

	// The simulator's own record.
	periods       map[*guest][]uptime.Period
	lastHost      map[*guest]*host
	stopped       map[*guest]bool
	taken, missed map[*guest]int64
	failures      int
	archiveIsDown bool
}

func TestTheRecordOfAMonthAgreesWithTheSimulator(t *testing.T) {
	tier.Check(t)
	checkMonth(t, 1, 6*time.Hour)
}

func TestTheRecordsOfManyMonthsAgreeWithTheSimulator(t *testing.T) {
	tier.Long(t)
	for seed := uint64(2); seed <= 30; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkMonth(t, seed, time.Hour) })
	}
}

func checkMonth(t *testing.T, seed uint64, backupInterval time.Duration) {
	m := newMonth(t, seed)
	m.archive.EveryS = int64(backupInterval.Seconds())
	web, db := m.named("web"), m.named("db")
	days := map[int]func(){
		2:  func() { m.cutPower(10*time.Minute, m.serving(web).at) },
		5:  func() { m.stop(db, 9*time.Hour) },
		8:  func() { m.maintain(m.hosts[0]) },
		11: func() { m.withoutArchive(13 * time.Hour) },
		14: func() { m.do("lead h000"); m.pass(10 * time.Second); m.cutPower(2*time.Hour, m.hosts[0]) },
		17: func() { m.cutPower(7*time.Hour, m.hosts...) },
		20: func() { m.stop(web, 2*day) },
		24: func() { m.cutPower(time.Minute, m.serving(db).at) },
		27: func() { m.maintain(m.serving(web).at) },
	}
	for n := 1; n <= 30; n++ {
		if days[n] != nil {
			days[n]()
			m.pass(45 * time.Second)
		}
		m.skipTo(m.began.Add(time.Duration(n) * day))
	}
	m.pass(10 * time.Second)

	accounts := m.truth.ledger.Uptime.Read(m.began, m.began.Add(31*day), m.clock())
	if len(accounts) != len(m.guests) {
		t.Fatalf("got %d accounts, want %d", len(accounts), len(m.guests))
	}
	for _, account := range accounts {
		m.compare(account, m.guest(account.ID))
	}
	m.compareReport()
	incidents := incident.Of(m.truth.ledger.Events)
	if len(incidents) != m.failures || !slices.ContainsFunc(incidents, func(in incident.Incident) bool { return in.Bounded && len(in.Hosts) == len(m.hosts) }) {
		t.Errorf("got %d incidents, want %d with one for the site: %+v", len(incidents), m.failures, incidents)
	}
}

func newMonth(t *testing.T, seed uint64) *month {
	sc, err := parseScene("hosts 5 racks=5 voters=3\nfailover auto fence=8s promote=14s\nrestore 30s\nmirror web h001 h002\nmirror db h003 h004\nmirror app h000 h003")
	if err != nil {
		t.Fatal(err)
	}
	m := &month{
		Sim: emptySim(Options{}, seed), t: t, periods: map[*guest][]uptime.Period{}, stopped: map[*guest]bool{}, taken: map[*guest]int64{}, missed: map[*guest]int64{},
		archive: ft.Archive{Name: "far", Opened: ft.OpenedGuests{All: true}, Guests: map[string]ft.Archived{}, Recent: map[string]ft.RecentPoints{}},
	}
	m.shape, m.policy = sc.shape, ft.DefaultPolicy()
	m.shape.storm = 31 * day
	m.script, m.op.s = &script{pairs: sc.pairs}, m.Sim
	m.build()
	m.plain = m.newGuest("plain", nil)
	m.lastHost = map[*guest]*host{m.plain: m.hosts[0]}
	t.Cleanup(func() { m.result() })
	m.pass(30 * time.Second)
	m.began, m.periods = m.clock().Truncate(time.Second), map[*guest][]uptime.Period{}
	return m
}

func (m *month) clock() time.Time { return m.hosts[0].clock() }

func (m *month) do(line string) {
	m.t.Helper()
	if why := m.act(strings.Fields(line)); why != "" {
		m.t.Fatalf("%s: %s", line, why)
	}
}

// pass runs the cluster for a time.
func (m *month) pass(d time.Duration) {
	for end := m.now + d; m.now < end; {
		if h := m.hosts[0]; h.up && h.domain(m.plain.uuid) == nil {
			h.define(m.plain, ft.GuestRunning) // It has autostart.
		}
		m.observe()
		m.record()
		m.advance(loop.RecordUptimeEvery)
	}
}

// advance handles the events of the next moments.
func (m *month) advance(d time.Duration) {
	over := false
	m.after(d, "time has passed", func() { over = true })
	for !over {
		_, do := m.loop.Next(m.now + d)
		m.now = m.loop.Now()
		do()
		if m.stepped {
			m.lockSteps()
		}
	}
	if m.checkTruth(); m.bad != nil {
		m.t.Fatal(m.bad)
	}
}

// record does what package control does beside its steps, with the archive in the status.
func (m *month) record() {
	l := m.op.leader()
	if l == nil || m.now-l.reigns < leader.SettleFor {
		return
	}
	view, state := l.View(), l.Newest()
	state.Ledger = l.a.voter.Ledger.Clone()
	s := statusAt(m.clock(), state, new(status.Shown(m.clock(), state, view)))
	archives.PublishArchive(&s, &view, m.clock(), m.archive)
	if entry, isDue := uptimerecord.Update(m.clock(), state, &view, &s); isDue {
		l.write(entry, nil)
	} else if all := events.OfPresence(m.clock(), &state.Ledger, &view); len(all) > 0 {
		l.write(ledger.Entry{Kind: ledger.EntryObserved, Events: all}, nil)
	}
}

// skipTo lets the clocks jump from one round of backups to the next.
func (m *month) skipTo(end time.Time) {
	interval := time.Duration(m.archive.EveryS) * time.Second
	for m.clock().Before(end) {
		next := m.began.Add(m.clock().Sub(m.began).Truncate(interval) + interval)
		if next.After(end) {
			m.jump(end.Sub(m.clock()))
			return
		}
		m.jump(next.Sub(m.clock()))
		m.backUp()
		m.pass(loop.RecordUptimeEvery)
	}
}

// jump advances all clocks. It stands in for the reports and the confirmations of the time in between.
func (m *month) jump(d time.Duration) {
	m.observe()
	for _, h := range m.hosts {
		h.skew += d
	}
	l := m.op.leader()
	if l == nil {
		return
	}
	for _, h := range m.hosts {
		if running(h) {
			report := h.agent.observe()
			report.Orders = h.agent.orders.Orders()
			_ = l.take(report) // A refused report is repeated.
		}
	}
	written := false
	l.write(ledger.Entry{Kind: ledger.EntryObserved, Uptime: &uptime.Update{Term: l.Term()}}, func(error) { written = true })
	for !written {
		m.advance(10 * time.Millisecond)
	}
}

func (m *month) backUp() {
	for _, g := range m.guests {
		switch {
		case g == m.plain, m.stopped[g]:
		case m.archiveIsDown || m.serving(g) == nil:
			m.missed[g]++
		default:
			m.taken[g]++
			m.archive.Guests[g.uuid] = ft.Archived{Last: m.clock()}
			m.archive.Recent[g.uuid] = ft.RecentPoints{Newest: m.clock(), Number: int(m.taken[g])}
		}
	}
	for _, h := range m.hosts { // An entry with nothing but backups waits for this long.
		h.skew += 5 * time.Second
	}
}

// cutPower cuts the power of hosts for a time.
func (m *month) cutPower(d time.Duration, hosts ...*host) {
	m.pass(m.between(0, uptime.ConfirmEvery))
	m.failures++
	end := m.clock().Add(d)
	for _, h := range hosts {
		h.crash()
	}
	m.pass(min(d, time.Minute))
	m.skipTo(end)
	for _, h := range hosts {
		h.boot()
		m.pass(4 * time.Second)
	}
}

func (m *month) stop(g *guest, d time.Duration) {
	at := m.serving(g).at.name
	m.stopped[g] = true
	m.do(fmt.Sprintf("virsh %s shutdown %s", g.name, at))
	m.pass(20 * time.Second)
	m.skipTo(m.clock().Add(d))
	m.do(fmt.Sprintf("virsh %s start %s", g.name, at))
	for m.serving(g) == nil {
		m.pass(time.Second)
	}
	m.stopped[g] = false
}

func (m *month) withoutArchive(d time.Duration) {
	m.archiveIsDown = true
	m.skipTo(m.clock().Add(d + time.Minute))
	m.archiveIsDown = false
}

// maintain moves the protected guests off a host, and reboots it.
func (m *month) maintain(h *host) {
	for _, g := range m.guests {
		if x := m.serving(g); x != nil && x.at == h {
			m.do("switch " + g.name)
			m.pass(30 * time.Second)
		}
	}
	advance := func(phase ft.MaintenancePhase) {
		next := ft.Maintenance{Count: 1, Batches: [][]ft.HostID{{h.name}}, Phase: phase, Restart: true}
		if current := m.truth.ledger.Controls.Maintenance; current != nil {
			next.Count += current.Count
		}
		m.op.leader().write(ledger.Entry{Kind: ledger.EntryMaintain, Maintenance: &next}, nil)
		m.pass(2 * time.Second)
	}
	advance(ft.MaintenanceWorking)
	m.stopped[m.plain] = true
	shutDown(m.Sim, h)
	m.pass(time.Minute)
	m.stopped[m.plain] = false
	advance(ft.MaintenanceDone)
}

// serving returns the instance that runs a mirrored guest, or nil.
func (m *month) serving(g *guest) *instance {
	for _, x := range m.instances(g) {
		if x.serves() {
			return x
		}
	}
	return nil
}

// observe adds the true state of each guest to the simulator's own record.
func (m *month) observe() {
	for _, g := range m.guests {
		state := uptime.Down
		switch x := m.serving(g); {
		case x != nil && x.replica() != nil && x.replica().at.up && m.expect(g, []string{"protected"}) == "":
			state = uptime.Protected
		case x != nil, g == m.plain && m.hosts[0].up:
			state = uptime.Unprotected
		case m.stopped[g]:
			state = uptime.Stopped
		}
		if x := m.serving(g); x != nil {
			m.lastHost[g] = x.at
		}
		all := m.periods[g]
		if len(all) > 0 {
			all[len(all)-1].To = m.clock()
		}
		if len(all) == 0 || all[len(all)-1].State != state {
			m.periods[g] = append(all, uptime.Period{State: state, From: m.clock(), To: m.clock(), Cause: m.causeFor(g)})
		}
	}
}

// causeFor returns the loss of the host on which a guest has last run, if that host is off.
func (m *month) causeFor(g *guest) string {
	if h := m.lastHost[g]; h != nil && !h.up {
		return "loss of " + string(h.name)
	}
	return ""
}

// compare checks a guest's account against the simulator's own record.
func (m *month) compare(account uptime.Account, g *guest) {
	var outages, recorded []uptime.Period
	seconds := map[uptime.State]int64{}
	for _, p := range m.periods[g] {
		seconds[p.State] += p.Seconds()
		if p.State == uptime.Down && p.Cause != "" {
			outages = append(outages, p)
		}
	}
	for _, p := range account.Periods {
		if p.State == uptime.Down {
			recorded = append(recorded, p)
		}
	}
	defer func() {
		if m.t.Failed() || testing.Verbose() {
			m.t.Logf("%s: %+v %+v\nrecorded:\n%strue:\n%s", g.name, account.Totals, account.Backups, listOf(account.Periods), listOf(m.periods[g]))
		}
	}()
	if len(recorded) != len(outages) || len(outages) == 0 {
		m.t.Errorf("%s has %d outages, want %d", g.name, len(recorded), len(outages))
		return
	}
	for i, want := range outages {
		got, early := recorded[i], precision
		if got.Bounded {
			early += uptime.ConfirmEvery
		}
		isDated := want.From.Sub(got.From) <= early && got.From.Sub(want.From) <= precision
		endsInTime := want.To.Sub(got.To) <= precision && (got.Bounded || got.To.Sub(want.To) <= precision)
		isExplained := got.Cause == want.Cause && !got.DataLost
		if !isDated || !endsInTime || !isExplained {
			m.t.Errorf("%s has the outage %+v, want %+v", g.name, got, want)
		}
	}
	toleranceS := int64(len(m.periods[g])) * int64(precision/time.Second)
	totals := map[uptime.State]int64{
		uptime.Protected: account.ProtectedS, uptime.Unprotected: account.UnprotectedS, uptime.Stopped: account.StoppedS, uptime.Down: account.DownS, uptime.Unknown: account.UnknownS,
	}
	for state, got := range totals {
		if want := seconds[state]; max(got-want, want-got) > toleranceS {
			m.t.Errorf("%s was %s for %d s, want %d s within %d s", g.name, state, got, want, toleranceS)
		}
	}
	var backups uptime.BackupAccount
	if len(account.Backups) == 1 {
		backups = account.Backups[0]
	}
	if backups.Taken != m.taken[g] || backups.Missed != m.missed[g] {
		m.t.Errorf("%s has the backups %+v, want %d taken and %d missed", g.name, account.Backups, m.taken[g], m.missed[g])
	}
}

func listOf(periods []uptime.Period) string {
	var b strings.Builder
	for _, p := range periods {
		fmt.Fprintf(&b, "%s %7d s %s, bounded: %v, %s\n", p.From.Format(time.Stamp), p.Seconds(), p.State, p.Bounded, p.Cause)
	}
	return b.String()
}
