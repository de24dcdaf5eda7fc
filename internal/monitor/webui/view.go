package webui

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"net/url"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// view is the data that the templates render. Only the fields of the selected view are filled in.
type view struct {
	Host        ft.HostID
	Query       query
	Error       string
	Last        *lastState // Last is set if no leader answers.
	Forbidden   *ft.Fault  // Forbidden is set if the agent refuses the user.
	Title       string
	S           overview.Status
	Leader      ft.HostID
	sharedNames map[string]bool // sharedNames is true for each name that several guests have.

	actions *actions // actions is nil if the web UI is read-only.
	// Acts is true if the web UI has buttons.
	Acts  bool
	Role  wire.Access
	Job   *job // Job is the job whose dialog is open, or nil.
	Pause *ft.Pause
	work  []task

	// Missing names the guest or host that the query selects, if it does not exist.
	Missing string
	One     *oneGuest // One is set in the view of a guest.
	OneHost *oneHost  // OneHost is set in the view of a host.

	Conditions []ft.Condition // Conditions are the problems of the host that is shown.
	Guests     guestTable
	Domains    []domain
	Loss       *loss

	Running, Ended []operation // Both have the newest first.
	MoreEnded      int
	NoOperations   string // NoOperations is the reason why the operations could not be read.
	Work           []task // Work has the tasks that no running operation accounts for.
	MoreWork       int

	Failures []failure  // Failures are the latest incidents in the event log, which may have ended.
	Events   []ft.Event // the newest first
	Log      *eventTable
	NoEvents string // NoEvents is the reason why the events could not be read.

	Matrix *matrix
	Month  *chart
	Plan   *plan
	Report *reportView
}

// functions are the functions that the templates can call.
var functions = template.FuncMap{
	"headroom": summary.Headroom,
	"hostURL":  hostURL, "eventKind": eventKind, "memoryBar": memoryBar, "diskBar": diskBar,
	"displayState": summary.DisplayStateOf, "why": summary.Why, "replicas": summary.SetOfGuest, "protection": summary.Protection, "verified": summary.VerifiedOn,
	"verdict": summary.Verdict, "incomplete": summary.Incomplete, "count": phrase.Count, "countOf": phrase.CountOf, "clock": clock, "zone": zone,
	"prose": text.Unchained, "line": text.Line, "pausedBy": phrase.PausedBy, "contains": strings.Contains,
	"staleByHost": summary.StaleByHost, "rebuilding": phrase.Rebuilding, "operationDetail": summary.OperationDetail,
	"failoversWait":  func(s overview.Status) string { return summary.FailoversWait(&s) },
	"unlessPromoted": func() string { return summary.UnlessPromoted },
	"command":        func(line string) overview.Command { return overview.Command{Line: line} },
}

func clock(t time.Time) string { return t.Local().Format("2 Jan 15:04:05 MST") }

// zone names the time zone in which the server formats times, which need not be that of the browser.
func zone() string { return time.Now().Format("MST (-07:00)") }

// buildView collects the data for the view that a query selects. If no leader responds, the view contains only the error, the
// last known state and the open dialog.
func (s *site) buildView(ctx context.Context, q query) *view {
	v := &view{Host: s.host, Query: q, Title: "ftagent: no leader", actions: s.actions}
	if s.actions != nil {
		v.Acts = true
		v.Role = s.actions.Role
		v.Job = s.actions.jobs.find(q.Job)
	}
	var err error
	if v.S, err = s.source.Status(ctx); err != nil {
		s.showError(ctx, v, err)
		return v
	}
	v.Leader = *cmp.Or(v.S.Leader, new(ft.HostID))
	v.Title = title(v.S.GuestCount)
	v.sharedNames = sharedNames(&v.S)
	v.Pause = pauseOf(&v.S)
	v.work = v.findWork()
	switch q.View() {
	case "guest":
		s.showGuest(ctx, v)
	case "host":
		s.showWork(ctx, v, nil)
		v.showHost(s.readEvents(ctx, v))
	case "hosts":
		v.Domains = domains(&v.S, "")
	case "events":
		v.Log = newEventTable(s.readEvents(ctx, v), q, time.Now())
	case "report":
		v.Report = newReportView(ctx, s.source, q)
	case "placement":
		v.showPlacement(ctx, s.source)
	default:
		v.showOverview()
		s.showWork(ctx, v, nil)
		v.Failures, v.Events = recentHistory(s.readEvents(ctx, v))
	}
	return v
}

// readEvents returns the event log, oldest first. If it cannot be read, the view gets the reason.
func (s *site) readEvents(ctx context.Context, v *view) []ft.Event {
	all, err := s.events.read(ctx, s.source)
	if err != nil {
		v.NoEvents = err.Error()
	}
	return all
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
	v.Guests = newGuestTable(s.Guests, s.GuestCount, v.Query)
	v.Domains = domains(s, v.Query.Lose)
	v.Loss = lossOf(s, v.Domains)
}

// title returns the HTML title. It states the most important figure, which stays visible when the browser tab is in the
// background.
func title(n *overview.GuestCount) string {
	if n.Down > 0 {
		return fmt.Sprintf("%d down - ftagent", n.Down)
	}
	return fmt.Sprintf("%d of %s protected - ftagent", n.Protected, phrase.Count(n.Guests-n.Paused-n.Off, "guest"))
}

// link is the name of a guest, with the URL of its view.
type link struct {
	Name, To     string
	Key          string // Key is the guest's unambiguous name.
	DisplayState summary.DisplayState
}

// Link returns the link to a guest's view. The link remains valid when the guest moves to another host.
func (v *view) Link(g *overview.GuestStatus) link {
	key := keyOf(g, v.sharedNames)
	return link{Name: g.Called(), To: "./?guest=" + url.QueryEscape(key), Key: key, DisplayState: summary.DisplayStateOf(g)}
}

// sharedNames returns a map that is true for each name that several guests have.
func sharedNames(s *overview.Status) map[string]bool {
	shared := map[string]bool{}
	for i := range s.Guests {
		_, seen := shared[s.Guests[i].Name]
		shared[s.Guests[i].Name] = seen
	}
	return shared
}

// keyOf returns an unambiguous name of a guest, for use in URLs and commands. shared is the result of sharedNames.
func keyOf(g *overview.GuestStatus, shared map[string]bool) string {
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
func (v *view) Links(all []*overview.GuestStatus, limit int) (l links) {
	for _, g := range all[:min(len(all), limit)] {
		l.Shown = append(l.Shown, v.Link(g))
	}
	l.More = len(all) - len(l.Shown)
	return l
}
