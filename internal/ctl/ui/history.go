package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/ft/wire"
)

// HistoryAnswer is the output of `ftctl history -o json`. The times without protection are counted up to Now, and sorted with
// the longest first.
type HistoryAnswer struct {
	Version int `json:"version"`
	// The end of the period that the pairs' times cover, by the leader's clock.
	Now time.Time `json:"now"`
	// The compliance after each change, oldest first; empty if a pair is named.
	Samples []ft.Sample       `json:"samples"`
	Groups  []ft.PairExposure `json:"groups,omitempty"` // how long each group was not protected, worst first; omitted if a pair is named
	Pairs   []ft.PairExposure `json:"pairs"`            // how long each pair was not protected, worst first
	// How many guests were not protected over time. Omitted if a pair is named, or if nothing is recorded.
	Trend *uptime.Trend `json:"trend,omitempty"`
	// The plans that were executed, oldest first; empty if a pair is named.
	Runs   []ft.RunSummary `json:"runs"`
	Events []ft.Event      `json:"events,omitempty"` // the events of the named pair
	// Why no changes are being recorded at present, such as a live host that does not report; omitted while changes are
	// recorded.
	Unsettled string `json:"unsettled,omitempty"`
}

// HistoryOf converts the leader's history into the output of ftctl history. Periods that are still open are counted up to the
// leader's current time.
func HistoryOf(h wire.History) HistoryAnswer {
	v := HistoryAnswer{Version: 1, Now: h.Now, Samples: append([]ft.Sample{}, h.Record.Samples...), Pairs: []ft.PairExposure{}, Runs: h.Runs, Trend: h.Trend}
	for _, x := range h.Record.Pairs {
		v.Pairs = append(v.Pairs, x.At(h.Now))
	}
	slices.SortStableFunc(v.Pairs, worstFirst)
	for _, x := range h.Record.Groups {
		v.Groups = append(v.Groups, x.At(h.Now))
	}
	slices.SortStableFunc(v.Groups, worstFirst)
	return v
}

// worstFirst orders pairs by how long they were down, then unprotected, then non-compliant, then unknown, with the longest time first.
func worstFirst(a, b ft.PairExposure) int {
	return cmp.Or(cmp.Compare(b.DownS, a.DownS), cmp.Compare(b.UnprotectedS, a.UnprotectedS), cmp.Compare(b.NonCompliantS, a.NonCompliantS), cmp.Compare(b.UnknownS, a.UnknownS))
}

const (
	historyPairsMax = 20
	historyRunsMax  = 10
)

// notRecorded warns that the leader is not recording changes, with the reason. It prints nothing if the reason is empty.
func (p *Page) notRecorded(why string) {
	if why != "" {
		p.Parf(4, "%s: %s. No changes are recorded until this is resolved", p.paint(styleWarn, "NOT RECORDING"), why)
	}
}

// History prints the history of the cluster.
func (p *Page) History(v HistoryAnswer) {
	p.notRecorded(v.Unsettled)
	if len(v.Samples)+len(v.Pairs) == 0 {
		p.Linef("nothing has been recorded yet: the leader records each status change of a protected guest")
		return
	}
	if v.Trend != nil {
		p.chart(v.Trend, v.Now)
		p.Linef("")
	}
	p.exposures("GUEST", v.Pairs)
	if len(v.Groups) > 0 {
		p.Linef("")
		p.exposures("GROUP", v.Groups)
	}
	if len(v.Runs) == 0 {
		return
	}
	p.Linef("\n%s", p.paint(styleHead, "PLANS"))
	runs := v.Runs
	if n := len(runs) - historyRunsMax; n > 0 && !p.wide {
		p.Linef("%d earlier not shown; run ftctl plan list to see all plans", n)
		runs = runs[n:]
	}
	for _, r := range runs {
		p.Parf(4, "%s", p.RunSummaryLine(r))
	}
}

// exposures lists how long pairs or groups were not protected. heading is the title of the first column.
func (p *Page) exposures(heading string, all []ft.PairExposure) {
	noun := strings.ToLower(heading)
	shown := phrase.ByName(all, func(x *ft.PairExposure) string { return x.Pair })
	shown = slices.DeleteFunc(shown, func(x ft.PairExposure) bool { return x.DownS+x.UnprotectedS+x.NonCompliantS+x.UnknownS+x.StoppedS == 0 })
	slices.SortStableFunc(shown, worstFirst)
	good := len(all) - len(shown)
	shown, rest := firstRows(p, shown, historyPairsMax)
	if len(shown) == 0 {
		p.Linef("every %s was always compliant", noun)
		return
	}
	times := []string{"DOWN", "UNPROTECTED", "NON-COMPLIANT", "UNKNOWN", "STOPPED"}
	g := p.grid(append([]string{heading, "NOW"}, times...)...)
	g.alignRight(times...)
	for _, x := range shown {
		g.row(p.displayName(x.Pair), p.currentState(x), longDuration(x.DownS), longDuration(x.UnprotectedS), longDuration(x.NonCompliantS), longDuration(x.UnknownS), longDuration(x.StoppedS))
	}
	g.print()
	p.omittedRows(rest, "")
	if good > 0 {
		p.Linef("%s: always compliant", phrase.Count(good, "other "+noun))
	}
}

// currentState returns the state of a guest in the record, or the status of its placement if that says more.
func (p *Page) currentState(x ft.PairExposure) string {
	switch state := uptime.State(x.State); {
	case state == "", state.Runs() && x.Status == ft.PairNonCompliant:
		return p.paint(statusStyle(x.Status), x.Status.String())
	case state == uptime.Protected:
		return p.paint(styleGood, x.State)
	case state == uptime.Stopped:
		return x.State
	}
	return p.paint(styleWarn, x.State)
}

// PairHistory prints the history of one pair.
func (p *Page) PairHistory(v HistoryAnswer) {
	p.notRecorded(v.Unsettled)
	if len(v.Pairs) == 0 {
		p.Linef("the guest is no longer protected; ftctl report shows how available it was")
	} else {
		p.exposures("GUEST", v.Pairs)
	}
	if len(v.Events) == 0 {
		return
	}
	p.Linef("")
	for _, e := range v.Events {
		p.Event(e)
	}
}

// longDuration formats a number of seconds with at most two units, such as "3d 4h", "2h 5m" or "40s". It returns "-" for zero.
func longDuration(seconds int64) string {
	d := seconds / 86400
	h := seconds / 3600 % 24
	m := seconds / 60 % 60
	switch {
	case seconds <= 0:
		return "-"
	case d > 0:
		return fmt.Sprintf("%dd %dh", d, h)
	case h > 0:
		return fmt.Sprintf("%dh %dm", h, m)
	case m > 0:
		return fmt.Sprintf("%dm %ds", m, seconds%60)
	}
	return fmt.Sprintf("%ds", seconds)
}

// chartRows is the height of the chart.
const chartRows = 4

var eighths = []rune(" ▁▂▃▄▅▆▇█")

// chart draws the share of guests that were protected throughout each span of time, so that short outages remain visible.
func (p *Page) chart(t *uptime.Trend, now time.Time) {
	columns := max(1, len(t.Exposed))
	for row := chartRows; row > 0; row-- {
		label := ""
		switch row {
		case chartRows:
			label = "100 %"
		case 1:
			label = "0 %"
		}
		var line strings.Builder
		for _, exposed := range t.Exposed {
			share := 1 - float64(exposed)/float64(max(1, t.Guests))
			line.WriteRune(blockFor(share*chartRows - float64(row-1)))
		}
		p.Linef("%5s ┤%s", label, p.paint(styleGood, strings.TrimRight(line.String(), " ")))
	}
	left, right := phrase.Clock(t.From), "now"
	p.Linef("      └%s", strings.Repeat("─", columns))
	p.Linef("       %s%s%s", left, strings.Repeat(" ", max(1, columns-len(left)-len(right))), right)
	span := longDuration(max(1, int64(now.Sub(t.From)/time.Second)/int64(columns)))
	p.Linef("       guests protected or stopped throughout each %s; now %d of %d", span, t.Guests-t.ExposedNow, t.Guests)
}

// blockFor returns the block character for a cell that is filled to the given fraction, from 0 to 1.
func blockFor(part float64) rune {
	return eighths[int(max(0, min(1, part))*8+0.5)]
}
