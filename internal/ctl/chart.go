package ctl

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
)

// The chart of compliance. A column is a span of time, and its height is the lowest share of compliant pairs in it, so
// that short violations are visible.
const (
	chartColumns = 60
	chartRows    = 4
)

var eighths = []rune(" ▁▂▃▄▅▆▇█")

// chart draws samples from the first to now.
func (p *page) chart(all []ft.Sample, now time.Time) {
	start := all[0].At
	span := max(now.Sub(start), time.Second)
	share := make([]float64, chartColumns)
	for i := range share {
		from := start.Add(span * time.Duration(i) / chartColumns)
		to := start.Add(span * time.Duration(i+1) / chartColumns)
		share[i] = leastShare(all, from, to)
	}
	for row := chartRows; row > 0; row-- {
		label := ""
		switch row {
		case chartRows:
			label = "100 %"
		case 1:
			label = "0 %"
		}
		var line strings.Builder
		for _, s := range share {
			line.WriteRune(eighth(s*chartRows - float64(row-1)))
		}
		p.linef("%5s ┤%s", label, p.paint(styleGood, strings.TrimRight(line.String(), " ")))
	}
	left, right := phrase.Clock(start), "now"
	p.linef("      └%s", strings.Repeat("─", chartColumns))
	p.linef("       %s%s%s", left, strings.Repeat(" ", max(1, chartColumns-len(left)-len(right))), right)
	last := all[len(all)-1].Compliance
	p.linef("       compliant pairs, the least of each %s; now %s", long(max(1, int64(span/time.Second)/chartColumns)), fmt.Sprintf("%d of %d", last.Compliant, last.Pairs))
}

// eighth returns the character for the filled part of one cell, 0 to 1.
func eighth(part float64) rune {
	return eighths[int(max(0, min(1, part))*8+0.5)]
}

// leastShare returns the lowest share of compliant pairs at any moment of a span, including the value when it begins.
// Without pairs the share is 1.
func leastShare(all []ft.Sample, from, to time.Time) float64 {
	least := 1.0
	for i, s := range all {
		ended := i+1 < len(all) && !all[i+1].At.After(from)
		if ended || !s.At.Before(to) || s.Compliance.Pairs == 0 {
			continue
		}
		least = min(least, float64(s.Compliance.Compliant)/float64(s.Compliance.Pairs))
	}
	return least
}
