package ui

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// Protectable lists the guests that have no secondary. It first shows those that can be protected, with their planned hosts,
// and then those that cannot, with the reason.
func (p *Page) Protectable(all []wire.Protectable) {
	count := map[wire.Eligibility]int{}
	var running []wire.Protectable
	var off []string
	for _, g := range phrase.ByName(all, func(g *wire.Protectable) string { return g.Guest }) {
		count[g.State]++
		switch g.State {
		case wire.EligibilityOff:
			off = append(off, g.Guest)
			continue
		case wire.Eligible, wire.Ineligible, wire.EligibilityProtected, wire.EligibilityFailed, wire.EligibilitySkipped:
		}
		running = append(running, g)
	}
	if len(running) == 0 {
		p.Linef("nothing to do: every running guest is protected")
		p.notRunning(off)
		return
	}
	parts := []string{fmt.Sprintf("TO PROTECT %d", count[wire.Eligible])}
	if count[wire.Ineligible] > 0 {
		parts = append(parts, p.paint(styleBad, fmt.Sprintf("CANNOT BE %d", count[wire.Ineligible])))
	}
	p.items(parts)
	p.plannedReplicas(slices.DeleteFunc(slices.Clone(running), func(g wire.Protectable) bool { return g.State == wire.Ineligible }))
	p.ineligible(slices.DeleteFunc(running, func(g wire.Protectable) bool { return g.State != wire.Ineligible }))
	p.notRunning(off)
}

// plannedReplicas lists guests with the hosts that are planned for their secondaries.
func (p *Page) plannedReplicas(all []wire.Protectable) {
	if len(all) == 0 {
		return
	}
	p.Linef("")
	g := p.grid("GUEST", "RUNS ON", "KIND", "REPLICA ON", "MEMORY", "DISK")
	g.alignRight("MEMORY", "DISK")
	all, more := firstRows(p, all, pairsMax)
	for _, x := range all {
		disk := "-" // The disk is shared, or the guest has none.
		if x.DiskGiB > 0 {
			disk = fmt.Sprintf("%d GiB", x.DiskGiB)
		}
		to := "-" // The guest already has a replica, and only the number of replicas changes.
		if x.To != "" {
			to = hostIn(x.To, x.ToDomain)
		}
		g.row(x.Guest, hostIn(x.Host, x.Domain), x.Kind.String(), to, ft.MiB(x.MemoryMiB).String(), disk)
	}
	g.print()
	p.omittedRows(more, "guest")
}

// ineligible lists the guests that cannot have a secondary, grouped by reason.
func (p *Page) ineligible(all []wire.Protectable) {
	if len(all) == 0 {
		return
	}
	p.Linef("\n%s", p.paint(styleWarn, fmt.Sprintf("CANNOT BE PROTECTED: %s", phrase.Count(len(all), "guest"))))
	name := func(g *wire.Protectable) string { return fmt.Sprintf("%s on %s", g.Guest, g.Host) }
	causes := byCause(all, name, func(g *wire.Protectable) string {
		if p.wide {
			return name(g)
		}
		return cmp.Or(g.Common, g.Why)
	})
	causes, more := firstRows(p, causes, causesMax)
	for _, c := range causes {
		why := c.first.Why
		switch { // The rest of the reason has the figures of only the first guest.
		case len(c.names) == 1:
		case c.first.Own != "":
			why = fmt.Sprintf("%s; for %s, %s", c.first.Common, c.first.Guest, c.first.Own)
		default:
			why = cmp.Or(c.first.Common, why)
		}
		p.Parf(4, "%s: %s", p.paint(styleHead, phrase.SomeOf(c.names)), why)
		if c.first.Remedy != "" {
			p.Parf(8, "    remedy: %s", c.first.Remedy)
		}
	}
	p.omittedRows(more, "reason")
	colo := slices.ContainsFunc(all, func(g wire.Protectable) bool { return g.Kind.Has(ft.LockStep) && !g.Paired })
	if colo {
		p.Parf(4, "a COLO secondary needs twice the guest's memory, and has more requirements than a mirrored guest: try --kind mirror")
	}
}

func (p *Page) notRunning(names []string) {
	if len(names) > 0 {
		p.Parf(4, "\nskipped, because they are not running: %s", phrase.SomeOf(names))
	}
}

// WouldProtect prints the dry run of protecting one guest. placed holds the guest with the planned host for its secondary. It
// is empty if the leader has not reported that host.
func (p *Page) WouldProtect(r wire.ProtectRequest, response wire.Protecting, placed []wire.Protectable, replicas int) {
	if response.Restart {
		p.Linef("%s on %s would be shut down and started: %s", r.Guest, response.Host, response.Why)
	} else {
		p.Linef("%s on %s can be protected as it is", r.Guest, response.Host)
	}
	switch {
	case r.To != "":
		p.Parf(4, "its %s would be placed on %s, if that host has enough capacity", phrase.Secondary(response.Kind), r.To)
	// The leader has not reported a planned host.
	case len(placed) != 1:
	case placed[0].To != "":
		p.Parf(4, "its %s would be placed on %s", phrase.Secondary(response.Kind), hostIn(placed[0].To, placed[0].ToDomain))
	default:
		p.Parf(4, "but no host can take its %s: %s", phrase.Secondary(response.Kind), placed[0].Why)
	}
	if replicas > 1 {
		p.Parf(4, "it would then get %s, if there is enough capacity", phrase.Count(replicas-1, "more replica"))
	}
	p.plannedImages(response.Images)
}

// WouldPlace prints the dry run of a change that gives a guest new replicas, followed by the images that they would have.
func (p *Page) WouldPlace(images []ft.ReplicaImage, format string, args ...any) {
	p.Linef(format, args...)
	p.plannedImages(images)
}

// EndDryRun prints the estimate of a dry run, which may be empty, and the notice that nothing was changed.
func (p *Page) EndDryRun(estimate string) {
	p.EstimateLine(estimate)
	p.Linef(DryRun)
}

func (p *Page) plannedImages(images []ft.ReplicaImage) {
	for _, image := range images {
		p.Linef("    %s", image.Planned())
	}
}
