package webui

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft/wire"
)

// chart is the template data for a graph of the share of compliant pairs over the last month. A pair is compliant if the guest
// and its replica are in different fault domains.
type chart struct {
	// Points are the coordinates of an SVG polyline, in a box of chartWidth by chartHeight.
	Points string
	// Since is the first day of the graph.
	Since string
	Now   int64 // Now is the current share in percent.
	Low   int64 // Low is the lowest share in percent.
	// LowOn is the day of the lowest share. It is empty if the share was always 100 %.
	LowOn string
	Times []timeTick // Times label the horizontal axis, from left to right.
}

// timeTick is a label on the time axis. X is its position as a percentage.
type timeTick struct{ X, Label string }

// timeTicks returns labels for the start, the end and two points in between of a period.
func timeTicks(from time.Time, span time.Duration) (all []timeTick) {
	const steps = 3
	layout := "2 Jan"
	if span < steps*time.Minute {
		layout = "15:04:05"
	} else if span < 24*time.Hour {
		layout = "15:04"
	} else if span < steps*24*time.Hour {
		layout = "Mon 15:04"
	}
	for i := range steps + 1 {
		at := from.Add(span / steps * time.Duration(i)).Round(time.Second)
		all = append(all, timeTick{X: fmt.Sprintf("%.1f%%", 100*float64(i)/steps), Label: at.Local().Format(layout)})
	}
	return all
}

const (
	chartWidth, chartHeight = 600, 80
	month                   = 30 * 24 * time.Hour
)

// newChart draws the history as a step graph. It returns nil if there are no samples.
func newChart(h wire.History) *chart {
	samples := h.Record.Samples
	from := h.Now.Add(-month)
	for len(samples) > 1 && samples[1].At.Before(from) {
		samples = samples[1:]
	}
	if len(samples) == 0 {
		return nil
	}
	if samples[0].At.After(from) {
		from = samples[0].At
	}
	out := &chart{Since: day(from), Low: 100}
	span := max(h.Now.Sub(from), time.Minute)
	out.Times = timeTicks(from, span)
	var b strings.Builder
	x, y := 0.0, 0.0
	for i, s := range samples {
		// The line must never go backwards, although a leader with a wrong clock may have recorded a later time than its
		// successor.
		x = max(x, float64(chartWidth)*float64(min(s.At.Sub(from), span))/float64(span))
		if i > 0 {
			fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
		}
		share := 1.0
		if s.Compliance.Pairs > 0 {
			share = float64(s.Compliance.Compliant) / float64(s.Compliance.Pairs)
		}
		y = chartHeight * (1 - share)
		fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
		out.Now = int64(100 * share)
		if out.Now < out.Low {
			out.Low = out.Now
			out.LowOn = day(s.At)
		}
	}
	fmt.Fprintf(&b, "%d,%.1f", chartWidth, y)
	out.Points = b.String()
	return out
}

func day(t time.Time) string { return t.Local().Format("2 January") }
