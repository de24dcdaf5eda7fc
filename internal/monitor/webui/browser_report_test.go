//go:build lab

package webui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/monitor/report"
	"ftagent/test/pagetest"
)

func (c *changing) GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error) {
	return c.Load().GetReport(ctx, r)
}

func TestBrowserReportView(t *testing.T) {
	nasty := cluster(6, 3, 8)
	nasty.say = hostile
	browser := pagetest.NewBrowser(t)
	for name, source := range map[string]made{"report": cluster(6, 3, 8), "hostile-report": nasty} {
		s := httptest.NewServer(New(Options{Host: "host-2", Source: source}))
		defer s.Close()
		pagetest.Examine(pagetest.Tab(browser, t, s.URL+"/?tab=report"), t, name)
	}
}

// This is the output of ftctl report -o html, on the screen and on paper.
func TestBrowserReportFile(t *testing.T) {
	browser := pagetest.NewBrowser(t)
	for guests, sheetsMax := range map[int]int{8: 1, 200: 25} {
		r, err := cluster(6, 3, guests).GetReport(t.Context(), published.ReportRequest{})
		if err != nil {
			t.Fatal(err)
		}
		file, err := report.Page(&r)
		if err != nil {
			t.Fatal(err)
		}
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/" {
				t.Errorf("the report loads %s", r.URL)
			}
			w.Write(file)
		}))
		defer s.Close()
		name := fmt.Sprintf("report-file-%d", guests)
		tab := pagetest.Tab(browser, t, s.URL)
		if sheets := pagetest.Print(tab, t, name); sheets < 1 || sheets > sheetsMax {
			t.Errorf("%d guests take %d sheets, want at most %d", guests, sheets, sheetsMax)
		}
		pagetest.Eval[any](tab, t, "var timer, asked = 0") // Examine expects the variables of page.js.
		pagetest.Examine(tab, t, name)
	}
}
