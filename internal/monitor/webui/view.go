package webui

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// query holds the URL parameters that select a view.
type query struct {
	Guest  string // Guest selects the view of one guest instead of the cluster.
	Search string // Search lists only guests whose name, pair, group or host contains this text.
	Only   string // Only lists only guests that match this filter. See summary.Filters.
	Host   string // Host lists only guests that run on this host or have a replica there.
	Page   int    // Page is the number of a page in the guest list, counted from 0.
	Lose   string // Lose is the fault domain whose loss is simulated, such as rack=r1.
	Tab    string // Tab is "placement" for the placement view. Any other value selects the overview.
	Job    string // Job is the ID of the job whose dialog is open.
}

func queryOf(v url.Values) query {
	page, _ := strconv.Atoi(v.Get("page")) // An invalid number selects the first page.
	return query{
		Guest: v.Get("guest"), Search: v.Get("q"), Only: v.Get("only"), Host: v.Get("host"), Page: max(1, page) - 1, Lose: v.Get("lose"),
		Tab: v.Get("tab"), Job: v.Get("job"),
	}
}

// WithJob returns the query string of the same view, including its question mark. The dialog of the job with the given ID is
// open, or no dialog if the ID is empty.
func (q query) WithJob(id string) string {
	values := map[string]string{"guest": q.Guest, "q": q.Search, "only": q.Only, "host": q.Host, "lose": q.Lose, "tab": q.Tab, "job": id}
	if q.Page > 0 {
		values["page"] = strconv.Itoa(q.Page + 1)
	}
	return strings.TrimSuffix("?"+encode(values), "?")
}

// view is the data that the templates render. Only the fields of the selected view are filled in.
type view struct {
	Host        ft.HostID
	Query       query
	Error       string
	Title       string
	S           ft.Status
	Leader      ft.HostID
	sharedNames map[string]bool // sharedNames is true for each name that several guests have.

	actions *actions // actions is nil if the web UI is read-only.
	// Acts is true if the web UI has buttons.
	Acts  bool
	Role  wire.Access
	Job   *job // Job is the job whose dialog is open, or nil.
	Jobs  []job
	Pause *ft.Pause
	work  []task

	One *oneGuest // One is the guest that is shown. It is nil in the views of the cluster, and if the guest does not exist.

	Numbers        []summary.StateCount
	AtRisk         int
	Incidents      []summary.Incident
	Conditions     []ft.Condition // Conditions are the problems that no incident describes.
	MoreConditions int
	Guests         list
	Domains        []domain
	Loss           *loss
	Work           []task
	MoreWork       int
	Events         []ft.Event // the newest first
	NoEvents       string     // NoEvents is the reason why the events could not be read.

	Matrix *matrix
	Month  *chart
	Plan   *plan
}

// conditionsShown is the maximum number of incidents that are shown, and also of other conditions.
const conditionsShown = 8

// functions are the functions that the templates can call.
var functions = template.FuncMap{
	"headroom": summary.Headroom,
	"percent":  percent, "displayState": summary.DisplayStateOf, "why": summary.Why, "replicas": summary.SetOfGuest, "protection": summary.Protection, "verified": summary.VerifiedOn,
	"verdict": summary.Verdict, "critical": summary.Critical, "incomplete": summary.Incomplete, "count": phrase.Count, "countOf": phrase.CountOf, "clock": clock,
	"prose": text.Unchained, "line": text.Line, "pausedBy": phrase.PausedBy, "contains": strings.Contains,
	"staleByHost": summary.StaleByHost, "rebuilding": phrase.Rebuilding,
	"unlessPromoted": func() string { return summary.UnlessPromoted },
	"command":        func(line string) ft.Command { return ft.Command{Line: line} },
}

// percent returns how much of a resource is in use, in percent.
func percent(free, all int64) int64 {
	if all <= 0 {
		return 0
	}
	return 100 - 100*free/all
}

func clock(t time.Time) string { return t.Local().Format("2 Jan 15:04:05") }

// buildView collects the data for the view that a query selects. If no leader responds, the view contains only the error and
// the jobs.
func (s *site) buildView(ctx context.Context, q query) *view {
	v := &view{Host: s.host, Query: q, Title: "ftagent: no leader", actions: s.actions}
	if s.actions != nil {
		v.Acts = true
		v.Role = s.actions.Role
		v.Job, v.Jobs = s.actions.jobs.shown(q.Job)
	}
	var err error
	if v.S, err = s.source.Status(ctx); err != nil {
		v.Error = err.Error()
		return v
	}
	v.Leader = *cmp.Or(v.S.Leader, new(ft.HostID))
	v.Title = title(v.S.GuestCount)
	v.sharedNames = sharedNames(&v.S)
	v.Pause = pauseOf(&v.S)
	v.work = v.findWork()
	switch {
	case q.Guest != "":
		v.showGuest(ctx, s.source)
	case q.Tab == "placement":
		v.showPlacement(ctx, s.source)
	default:
		v.showOverview()
		v.Events, v.NoEvents = s.recentEvents(ctx)
	}
	return v
}

func (v *view) showGuest(ctx context.Context, from Source) {
	v.One = findGuest(ctx, from, &v.S, v.Query.Guest)
	if v.One == nil {
		return
	}
	g := v.One.GuestStatus
	key := keyOf(g, v.sharedNames)
	v.Title = fmt.Sprintf("%s %s", g.Called(), summary.Verdict(g))
	v.Jobs = slices.DeleteFunc(v.Jobs, func(j job) bool { return j.guest != key })
	v.Work = slices.DeleteFunc(slices.Clone(v.work), func(t task) bool { return t.guest != key })
	if v.Acts && len(g.Archived) > 0 {
		v.One.Timeline = newTimeline(v.actions.pointsOf(g, key), time.Now())
	}
}

func (v *view) showPlacement(ctx context.Context, from Source) {
	v.Plan = findPlan(ctx, from, &v.S)
	where, cells := v.S.Shown()
	v.Matrix = newMatrix("now", "fault domains of guests and replicas", where, cells, worstDomains(cells), highest(cells))
	if h, err := from.History(ctx); err == nil {
		v.Month = newChart(h)
	}
}

func (v *view) showOverview() {
	s := &v.S
	for i := range s.Guests {
		if summary.AtRisk(&s.Guests[i]) {
			v.AtRisk++
		}
	}
	v.findTrouble()
	v.Numbers = summary.StateCounts(s.GuestCount)
	v.Guests = listOf(s, v.Query)
	v.Domains = domains(s, v.Query.Lose)
	v.Loss = lossOf(s, v.Domains)
	v.Work = v.work[:min(len(v.work), tasksShown)]
	v.MoreWork = max(0, len(v.work)-tasksShown)
}

// title returns the HTML title. It states the most important figure, which stays visible when the browser tab is in the
// background.
func title(n *ft.GuestCount) string {
	if n.Down > 0 {
		return fmt.Sprintf("%d down - ftagent", n.Down)
	}
	return fmt.Sprintf("%d of %s protected - ftagent", n.Protected, phrase.Count(n.Guests-n.Paused-n.Off, "guest"))
}

// findTrouble fills in the incidents and the other conditions, the most severe first.
func (v *view) findTrouble() {
	incidents := summary.Incidents(&v.S)
	others := summary.ConditionsOutsideIncidents(&v.S, incidents, time.Now())
	slices.SortStableFunc(others, func(a, b ft.Condition) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), text.CompareNatural(a.Key, b.Key))
	})
	v.Incidents = incidents[:min(len(incidents), conditionsShown)]
	v.Conditions = others[:min(len(others), conditionsShown)]
	v.MoreConditions = len(incidents) + len(others) - len(v.Incidents) - len(v.Conditions)
}

// link is the name of a guest, with the URL of its view.
type link struct {
	Name, To     string
	DisplayState summary.DisplayState
}

// Link returns the link to a guest's view. The link remains valid when the guest moves to another host.
func (v *view) Link(g *ft.GuestStatus) link {
	return link{g.Called(), "./?guest=" + url.QueryEscape(keyOf(g, v.sharedNames)), summary.DisplayStateOf(g)}
}

// sharedNames returns a map that is true for each name that several guests have.
func sharedNames(s *ft.Status) map[string]bool {
	shared := map[string]bool{}
	for i := range s.Guests {
		_, seen := shared[s.Guests[i].Name]
		shared[s.Guests[i].Name] = seen
	}
	return shared
}

// keyOf returns an unambiguous name of a guest, for use in URLs and commands. shared is the result of sharedNames.
func keyOf(g *ft.GuestStatus, shared map[string]bool) string {
	if shared[g.Name] {
		return cmp.Or(g.UUID, string(g.Host)+"/"+g.Name)
	}
	return g.Name
}

// links is a truncated list of links to guests. More is the number of omitted guests.
type links struct {
	Shown []link
	More  int
}

// Links returns links to the given guests, up to a limit.
func (v *view) Links(all []*ft.GuestStatus, limit int) (l links) {
	for _, g := range all[:min(len(all), limit)] {
		l.Shown = append(l.Shown, v.Link(g))
	}
	l.More = len(all) - len(l.Shown)
	return l
}
