package webui

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// testActions is an interactive web UI whose commands only print their arguments. The guest web has restore points.
type testActions struct {
	*actions
	t       *testing.T
	auth    *auth
	work    sync.WaitGroup
	ran     [][]string
	refuses bool
	edit    func(*overview.Status)
}

func newTestActions(t *testing.T, role wire.Access) *testActions {
	d := &testActions{t: t, edit: func(*overview.Status) {}}
	source := editedSource{guests(6, 3, 12), func(s *overview.Status) {
		summary.Find(s, "web")[0].Archived = []ft.Archived{{Archive: "far", Points: 39, Last: today}}
		d.edit(s)
	}}
	d.actions = &actions{
		ActionOptions: ActionOptions{Host: "host-2", Source: source, Role: role, Points: monthOfPoints, Run: d.run, Say: func(string) {}},
		background:    func(work func(context.Context)) { d.work.Go(func() { work(t.Context()) }) },
	}
	d.auth = newAuth("", d.Say, d.handler())
	return d
}

func (d *testActions) run(_ context.Context, args []string, _ *Shown, out io.Writer) bool {
	d.ran = append(d.ran, args)
	fmt.Fprintln(out, "ran", strings.Join(args, " "))
	return !d.refuses
}

func monthOfPoints(context.Context, string) (all []Point, _ error) {
	age := 30 * 24 * time.Hour
	for n := range 40 {
		all, age = append(all, Point{Archive: "far", Number: n + 1, Taken: time.Now().Add(-age), Size: "12.5 MiB"}), age*79/100
	}
	all[36].Damaged, all[36].Note = true, "damaged, because its image is missing"
	return all, nil
}

// ask makes a request, and waits for the work that it starts.
func (d *testActions) ask(method, path string, form url.Values, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(d.t.Context(), method, "http://127.0.0.1:7950"+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for field := range slices.Chunk(header, 2) {
		if r.Header.Set(field[0], field[1]); field[0] == "Host" {
			r.Host = field[1]
		}
	}
	w := httptest.NewRecorder()
	d.auth.ServeHTTP(w, r)
	d.work.Wait()
	return w
}

func (d *testActions) view(query string) string {
	return d.ask(http.MethodGet, "/"+query, nil, SessionHeader, d.auth.secret).Body.String()
}

// post sends a form, and returns the view to which that leads.
func (d *testActions) post(path string, form url.Values) string {
	return d.view(strings.TrimPrefix(d.ask(http.MethodPost, "/"+path, form, SessionHeader, d.auth.secret).Header().Get("Location"), "/"))
}

var button = regexp.MustCompile(`<button form="act" name="do" value="([^"]*)" data-key="([^"]*)"`)

// keyOf returns what the first button with a label sends.
func (d *testActions) keyOf(query, label string) string {
	d.t.Helper()
	for _, found := range button.FindAllStringSubmatch(d.view(query), -1) {
		if found[2] == label {
			return html.UnescapeString(found[1])
		}
	}
	d.t.Fatalf("%s has no button %s", query, label)
	return ""
}

func (d *testActions) click(query, label, choice string) string {
	d.t.Helper()
	return d.post("preview"+query, url.Values{"do": {d.keyOf(query, label)}, "choice": {choice}})
}

// answer confirms the newest job.
func (d *testActions) answer(typed string) string {
	return d.post("confirm", url.Values{"job": {fmt.Sprint(d.jobs.lastID)}, "typed": {typed}})
}

func (d *testActions) wantRan(want ...string) {
	d.t.Helper()
	var got []string
	for _, args := range d.ran {
		got = append(got, strings.Join(args, " "))
	}
	if !slices.Equal(got, want) {
		d.t.Errorf("it has run %q, want %q", got, want)
	}
}

func TestACommandRunsOnceAfterItsDryRun(t *testing.T) {
	d := newTestActions(t, wire.AccessOperator)
	d.Flags = []string{"--host", "host-2"}
	const line = "switch web --to host-3 --host host-2"
	wantAll(t, d.click("?guest=web", "Move", "--to host-3"), "<code>ftctl "+line+"</code>", "ran switch", `data-state="asking"`, "All guests")
	for range 2 {
		wantAll(t, d.post("confirm", url.Values{"job": {"1"}, "reason": {"a fan"}}), `data-state="done"`, "--reason &#39;a fan&#39;")
	}
	d.post("confirm", url.Values{"job": {"2"}})
	d.wantRan("switch web --to host-3 --dry-run --host host-2", "switch web --to host-3 --yes --host host-2 --reason a fan")
	wantAll(t, d.view("?job=1"), `data-state="done"`, ">Move web</h2>")
}

func TestARefusalCannotBeConfirmed(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.refuses = true
	d.click("?guest=web", "Verify", "")
	wantAll(t, d.answer(""), `data-state="refused"`)
	d.wantRan("verify web --dry-run")
}

func TestAnOldDryRunIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestActions(t, wire.AccessAdmin)
		d.click("?guest=web", "Verify", "")
		<-time.After(dryRunLifetime + time.Second)
		wantAll(t, d.answer(""), `data-state="asking"`, "The dry run was out of date")
		d.refuses = true
		wantAll(t, d.answer(""), `data-state="failed"`)
		d.wantRan("verify web --dry-run", "verify web --dry-run", "verify web --yes")
	})
}

func TestACommandWithAnotherEffectIsShownAgain(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	effect := "would move to host-4"
	d.Run = func(ctx context.Context, args []string, shown *Shown, out io.Writer) bool {
		d.run(ctx, args, shown, out)
		fmt.Fprintln(out, effect)
		if slices.Contains(args, "--dry-run") {
			shown.Effects = append(shown.Effects, effect)
		} else if !slices.Equal(shown.Effects, []string{effect}) {
			shown.IsOutdated = true
		}
		return !shown.IsOutdated
	}
	wantAll(t, d.click("?guest=web", "Move", ""), "would move to host-4", "host-4 in rack r2, which has a replica")
	effect = "would move to host-5"
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].Replica = "host-5" }
	page := d.answer("")
	wantAll(t, page, `data-state="asking"`, "The cluster has changed, so nothing was done", "would move to host-5", "host-5 in rack r3, which has a replica")
	wantNone(t, page, "would move to host-4", "--yes")
	page = d.answer("")
	wantAll(t, page, `data-state="done"`)
	wantNone(t, page, "The cluster has changed")
	d.wantRan("switch web --dry-run", "switch web --yes", "switch web --dry-run", "switch web --yes")
}

func TestWhatMayLoseDataNeedsTheName(t *testing.T) {
	for label, line := range map[string]string{"Power off": "stop web --force", "Unprotect": "unprotect web", "Roll back": "restore web --at 40 --in-place --archive far"} {
		d := newTestActions(t, wire.AccessAdmin)
		d.view("?guest=web") // asks for the points
		d.click("?guest=web", label, "")
		for _, wrong := range []string{"", "Web", "shop"} {
			wantAll(t, d.answer(wrong), "That is not the name", `data-state="asking"`)
		}
		d.answer("web")
		d.wantRan(line+" --dry-run", line+" --yes")
	}
}

func TestARoleSeesOnlyItsButtons(t *testing.T) {
	const all = "Add replicas,Back up,Drain,Fail back,Move,Pause,Power off,Protect,Rebalance,Reboot,Resize,Roll back,Set preferred host,Shut down,Start,Unprotect,Verify"
	for role, want := range map[wire.Access]string{
		wire.AccessViewer: "", wire.AccessOperator: "Back up,Drain,Fail back,Move,Pause,Power off,Rebalance,Reboot,Shut down,Start,Verify", wire.AccessAdmin: all, wire.AccessNone: all,
	} {
		d := newTestActions(t, role)
		d.view("?guest=web")
		var labels []string
		for _, found := range button.FindAllStringSubmatch(d.view("")+d.view("?guest=web")+d.view("?tab=placement"), -1) {
			labels = append(labels, found[2])
		}
		slices.Sort(labels)
		if got := strings.Join(slices.Compact(labels), ","); got != want {
			t.Errorf("%v: got %s, want %s", role, got, want)
		}
	}
}

func TestOnlyWhatIsOfferedRuns(t *testing.T) {
	d := newTestActions(t, wire.AccessOperator)
	for _, form := range []url.Values{
		{},
		{"do": {"guest=web&run=failover+web+--force"}},
		{"do": {d.keyOf("?guest=web", "Shut down")}, "choice": {"--force"}},
		{"do": {d.keyOf("?guest=web", "Move")}, "choice": {"--to host-3 --yes"}},
		{"do": {newTestActions(t, wire.AccessAdmin).keyOf("", "Protect")}},
	} {
		wantAll(t, d.post("preview", form), "is no longer available")
		d.answer("")
	}
	d.wantRan()
}

func TestANameIsOneArgumentAndText(t *testing.T) {
	name := hostile("--all")[:150]
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].Name = name }
	page := d.click("?guest="+url.QueryEscape(name), "Power off", "")
	if strings.Contains(page, "<script>doc") || strings.Contains(page, "<img src=x") || strings.ContainsAny(page, "\x1b\u202e") {
		t.Error("the name has become a part of the page")
	}
	d.answer(html.UnescapeString(regexp.MustCompile(`type <code>(.*?)</code>`).FindStringSubmatch(page)[1]))
	if want := []string{"stop", "--force", "--yes", "--", name}; len(d.ran) != 2 || !slices.Equal(d.ran[1], want) {
		t.Errorf("it has run %q, want %q", d.ran, want)
	}
}

func TestNamesakesAreToldApart(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) { summary.Find(s, "ldap")[0].Name = "web" }
	d.click("?guest=uuid-6", "Shut down", "")
	d.wantRan("stop uuid-6 --dry-run")
}

func TestAGuestWithoutAReplicaIsOfferedOne(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].Replica = "" }
	d.click("?guest=web", "Protect", "")
	d.wantRan("protect web --dry-run")
}

func TestAHostIsOpenedAsItWasClosed(t *testing.T) {
	for want, controls := range map[string]ft.Controls{
		"drain rack=r1 --abort": {Drains: []ft.Control{{Target: "rack=r1"}}},
		"uncordon host-3":       {Cordons: []ft.Control{{Target: "host-3"}}},
	} {
		d := newTestActions(t, wire.AccessOperator)
		d.edit = func(s *overview.Status) { s.Controls = &controls }
		d.click("", "Reopen", "")
		d.wantRan(want + " --dry-run")
	}
}

func TestTheViewDoesNotWaitForTheArchive(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	wantAll(t, d.view("?guest=web"), "Waiting for the archive")
	page := d.view("?guest=web")
	if wantAll(t, page, "to restore point 38", "damaged, because", ">35 d<"); strings.Contains(page, "to point 37") {
		t.Error("a damaged point is offered")
	}
	d.Points = func(context.Context, string) ([]Point, error) { return nil, errors.New("far is <silent>") }
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].Archived[0].Points++ }
	d.view("?guest=web")
	wantAll(t, d.view("?guest=web"), "far is &lt;silent&gt;")
}

func TestARollbackIsRunningWork(t *testing.T) {
	d := newTestActions(t, wire.AccessViewer)
	d.edit = func(s *overview.Status) {
		s.Restores = []ft.RestoreProgress{{Guest: "web", Stage: ft.RestoreWriting, DoneBytes: 1, LeftBytes: 3}}
	}
	wantAll(t, d.view("?guest=web"), "is being restored; ", `<progress max="100" value="25"`)
}

func TestJobsAreBounded(t *testing.T) {
	var l jobs
	running, done := l.add(job{State: jobRunning}), l.add(job{State: jobDone})
	for range 3 * jobsKept {
		l.refuse("no")
	}
	fmt.Fprint(jobOutput{&l, running.ID}, strings.Repeat("ä", outputKept), "end")
	if len(l.all) != jobsKept+2 || l.find(running.ID) == nil || l.find(done.ID) == nil {
		t.Errorf("%d jobs are kept, want %d including the confirmed ones", len(l.all), jobsKept+2)
	}
	if out := l.all[0].Output; len(out) > outputKept+3 || !strings.HasSuffix(out, "äend") {
		t.Errorf("the output has %d bytes", len(out))
	}
}
