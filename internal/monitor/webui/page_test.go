package webui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/planner"
)

// made is an invented cluster, in which a tenth of the pairs have both instances in one rack.
type made struct {
	s   ft.Snapshot
	run *wire.RunView
	say func(string) string // changes every name
	err error
	// bare are guests without protection, by host. With them the cluster has a leader of today, and its pairs are mirrored guests.
	bare []ft.HostView
}

func (m made) Status(context.Context) (overview.Status, error) {
	if m.err != nil {
		return overview.Status{}, m.err
	}
	s := fdmatrix.Status(m.s)
	s.Leader = new(m.s.Hosts[0].Name)
	s.CountInstances()
	if m.run != nil {
		sum := m.run.Run.Summary()
		s.Run = &sum
	}
	if m.say != nil {
		m.rename(&s)
	}
	if m.bare != nil {
		m.fill(&s)
	}
	if s.GuestCount == nil {
		status.PublishFromPairs(&s)
	}
	return s, nil
}

// fill adds what a leader knows: mail resyncs, and most of the others were verified.
func (m made) fill(s *overview.Status) {
	s.Failover = &overview.FailoverTerms{Mode: "confirm", LostAfterS: 9, PromoteAfterS: 20}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		p.StartsAfterS, p.Protection = 5, &ft.PairProtection{State: ft.ProtectionProtected}
		if p.Name != "ldap" && p.Name != "mail" {
			p.Protection.Verified = &ft.Verification{Ended: today.Add(-time.Duration(i%7) * 24 * time.Hour)}
			if len(p.Secondaries) > 0 {
				p.Protection.Verified.Replica = p.FirstSecondary().Host
			}
		}
		if p.Name == "mail" {
			p.Protection = &ft.PairProtection{State: ft.ProtectionSeeding, Reason: "its replica is not in sync yet"}
		}
	}
	status.Publish(s, today, leader.State{}, &ft.View{Hosts: m.bare})
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Recovery == overview.RecoveryCheck && g.Pair == "mail" {
			g.Recovery, g.Help = overview.RecoveryNone, overview.Command{}
		} else if g.Recovery == overview.RecoveryCheck {
			g.Recovery = overview.RecoveryConfirm
		}
	}
	for _, g := range summary.Find(s, "shop") { // it has a second replica
		g.Wanted, g.Replicas = 2, []ft.ReplicaStatus{{Host: g.Replica, InSync: true}, {Host: "host-5", InSync: true}}
	}
	for _, g := range summary.Find(s, "база") {
		g.SwitchingTo, g.Detail = g.Replica, reasons.SwitchingOver.With(g.Replica).String()
	}
	for _, g := range summary.Find(s, "mail") {
		g.Sync = &overview.GuestSync{Percent: 41, LeftS: 190}
	}
}

var today = time.Unix(1_800_000_000, 0).UTC()

// guests is an invented cluster of mirrored guests. A quarter of the guests have no protection.
func guests(hosts, racks, n int) made {
	m := cluster(hosts, racks, 0)
	for _, h := range m.s.Hosts {
		m.bare = append(m.bare, ft.HostView{Host: h.Name, Known: true})
	}
	names := []string{"web", "müller-db", "mail", "build-1", "Windows 10", "база", "ldap", "scratch", "shop", "git", "wiki", "template"}
	for i := range n {
		name, at := fmt.Sprintf("vm-%d", i+1), i%hosts
		if i < len(names) {
			name = names[i]
		}
		if i%4 == 3 {
			g := ft.Guest{Name: name, UUID: fmt.Sprint("uuid-", i), State: ft.GuestRunning}
			if name == "template" {
				g.State = ft.GuestShutOff
			}
			m.bare[at].Guests = append(m.bare[at].Guests, g)
			continue
		}
		instance := func(at int) *ft.Instance {
			return &ft.Instance{Domain: name, UUID: fmt.Sprint("uuid-", i), Host: m.s.Hosts[at%hosts].Name}
		}
		m.s.Pairs = append(m.s.Pairs, ft.Pair{Name: cmp.Or(ft.PairName(name), "guest-1"), Mechanism: ft.MechanismMirror, Primary: instance(at), Secondaries: []ft.Instance{*instance(at + hosts/2)}})
	}
	return m
}

// without returns the cluster after a rack has died.
func (m made) without(rack string) made {
	m.s.Hosts = slices.Clone(m.s.Hosts)
	for i := range m.s.Hosts {
		if m.s.Hosts[i].Labels.Rack == rack {
			m.s.Hosts[i].State = ft.StateDead
		}
	}
	return m
}

func (m made) Events(_ context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		for i, e := range []ft.Event{
			{Pair: "web", Text: "web is compliant"},
			{Pair: "shop", Text: "shop is compliant"},
			{Pair: "web", Text: "web serves on host-1", By: "ann@host-1", Reason: "<b>new power supply"},
		} {
			if e.Seq, e.At = uint64(i+1), today.Add(time.Duration(i-9)*time.Hour); f.Wants(e, today) && !yield(e, nil) {
				return
			}
		}
	}
}

func (m made) GuestHardware(_ context.Context, _ ft.HostID, uuid string) (wire.GuestHardware, error) {
	written := uint64(time.Since(time.Unix(0, 0)).Seconds() * 3.5 * (1 << 20))
	h := wire.GuestHardware{
		CPUs: 4, MemoryMiB: 8192, WrittenBytes: &written,
		Disks:      []wire.GuestDisk{{Target: "vda", Source: "/var/lib/libvirt/images/" + uuid + ".qcow2", Bytes: 40 << 30}, {Target: "vdb", Source: "/dev/vg/data", Bytes: 200 << 30}},
		Interfaces: []wire.GuestInterface{{MAC: "52:54:00:aa:00:01", Network: "br0", Addresses: []string{"192.0.2.10"}}},
	}
	if m.say != nil {
		h.Disks[0].Source = m.say("image")
	}
	return h, m.err
}

func (m made) LastStatus(ctx context.Context) (wire.LastStatus, error) {
	s, err := guests(6, 3, 12).Status(ctx)
	last := wire.LastStatus{Host: "host-2", Leader: "host-1", AgeS: 40, Guests: summary.LastGuests(&s), Unreachable: []ft.HostID{"host-3"}}
	last.Guests[0].Doubt = "probably down, because host-3 does not answer"
	return last, err
}

func (m made) rename(s *overview.Status) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Name, h.FaultDomain = ft.HostID(m.say(string(h.Name))), ft.Domain(m.say(string(h.FaultDomain)))
	}
	for i := range s.Matrix.Domains {
		s.Matrix.Domains[i] = ft.Domain(m.say(string(s.Matrix.Domains[i])))
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		p.Name, p.Reason, p.Primary.Domain = m.say(p.Name), m.say(p.Reason), m.say(p.Primary.Domain)
		p.Primary.Host, p.FirstSecondary().Host = ft.HostID(m.say(string(p.Primary.Host))), ft.HostID(m.say(string(p.FirstSecondary().Host)))
	}
}

func (m made) renamePlan(p *ft.Plan) {
	if m.say == nil {
		return
	}
	p.Matrix.Domains = slices.Clone(p.Matrix.Domains)
	for i := range p.Matrix.Domains {
		p.Matrix.Domains[i] = ft.Domain(m.say(string(p.Matrix.Domains[i])))
	}
	for i := range p.Moves {
		v := &p.Moves[i]
		v.Domain, v.Reason = m.say(v.Domain), m.say(v.Reason)
		v.From, v.To = ft.HostID(m.say(string(v.From))), ft.HostID(m.say(string(v.To)))
	}
}

// hostile makes a name that would run as a script, turn the text around and clear a terminal. It has 10,000 characters.
func hostile(name string) string {
	name += `</td></table><script>document.title="taken"</script><img src=x onerror='document.title="taken"'>"'` + "\n\u202egnihton\u200f\x1b[2J\x00"
	return name + strings.Repeat("x", 10_000-len([]rune(name)))
}

func (m made) Run(context.Context, string) (wire.RunView, error) { return *m.run, m.err }

func (m made) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{}, m.err
}

func (m made) Plans(context.Context) (list wire.PlanList, err error) {
	p, err := m.plan()
	if err != nil || m.err != nil {
		return list, errors.Join(err, m.err)
	}
	m.renamePlan(&p)
	list.Stored = []ft.StoredPlan{{Plan: p, Stored: ft.AuditInfo{By: "ann@host-1"}}}
	return list, nil
}

func (m made) plan() (ft.Plan, error) {
	o, err := planner.OptionsOf(m.s.Policy, wire.PlanRequest{})
	if err != nil {
		return ft.Plan{}, err
	}
	return planner.Plan(m.s, o)
}

// moving returns the cluster while it carries out its plan: one move is done, the next one under way.
func (m made) moving(t *testing.T) made {
	t.Helper()
	p, err := m.plan()
	if err != nil || len(p.Moves) < 3 {
		t.Fatalf("%v, %d moves", err, len(p.Moves))
	}
	m.s.Pairs = slices.Clone(m.s.Pairs)
	for i := range m.s.Pairs {
		if q := &m.s.Pairs[i]; q.Name == p.Moves[0].Pair {
			q.Secondaries = []ft.Instance{{Domain: q.FirstSecondary().Domain, Host: p.Moves[0].To}}
		}
	}
	m.renamePlan(&p)
	r := ft.Run{Plan: p, Number: 1, Term: 1, By: "ann@host-1"}
	for i := range p.Moves {
		is := ft.MoveRun{Move: p.Moves[i].ID}
		if i < 2 {
			is.Phase, is.Attempt = []ft.MovePhase{ft.MoveDone, ft.MoveIntent}[i], 1
		}
		r.Moves = append(r.Moves, is)
	}
	if m.say != nil {
		r.By, r.Moves[2].Phase, r.Moves[2].Detail = m.say(r.By), ft.MoveFailed, m.say("no route")
	}
	m.run = &wire.RunView{Run: r, Orders: []ft.OrderStatus{{
		ID: ft.OrderID(&r, p.Moves[1].ID, 1), Phase: ft.OrderMigrating, Progress: ft.Progress{TotalBytes: 100, RemainingBytes: 57},
	}}}
	return m
}

func (m made) History(context.Context) (h wire.History, err error) {
	h.Now, h.Record.Pairs = today, []ft.PairExposure{{Pair: "web", Status: ft.PairCompliant, Since: today, UnprotectedS: 75}}
	for i := range 20 {
		h.Record.Samples = append(h.Record.Samples, ft.Sample{At: h.Now.Add(time.Duration(i-20) * 24 * time.Hour), Compliance: ft.Compliance{Pairs: 60, Compliant: 60 - i%4}})
	}
	return h, m.err
}

func cluster(hosts, racks, pairs int) made {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	whole := ft.Resources{CPU: 64, MemoryMiB: 262144, DiskGiB: 4000, NICMbps: 10000}
	for h := range hosts {
		free := whole
		free.MemoryMiB = int64(h%7+1) * 32768
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("host-%d", h+1)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h*racks/hosts+1)}, Capacity: whole, Free: free})
	}
	for p := range pairs {
		name, to := fmt.Sprintf("vm-%d", p+1), (p+hosts/2)%hosts
		if p%10 == 0 {
			to = (p%hosts + 1) % hosts
		}
		s.Pairs = append(s.Pairs, ft.Pair{Name: name, Primary: &ft.Instance{Domain: name, Host: s.Hosts[p%hosts].Name}, Secondaries: []ft.Instance{{Domain: name + "-s", Host: s.Hosts[to].Name}}})
	}
	return made{s: s}
}

func get(t *testing.T, o Options, path, password string) (int, http.Header, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	r.Host = "localhost:7949"
	if password != "" {
		r.SetBasicAuth("ann", password)
	}
	w := httptest.NewRecorder()
	New(o).ServeHTTP(w, r)
	b, err := io.ReadAll(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.Code, w.Header(), string(b)
}

func wantAll(t *testing.T, page string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

const placement = "/?tab=placement"

func TestPage(t *testing.T) {
	o := Options{Host: "host-2", Source: cluster(6, 3, 10)}
	code, header, page := get(t, o, "/", "")
	if code != http.StatusOK || !strings.HasPrefix(header.Get("Content-Security-Policy"), "default-src 'none';") {
		t.Errorf("%d, %v", code, header)
	}
	wantAll(t, page, "leader host-1", "vm-1</a> both instances in rack r1", `href="./?lose=rack%3dr1#racks"`, `<a href="./?guest=vm-10">vm-10</a>`, "this snapshot has only the protected guests")
	if strings.Contains(page, `class="matrix"`) || strings.Contains(page, `form="act"`) {
		t.Error("the first screen of an agent's page has the matrix, or a button")
	}
	_, _, page = get(t, o, placement, "")
	wantAll(t, page, "<polyline", `class="matrix"`)
	_, _, page = get(t, o, "/?lose=rack%3Dr1", "")
	wantAll(t, page, "If rack=r1 were lost", "it stays down unless you or the application promote the secondary", "domain lost")
	if _, _, page = get(t, o, "/?lose=%3Cscript%3E", ""); strings.Contains(page, "<script>") {
		t.Error("a query becomes a part of the page")
	}
	for _, asset := range []string{"/static/page.css", "/static/page.js"} {
		if code, _, _ := get(t, o, asset, ""); code != http.StatusOK {
			t.Errorf("%s: %d", asset, code)
		}
	}
	if code, _, _ := get(t, o, "/templates/page.html", ""); code != http.StatusNotFound {
		t.Errorf("the template is served: %d", code)
	}
}

// What is down comes first, with its command; then the guests, the racks, the work and the events.
func TestADeadRack(t *testing.T) {
	_, _, page := get(t, Options{Source: guests(6, 3, 12).without("r1")}, "/", "")
	for _, want := range []string{
		"<title>4 down", "rack r1 is dead (host-1, host-2)", "3 down:", ">müller-db</a>", "<code>ftctl failover --all rack=r1</code>", "1 down, without protection:", ">scratch</a>",
		`id="guests"`, "syncing 41 %", `<progress max="100" value="41"`, "3m10s left", `id="racks"`, `id="work"`, "is getting a replica, 41 %",
		`id="events"`, "web serves on host-1", "shop is compliant",
	} {
		_, rest, found := strings.Cut(page, want)
		if !found {
			t.Fatalf("no %s in the rest of the page:\n%s", want, page)
		}
		page = rest
	}
}

func TestGuestsWithoutProtectionAreNamed(t *testing.T) {
	_, _, page := get(t, Options{Source: guests(6, 3, 12)}, "/?lose=rack%3Dr1", "")
	wantAll(t, page, "2 guests without protection", "<code>ftctl protect --all</code>", `href="./?guest=scratch">scratch</a> </p><p class="soft">it stays down until its host is online again`)
}

func TestSearchAndFilter(t *testing.T) {
	row := guestRow
	for query, want := range map[string]string{
		"q=M%C3%9CLLER": "müller-db", "only=unprotected": "build-1 scratch", "only=at-risk": "mail build-1 scratch", "only=protected&q=w": "Windows 10 web wiki",
		"host=host-6&only=off": "template", "q=nobody": "", "only=off&page=-3": "template", "only=off&page=9223372036854775807": "template",
	} {
		_, _, page := get(t, Options{Source: guests(6, 3, 12)}, "/?"+query, "")
		var got []string
		for _, m := range row.FindAllStringSubmatch(page, -1) {
			got = append(got, m[1])
		}
		if !slices.Equal(slices.Sorted(strings.FieldsSeq(strings.Join(got, " "))), slices.Sorted(strings.FieldsSeq(want))) {
			t.Errorf("%s: got %q, want %s", query, got, want)
		}
	}
}

// twice is a cluster in which web has a second replica, which is behind.
type twice struct{ made }

func (m twice) Status(ctx context.Context) (overview.Status, error) {
	s, err := m.made.Status(ctx)
	g := summary.Find(&s, "web")[0]
	g.Wanted, g.Replicas, g.Reason = 2, []ft.ReplicaStatus{{Host: g.Replica, InSync: true}, {Host: "host-6"}}, "1 of 2 replicas"
	return s, err
}

func TestEveryReplicaIsListed(t *testing.T) {
	_, _, page := get(t, Options{Source: twice{guests(6, 3, 1)}}, "/", "")
	wantAll(t, page, `host-4</span>, <span class="warning">host-6 (not in sync)</span>`, "1 replica: web", "1 guest is missing a replica", "web</a> 1 of 2 replicas")
	_, _, page = get(t, Options{Source: twice{guests(6, 3, 1)}}, "/?host=host-6", "")
	wantAll(t, page, `>web</a></th><td><a href="./?host=host-1">host-1</a></td><td><span class="warning">not in sync`)
}

func TestTheViewOfAGuest(t *testing.T) {
	o := Options{Source: guests(6, 3, 12)}
	_, _, page := get(t, o, "/?guest=web", "")
	wantAll(t, page, "web runs, and is protected", "it boots from its replica on host-4", ": equal", "without a replica for 1m15s", "(&lt;b&gt;new power supply)")
	if newer, older := strings.Index(page, "web serves on host-1"), strings.Index(page, "web is compliant"); newer < 0 || older < newer || strings.Contains(page, "shop") {
		t.Errorf("not its own events, the newest first:\n%s", page)
	}
	_, _, page = get(t, o, "/?guest=scratch", "")
	wantAll(t, page, "scratch runs without protection", "<code>ftctl protect scratch</code>")
	if code, _, page := get(t, o, "/?guest=%3Cnobody%3E", ""); code != http.StatusNotFound || strings.Contains(page, "<nobody>") {
		t.Errorf("%d: %s", code, page)
	}
}

// The page shows, and changes nothing.
func TestPageIsReadOnly(t *testing.T) {
	for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		w := httptest.NewRecorder()
		New(Options{Host: "host-2", Source: cluster(6, 3, 10)}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "http://localhost/", nil))
		if w.Code != http.StatusMethodNotAllowed {
			t.Errorf("%s: %d", method, w.Code)
		}
	}
	for _, path := range []string{"/preview", "/confirm"} {
		w := httptest.NewRecorder()
		New(Options{Source: cluster(6, 3, 10)}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+path, nil))
		if w.Code != http.StatusNotFound {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

func TestPageIsInNaturalOrder(t *testing.T) {
	c := cluster(24, 12, 30)
	c.s.Hosts[23].Labels = ft.Labels{}
	_, _, page := get(t, Options{Source: c}, "/", "")
	_, _, matrix := get(t, Options{Source: c}, placement, "")
	page += matrix
	for _, names := range [][2]string{
		{">r2</h3>", ">r10</h3>"},
		{">r12</h3>", "without a label"},
		{`<th scope="col">r2</th>`, `<th scope="col">r10</th>`},
		{`>vm-2</a></th>`, `>vm-10</a></th>`},
	} {
		if a, b := strings.Index(page, names[0]), strings.Index(page, names[1]); a < 0 || b < a {
			t.Errorf("%q is at %d, %q at %d", names[0], a, names[1], b)
		}
	}
}

// A host without a rack label is in no rack that could be lost, even if its datacenter is known.
func TestPageHasNoRackForAMissingLabel(t *testing.T) {
	c := cluster(6, 3, 0)
	for i := range c.s.Hosts {
		c.s.Hosts[i].Labels.Datacenter = "dc1"
	}
	c.s.Hosts[5].Labels.Rack = ""
	_, _, page := get(t, Options{Source: c}, "/", "")
	if strings.Contains(page, "rack%3ddc1#") || strings.Contains(page, "rack=dc1#") || !strings.Contains(page, "without a label") {
		t.Error("dc1 is shown as a rack")
	}
}

// A plan is shown before it is carried out, and its running moves before the others.
func TestPlan(t *testing.T) {
	c := cluster(12, 4, 60)
	_, _, page := get(t, Options{Source: c}, placement, "")
	wantAll(t, page, "It is proposed by ann@host-1; no move has started.", "<h3>Before</h3><p>56 of 60 compliant</p>", "<h3>After</h3><p>60 of 60 compliant</p>")
	_, _, page = get(t, Options{Source: c.moving(t)}, placement, "")
	wantAll(t, page, "It is being carried out by ann@host-1. 1 of ", `<progress max="100" value="43"`)
	if under, waits := strings.Index(page, "43 %"), strings.Index(page, "<td>waiting</td>"); under > waits {
		t.Error("a move that waits is above the one under way")
	}
	// After another change the plan would start from a placement that is no more.
	p, _ := c.plan()
	s, _ := c.Status(t.Context())
	s.Matrix.Cells[0][0]++
	if got := findPlan(t.Context(), c, &s); got != nil {
		t.Errorf("plan %s is proposed for a placement that has changed", p.ID)
	}
}

// Names and texts from users are escaped, in a plan and its moves as well.
func TestHostileNames(t *testing.T) {
	c := cluster(6, 3, 40)
	c.say = hostile
	for _, source := range []made{c, c.moving(t)} {
		_, _, page := get(t, Options{Host: "host-2", Source: source}, "/", "")
		_, _, plan := get(t, Options{Source: source}, placement, "")
		page += plan
		for _, view := range []string{"tab=hosts", "host=" + url.QueryEscape(hostile("host-1")), "tab=events&q=" + url.QueryEscape(hostile(""))} {
			code, _, more := get(t, Options{Source: source}, "/?"+view, "")
			if code != http.StatusOK {
				t.Errorf("%.20s: %d", view, code)
			}
			page += more
		}
		for _, bad := range []string{"<script>doc", "<img src=x", "\u202e", "\u200f", "\x1b", "\x00"} {
			if strings.Contains(page, bad) {
				t.Errorf("a name has become a part of the page: %q", bad)
			}
		}
		_, _, one := get(t, Options{Source: source}, "/?guest="+url.QueryEscape(hostile("vm-1")), "")
		if strings.Contains(one, "<script>doc") || strings.Contains(one, "\x1b") || !strings.Contains(one, "if its host dies") {
			t.Error("the view of a guest is missing, or its name has become a part of it")
		}
		wantAll(t, page, "&lt;script&gt;doc", `\u202egnihton\u200f\x1b[2J`)
		_, moves, _ := strings.Cut(page, `id="moves"`)
		moves, _, _ = strings.Cut(moves, "</table>")
		wantAll(t, moves, `<th scope="row">vm-1-s&lt;/td&gt;`, "<td>host-2&lt;/td&gt;")
		if source.run != nil {
			wantAll(t, moves, "failed: no route&lt;/td&gt;")
		}
	}
}

func TestPageWithoutALeader(t *testing.T) {
	code, _, page := get(t, Options{Host: "host-2", Source: made{err: errors.New("no <leader>")}}, "/", "")
	if code != http.StatusServiceUnavailable {
		t.Errorf("%d", code)
	}
	wantAll(t, page, "No leader answers: no &lt;leader&gt;", "the last state that host-2 knows. It is 40 s old", "probably down")
}

func TestARefusedUserIsNotToldThatThereIsNoLeader(t *testing.T) {
	_, _, page := get(t, Options{Host: "host-2", Source: made{err: &ft.Fault{Code: ft.FaultForbidden, Text: "not you", Hint: "ask an admin"}}}, "/", "")
	wantAll(t, page, "Access is refused: not you", "ask an admin")
	if strings.Contains(page, "No leader") || strings.Contains(page, "Last known state") {
		t.Errorf("the cluster seems to have no leader: %s", page)
	}
}

func TestToken(t *testing.T) {
	o := Options{Host: "host-2", Source: cluster(6, 3, 10), Token: "s3cret"}
	for password, want := range map[string]int{"": http.StatusUnauthorized, "s3cre": http.StatusUnauthorized, "s3cret": http.StatusOK} {
		if code, _, page := get(t, o, "/", password); code != want || want != http.StatusOK && strings.Contains(page, "vm-1") {
			t.Errorf("password %q: %d", password, code)
		}
	}
	if code, _, _ := get(t, o, "/static/page.js", ""); code != http.StatusUnauthorized {
		t.Errorf("a file without the token: %d", code)
	}
}

// A page for a thousand hosts must still be small enough for a browser.
func TestLargePage(t *testing.T) {
	code, _, page := get(t, Options{Host: "host-2", Source: cluster(1000, 40, 20000)}, "/", "")
	if code != http.StatusOK || len(page) > 6<<20 {
		t.Errorf("%d, %d bytes", code, len(page))
	}
	wantAll(t, page, "25 hosts; 500 guests", "1 to 50 of 20000", `href="./?page=2#table"`)
	_, _, page = get(t, Options{Host: "host-2", Source: cluster(1000, 40, 20000)}, "/?lose=rack%3Dr40&page=999", "")
	wantAll(t, page, ">host-1000</a>", "19951 to 20000 of 20000")
}

func TestAnErrorIsNoChainOfColons(t *testing.T) {
	_, _, page := get(t, Options{Host: "host-2", Source: made{err: errors.New("host-1 does not answer: no route to host")}}, "/", "")
	wantAll(t, page, "No leader answers: host-1 does not answer; no route to host")
}

// confirming is a cluster whose failover.mode is confirm.
type confirming struct{ Source }

func (c confirming) Status(ctx context.Context) (overview.Status, error) {
	s, err := c.Source.Status(ctx)
	s.Failover = &overview.FailoverTerms{Mode: "confirm"}
	return s, err
}

func TestEveryViewSaysThatFailoversWait(t *testing.T) {
	o := Options{Host: "host-2", Source: confirming{cluster(6, 3, 10)}}
	for _, view := range []string{"/", "/?guest=vm-1", "/?host=host-1", "/?tab=hosts", "/?tab=events", placement} {
		if _, _, page := get(t, o, view, ""); strings.Count(page, "failovers wait for an operator") != 1 {
			t.Errorf("%s does not say it exactly once", view)
		}
	}
}
