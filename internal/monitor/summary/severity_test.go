package summary_test

import (
	"context"
	"errors"
	"html"
	"iter"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/monitor/webui"
)

// fixedCluster is a cluster that has only a status.
type fixedCluster struct {
	ctl.Cluster
	status overview.Status
}

var errOnlyStatus = errors.New("this cluster has only a status")

func (c fixedCluster) Status(context.Context) (overview.Status, error) { return c.status, nil }
func (c fixedCluster) History(context.Context) (wire.History, error) {
	return wire.History{}, errOnlyStatus
}
func (c fixedCluster) Close() {}

func (c fixedCluster) Events(context.Context, wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(func(ft.Event, error) bool) {}
}

func (c fixedCluster) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{}, nil
}

func (c fixedCluster) GuestHardware(context.Context, ft.HostID, string) (wire.GuestHardware, error) {
	return wire.GuestHardware{}, errOnlyStatus
}

func (c fixedCluster) ftctl(t *testing.T, args ...string) string {
	var out strings.Builder
	ctl.Run(t.Context(), ctl.Options{
		Args: args, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, ConfigFile: "/nonexistent",
		Connect: func(ctl.Target) (ctl.Cluster, error) { return c, nil },
	})
	return out.String()
}

func (c fixedCluster) page(t *testing.T, query string) string {
	answer := httptest.NewRecorder()
	webui.New(webui.Options{Source: c}).ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/"+query, nil))
	return html.UnescapeString(answer.Body.String())
}

var severityLabel = regexp.MustCompile(`WARNING|CRITICAL|<b>(warning|critical)</b>`)

// worstIn returns the highest severity that an output names, or "ok".
func worstIn(output string) string {
	labels := strings.ToLower(strings.Join(severityLabel.FindAllString(output, -1), " "))
	switch {
	case strings.Contains(labels, "critical"):
		return "critical"
	case labels != "", strings.Contains(output, "ALARM"):
		return "warning"
	}
	return "ok"
}

// notified returns the conditions that a receiver of notifications gets, as a message would name them.
func notified(s *overview.Status) (text string) {
	for _, c := range summary.Conditions(s, now) {
		text += strings.ToUpper(c.Severity.String()) + " " + c.Text + "\n"
	}
	return text
}

func TestAProblemHasOneSeverityAndOneRemedy(t *testing.T) {
	for _, tt := range situations() {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld()
			own, replica := w.mirror("web", "b", "d")
			tt.change(w, own, replica)
			c := fixedCluster{status: *w.status()}
			want, remedy := "ok", c.status.Guests[0].Help.Line
			if strings.Contains(tt.keys, "!") {
				want = "critical"
			} else if tt.keys != "" {
				want = "warning"
			}
			for reader, output := range map[string]string{
				"notifications": notified(&c.status), "status": c.ftctl(t, "status"), "guests": c.ftctl(t, "guests"), "check": c.ftctl(t, "check"),
				"status web": c.ftctl(t, "status", "web"), "overview": c.page(t, ""), "view of web": c.page(t, "?guest=web"),
			} {
				if got := worstIn(output); got != want || !strings.Contains(strings.Join(strings.Fields(output), " "), remedy) {
					t.Errorf("%s: got %s, want %s with the remedy %q:\n%s", reader, got, want, remedy, output)
				}
			}
		})
	}
}

func TestProblemsOfOtherGuestsAndOfTheClusterHaveOneSeverity(t *testing.T) {
	rebooting := func(host ft.HostID) func(*overview.Status) {
		return func(s *overview.Status) {
			s.Controls = &ft.Controls{Maintenance: &ft.Maintenance{Phase: ft.MaintenanceReturning, Batches: [][]ft.HostID{{host}}}}
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*world, *ft.Guest)
		edit   func(*overview.Status)
		views  []string
		want   string
	}{
		{name: "an unprotected guest runs", views: []string{"?guest=scratch"}, want: "ok"},
		{name: "its host is dead", change: func(w *world, _ *ft.Guest) { w.kill("f") }, views: []string{"?guest=scratch", "?host=f"}, want: "warning"},
		{name: "it has crashed", change: func(_ *world, g *ft.Guest) { stopped(g, ft.StopCrashed) }, views: []string{"?guest=scratch", "?host=f"}, want: "warning"},
		{name: "an empty host reboots in its maintenance", change: func(w *world, _ *ft.Guest) { w.kill("b") }, edit: rebooting("b"), views: []string{"?host=b"}, want: "ok"},
		{name: "such a host still had a guest", change: func(w *world, _ *ft.Guest) { w.kill("f") }, edit: rebooting("f"), want: "warning"},
		{name: "a maintenance has stopped", want: "critical", edit: func(s *overview.Status) {
			s.Controls = &ft.Controls{Maintenance: &ft.Maintenance{Phase: ft.MaintenanceStopped, Detail: "its program has failed", Batches: [][]ft.HostID{{"a"}}}}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld()
			scratch := w.plain("scratch", "f")
			if tt.change != nil {
				tt.change(w, scratch)
			}
			c := fixedCluster{status: *w.status()}
			if tt.edit != nil {
				tt.edit(&c.status)
			}
			outputs := []string{notified(&c.status), c.ftctl(t, "status"), c.ftctl(t, "check")}
			for _, view := range slices.Concat(tt.views, []string{""}) {
				outputs = append(outputs, c.page(t, view))
			}
			for _, output := range outputs {
				if got := worstIn(output); got != tt.want {
					t.Errorf("got %s, want %s:\n%s", got, tt.want, output)
				}
			}
		})
	}
}
