package webui

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// oneGuest is the template data for the view of a single guest.
type oneGuest struct {
	*overview.GuestStatus
	Details []summary.Detail
	Alarms  []ft.Alarm
	Problem *ft.Condition // Problem is the guest's most severe problem, or nil.
	// NoFailback is why a guest with a preferred host has no button to fail it back, or empty.
	NoFailback string
	Hardware   hardware
	Console    overview.Command // Console opens the guest's console. It is the zero value if the guest has no process.
	Timeline   *timeline        // Timeline is nil if there is nothing to list, or the web UI is read-only.
	// Exposure says how long the guest was not protected. It is nil if nothing is recorded.
	Exposure *ft.PairExposure
}

// showGuest fills in the view of the guest that the query names.
func (s *site) showGuest(ctx context.Context, v *view) {
	found := summary.Find(&v.S, v.Query.Guest)
	if len(found) == 0 {
		v.Missing = "guest “" + v.Query.Guest + "”"
		return
	}
	g := found[0]
	key := keyOf(g, v.sharedNames)
	v.One = &oneGuest{GuestStatus: g, Details: summary.Details(&v.S, g), Alarms: summary.AlarmsOf(&v.S, g), Problem: summary.WorstProblemOf(&v.S, g, time.Now())}
	v.Title = fmt.Sprintf("%s %s", g.Called(), summary.Verdict(g))
	s.showWork(ctx, v, g)
	if g.State == overview.ServiceRunning || g.State == overview.ServicePaused {
		v.One.Console = v.consoleCommand(key)
	}
	if v.Acts && g.PreferredHost != "" {
		v.One.NoFailback = whyNoFailback(&v.S, g)
	}
	if v.Acts {
		v.One.Timeline = v.timelineOf(g, key)
	}
	pair := g.Pair
	if h, err := s.source.History(ctx); err == nil {
		pair = h.PairOf(g)
		if x, recorded := h.Record.Of(g.Pair); recorded {
			v.One.Exposure = new(x.At(h.Now))
		}
	}
	v.Events = newest(s.readEvents(ctx, v), historyShown, func(e ft.Event) bool { return isAboutGuest(e, g, pair) })
	v.One.Hardware = s.hardware.of(ctx, s.source, &v.S, g) // This comes last, because a host that hangs uses up the time.
}

// consoleCommand returns the command that opens a guest's console. It reaches the cluster as ftctl web does.
func (v *view) consoleCommand(guest string) overview.Command {
	var flags strings.Builder
	if v.Acts {
		for _, flag := range v.actions.Flags {
			flags.WriteString(" " + text.Shell(flag))
		}
	}
	return overview.Command{Line: summary.Command("ftctl console", guest, flags.String())}
}

// Exposed returns three formatted durations, for which the guest had no replica, shared a fault domain with its replica, and
// was in an unknown state.
func (g *oneGuest) Exposed() [3]string {
	x := g.Exposure
	return [3]string{summary.Seconds(float64(x.UnprotectedS)), summary.Seconds(float64(x.NonCompliantS)), summary.Seconds(float64(x.UnknownS))}
}
