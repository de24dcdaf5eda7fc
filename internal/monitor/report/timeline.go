package report

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/uptime"
)

const (
	// timelineWidth is the width of a timeline in the units of its SVG element.
	timelineWidth = 1000
	// markWidth is the least width of a period on a timeline, so that an outage of seconds is visible in a month.
	markWidth = 4
)

// layer is the SVG path that draws all periods of one state on a guest's timeline.
type layer struct {
	State uptime.State
	Path  string
}

// layerShapes lists the layers from back to front, so that nothing hides an outage. top and height are out of 20 units. The
// heights tell the states apart on a printer without colour.
var layerShapes = []struct {
	state       uptime.State
	top, height int
}{
	{uptime.Protected, 6, 8}, {uptime.Absent, 5, 10}, {uptime.Stopped, 6, 8}, {uptime.Unprotected, 4, 12}, {uptime.Unknown, 2, 16}, {uptime.Down, 0, 20},
}

// axisStart returns the time at the left end of the timelines, which omit the time before the record began.
func axisStart(r *published.Report) time.Time {
	if r.RecordedFrom.After(r.From) && r.RecordedFrom.Before(r.To) {
		return r.RecordedFrom
	}
	return r.From
}

// position returns the horizontal position of a time on the timelines of a report.
func position(r *published.Report, t time.Time) int {
	start := axisStart(r).Unix()
	return int(timelineWidth * (t.Unix() - start) / max(1, r.To.Unix()-start))
}

// timeline returns the layers of a guest's timeline. A summary of many periods is drawn at half of the height.
func timeline(r *published.Report, g *published.ReportedGuest) (layers []layer) {
	recorded := []published.ReportedPeriod{{State: string(uptime.Protected), From: g.From, To: r.To}}
	for _, shape := range layerShapes {
		periods := g.Periods
		if shape.state == uptime.Protected {
			periods = recorded
		}
		var path strings.Builder
		for _, p := range periods {
			if p.State != string(shape.state) || !p.From.Before(p.To) {
				continue
			}
			left := min(position(r, p.From), timelineWidth-markWidth)
			width := max(markWidth, position(r, p.To)-left)
			height := shape.height
			if p.Count > 0 {
				height /= 2
			}
			fmt.Fprintf(&path, "M%d %dh%dv%dh-%dz", left, shape.top, width, height, width)
		}
		if path.Len() > 0 {
			layers = append(layers, layer{shape.state, path.String()})
		}
	}
	return layers
}

// tick is a labelled time on the axis above the timelines.
type tick struct {
	Position int
	Label    string
}

// X returns the tick's position as a percentage of the axis.
func (t tick) X() string { return fmt.Sprintf("%.1f%%", 100*float64(t.Position)/timelineWidth) }

// ticksMax is the number of labels that fit above a timeline on a phone.
const ticksMax = 6

// ticks returns round times within a report, in the local time zone.
func ticks(r *published.Report) (all []tick) {
	from := axisStart(r).Local()
	each := r.To.Sub(from) / ticksMax
	year, month, date := from.Date()
	layout := "2 Jan"
	next := func(n int) time.Time { return time.Date(year, month, date+n*(int(each/day)+1), 0, 0, 0, 0, time.Local) }
	switch {
	case each > 20*day:
		layout = "Jan ’06"
		next = func(n int) time.Time {
			return time.Date(year, month+time.Month(n*(int(each/(31*day))+1)), 1, 0, 0, 0, 0, time.Local)
		}
	case each < 8*time.Hour:
		layout = "15:04"
		step := each.Truncate(time.Hour) + time.Hour
		if each < 30*time.Minute {
			step = each.Truncate(time.Minute) + time.Minute
		}
		next = func(n int) time.Time { return from.Truncate(step).Add(time.Duration(n) * step) }
	}
	for n := range ticksMax + 2 {
		// A label needs space to the right of its tick.
		if at := next(n); !at.Before(from) && position(r, at) < timelineWidth*9/10 {
			all = append(all, tick{position(r, at), at.Format(layout)})
		}
	}
	return all
}
