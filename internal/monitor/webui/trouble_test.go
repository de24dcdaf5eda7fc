package webui

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// withEvents is a Source with an event log.
type withEvents struct {
	Source
	all []ft.Event
}

func (w withEvents) Events(_ context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		for i, e := range w.all {
			e.Seq, e.At = uint64(i+1), today.Add(time.Duration(i)*time.Hour)
			if f.Wants(e, today) && !yield(e, nil) {
				return
			}
		}
	}
}

func (d *testActions) logging(all ...ft.Event) *testActions {
	d.Source = withEvents{d.Source, all}
	d.site.source = d.Source
	return d
}

// fiveIncidents returns the losses of five hosts. The first one ran seven guests, of which wiki is the last.
func fiveIncidents() (all []ft.Event) {
	var affected []ft.AffectedGuest
	for _, name := range strings.Fields("git ldap mail shop vm-1 web wiki") {
		affected = append(affected, ft.AffectedGuest{Guest: name, Ran: true})
	}
	for n := 1; n <= 5; n++ {
		host := ft.HostID(fmt.Sprint("host-", n))
		lost := ft.Event{Kind: ft.EventPair, Host: host, Presence: ft.PresenceLost, Affected: affected, Text: string(host) + " is lost" + incident.DescribeAffected(affected)}
		all = append(all, lost, ft.Event{Kind: ft.EventPair, Host: host, Presence: ft.PresenceBack, Text: string(host) + " is online again"})
		affected = nil
	}
	return all
}

func TestEveryIncidentCanBeReachedAndFoundByEachOfItsGuests(t *testing.T) {
	d := newTestActions(t, wire.AccessViewer).logging(fiveIncidents()...)
	wantAll(t, d.view(""), `href="./?tab=events&amp;kind=incident"`)
	wantAll(t, d.view("?tab=events&kind=incident"), "loss of host-1", "loss of host-2", "loss of host-3", "loss of host-4", "loss of host-5", "1 to 5 of 5")
	wantAll(t, d.view("?tab=events&kind=incident&q=wiki"), "loss of host-1", "1 to 1 of 1")
	wantAll(t, d.view("?tab=events&kind=incident&q=nobody"), "No incident matches")
	wantAll(t, d.view("?tab=events&q=wiki"), "host-1 is lost", "1 to 1 of 1")
	wantAll(t, d.view("?guest=wiki"), "host-1 is lost")
}

// lackAVoter degrades two guests in the same way.
func lackAVoter(s *overview.Status) {
	for _, name := range []string{"web", "git"} {
		g := summary.Find(s, name)[0]
		g.Protection, g.Reason = overview.ProtectionLevelDegraded, "too few voters are left for "+name
		g.Detail, g.Help.Line = "replace the voter", "ftctl voters replace host-6"
	}
}

func TestTheOverviewShowsARemedyOnceForAllItsGuests(t *testing.T) {
	d := newTestActions(t, wire.AccessViewer)
	d.edit = lackAVoter
	page := d.view("")
	wantAll(t, page, "<b>warning</b> 2 guests are degraded", "too few voters are left for git", "replace the voter")
	if n := strings.Count(page, "ftctl voters replace host-6"); n != 1 {
		t.Errorf("the overview has the command %d times, want once", n)
	}
}

func TestAMoveSaysThatItSetsThePreferredHost(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].PreferredHost = "host-1" }
	wantAll(t, d.view("?guest=web"), "“Fail back” does not apply: already on the preferred host")
	wantAll(t, d.click("?guest=web", "Move", ""), "The destination becomes the guest&#39;s preferred host")
	d.click("?guest=web", "Set preferred host", "--prefer host-3")
	d.click("?guest=web", "Add replicas", "")
	d.wantRan("switch web --dry-run", "protect web --prefer host-3 --dry-run", "protect web --replicas 2 --dry-run")
}

// moveAllOff moves all guests and replicas from host-1 to host-2. web still prefers host-1.
func moveAllOff(s *overview.Status) {
	summary.Find(s, "web")[0].PreferredHost = "host-1"
	for i := range s.Guests {
		for _, host := range []*ft.HostID{&s.Guests[i].Host, &s.Guests[i].Replica} {
			if *host == "host-1" {
				*host = "host-2"
			}
		}
	}
}

func TestAHostShowsHowFarItsDrainHasGot(t *testing.T) {
	const view = "?host=host-1"
	drainHost := func(s *overview.Status) { s.HostsByName()["host-1"].Draining = true }
	d := newTestActions(t, wire.AccessOperator).logging(
		ft.Event{Kind: ft.EventOperator, Text: "drain rack=r1"},
		ft.Event{Kind: ft.EventFailover, Switch: true, Host: "host-2", Text: "web is switched from host-1 to host-2"},
		ft.Event{Kind: ft.EventOperator, Text: "drain host-10"},
	)
	d.edit = drainHost
	page := d.view(view)
	wantAll(t, page, "The drain is not complete, and nothing is being moved. Still on this host: 2 guests", "ftctl drain host-1 --primaries", "drain rack=r1", "web is switched")
	wantNone(t, page, "drain host-10")
	d.serving(wire.OperationStatus{ID: "t-1", Action: "drain", State: wire.OperationRunning})
	wantAll(t, d.view(view), "The drain is in progress")
	d.edit = func(s *overview.Status) { drainHost(s); moveAllOff(s) }
	page = d.view(view)
	wantAll(t, page, "The drain is complete, and the host is empty")
	wantNone(t, page, `data-key="Return guests"`)
	d.edit = moveAllOff
	wantAll(t, d.view(""), "(prefers host-1)")
	d.click(view, "Return guests", "")
	d.wantRan("failback host-1 --all --dry-run")
}

func TestRestorePointsAppearAtOnceAndOutlastTheProtection(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	points := []Point{{Archive: "far", Number: 1, Taken: today}}
	d.Points = func(_ context.Context, guest string) ([]Point, error) {
		if guest != "web" {
			return nil, nil
		}
		return append([]Point{}, points...), nil
	}
	refreshed := func(query string) string {
		d.view(query) // asks the archive in the background
		return d.view(query)
	}
	wantNone(t, refreshed("?guest=web"), "restore point 2")
	points = append(points, Point{Archive: "far", Number: 2, Taken: today})
	d.serving(wire.OperationStatus{ID: "t-1", Guest: "web", State: wire.OperationDone, Ended: today})
	wantAll(t, refreshed("?guest=web"), "restore point 2")
	d.edit = func(s *overview.Status) {
		for i := range s.Guests {
			s.Guests[i].Archived, s.Guests[i].NoPoints = nil, "it is not mirrored"
		}
	}
	wantAll(t, refreshed("?guest=web"), "restore point 1", "restore point 2")
	wantNone(t, refreshed("?guest=scratch"), "Restore points")
}
