package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"strings"
	"sync"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/phrase"
)

// Style is the style sheet of Section. It uses the colours that the web UI defines.
//
//go:embed report.css
var Style string

//go:embed report.html
var source string

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("report").Funcs(template.FuncMap{
		"rangeOf": Range, "caveat": Caveat, "percent": Percent, "length": unbrokenLength, "warnings": Warnings, "remark": Remark, "outages": Outages,
		"hasReplica": HasReplica, "share": Share, "check": Check, "time": Time, "zoned": zoned, "timeline": timeline, "count": phrase.Count,
		"downtime": Downtime, "missed": Missed, "longestGap": func(b published.BackupCount) string { return unbroken(LongestGap(b)) },
		"style": func() template.CSS { return template.CSS(Style) },
		"named": func(name string, c *published.ReportedCheck) namedCheck { return namedCheck{name, c} },
	}).Parse(source))
})

func unbrokenLength(seconds int64) string { return unbroken(Length(seconds)) }

func unbroken(words string) string { return strings.ReplaceAll(words, " ", "\u00a0") }

// namedCheck is the template data for a check, which may be nil.
type namedCheck struct {
	Name  string
	Check *published.ReportedCheck
}

// view is the data that the templates render.
type view struct {
	Report *published.Report
	Guests []published.ReportedGuest // Guests are those of the report that are listed.
	Ticks  []tick
	Grid   string // Grid is the SVG path with a line for each tick.
}

// Page returns the report as an HTML document that loads nothing else.
func Page(r *published.Report) ([]byte, error) {
	page, err := render("page", r, r.Guests)
	return []byte(page), err
}

// Section returns the report for the web UI, with the totals and the given guests. It needs Style.
func Section(r *published.Report, guests []published.ReportedGuest) (template.HTML, error) {
	section, err := render("section", r, guests)
	return template.HTML(section), err
}

func render(name string, r *published.Report, guests []published.ReportedGuest) (string, error) {
	v := view{Report: r, Guests: guests, Ticks: ticks(r)}
	for _, t := range v.Ticks {
		v.Grid += fmt.Sprintf("M%d 0v20", t.Position)
	}
	var b strings.Builder
	err := templates().ExecuteTemplate(&b, name, v)
	return text.Visible(b.String()), err
}
