package webui

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// drain is the template data for the progress of a host's drain.
type drain struct {
	Left     string           // Left counts the guests and replicas that are still on the host. It is empty if there are none.
	IsMoving bool             // IsMoving is true while the cluster is at work that may empty the host.
	Help     overview.Command // Help continues a drain that has stopped, or says why it cannot.
}

// drainOf returns the progress of a host's drain, or nil if the host is not drained or its guests are unknown.
func (v *view) drainOf(h *overview.HostStatus) *drain {
	if !h.Draining || h.State != ft.StateAlive {
		return nil
	}
	var running, stopped, replicas, runningProtected int
	var unprotected []*overview.GuestStatus
	for i := range v.S.Guests {
		g := &v.S.Guests[i]
		if g.Host == h.Name && g.Pair == "" {
			unprotected = append(unprotected, g)
		}
		switch {
		case g.Host == h.Name && g.State == overview.ServiceOff:
			stopped++
		case g.Host == h.Name:
			running++
			if g.Pair != "" {
				runningProtected++
			}
		case summary.SetOfGuest(g).On(h.Name):
			replicas++
		}
	}
	var counts []string
	list := func(n int, noun string) {
		if n > 0 {
			counts = append(counts, phrase.Count(n, noun))
		}
	}
	list(running, "guest")
	list(stopped, "stopped guest")
	list(replicas, "replica")
	isDraining := func(o operation) bool { return o.Action == "drain" }
	d := &drain{Left: strings.Join(counts, ", "), IsMoving: planRuns(&v.S) || slices.ContainsFunc(v.Running, isDraining)}
	switch {
	case d.Left == "" || d.IsMoving:
	case replicas+runningProtected == 0 && len(unprotected) > 0: // Another drain would leave them there too.
		d.Help.Line = summary.Command("ftctl protect", unprotected[0].Name, summary.MirrorFlag(&v.S))
	default:
		d.Help.Line = summary.Command("ftctl drain", string(h.Name), " --primaries")
	}
	return d
}

// hostState is the template data for the words that follow a host's name.
type hostState struct {
	*overview.HostStatus
	IsEmpty bool // IsEmpty is true if the host's drain is complete.
}

// StateOf returns the state of a host.
func (v *view) StateOf(h *overview.HostStatus) hostState {
	d := v.drainOf(h)
	return hostState{HostStatus: h, IsEmpty: d != nil && d.Left == ""}
}

// returnOffers returns the action that brings back the guests that prefer a host, if there are any and the host accepts them.
func returnOffers(s *overview.Status, h *overview.HostStatus) []offer {
	isAway := func(g *overview.GuestStatus) bool {
		return g.PreferredHost == h.Name && g.Host != h.Name && !g.Failback.Open()
	}
	if !h.Open() || len(summary.Where(s, isAway)) == 0 {
		return nil
	}
	return []offer{{
		Label: "Return guests", Title: "Return guests to " + string(h.Name), About: "The guests that prefer this host move back to it, without stopping.",
		role: wire.AccessOperator, host: h.Name, command: "failback", operand: string(h.Name), flags: []string{"--all"},
	}}
}
