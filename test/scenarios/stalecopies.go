package scenarios

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// checkStaleCopies checks that every copy of a guest other than its primary is one that status s reports as kept for the
// operator. It also checks that no image remains without a domain. With an empty status, no such copy may exist.
func (p *player) checkStaleCopies(s overview.Status) error {
	for _, h := range Hosts {
		used := map[string]bool{}
		for _, g := range p.guests {
			c, has := p.copyOn(g, h)
			used[g.key] = used[g.key] || has || slices.Contains(g.unmarkedOn, h)
			if isGuest := h == g.primaryHost && !c.Replica; has && !isGuest && !keeps(s, g, h) {
				return found(StaleCopy, "%s keeps a copy of %s", h, g.name)
			}
		}
		for _, g := range p.guests {
			if !used[g.key] && !listsSetAside(s, g, h) && slices.Contains(p.world.Images(h), g.key+".qcow2") {
				return found(StaleCopy, "%s keeps an image of %s without a domain", h, g.name)
			}
		}
	}
	return nil
}

// keeps reports whether status s says that host h keeps its copy of g.
func keeps(s overview.Status, g *guest, h ft.HostID) bool {
	for _, l := range s.StaleCopies {
		if l.UUID == g.uuid && l.Host == h {
			return l.Kept || g.deleted
		}
	}
	return slices.ContainsFunc(s.Deleted, func(d ft.DeletedGuest) bool { return d.UUID == g.uuid && slices.Contains(d.Replicas, h) })
}

// listsSetAside reports whether status s says that host h has set aside a copy of g.
func listsSetAside(s overview.Status, g *guest, h ft.HostID) bool {
	return slices.ContainsFunc(s.StaleCopies, func(c overview.StaleCopy) bool {
		return c.Host == h && strings.Contains(c.Name, "-kept-") && strings.Contains(c.Reason, "/"+g.key)
	})
}

// hasSetAside reports whether host h has an image of g besides that of its domain.
func (p *player) hasSetAside(g *guest, h ft.HostID) bool {
	images := slices.DeleteFunc(p.world.Images(h), func(image string) bool { return image != g.firstImage() })
	if _, hasDomain := p.copyOn(g, h); hasDomain {
		return len(images) > 1 || listsSetAside(p.status(), g, h) // A new replica is defined before its image exists.
	}
	return len(images) > 0
}

// sweep runs the suggested command for each stale copy that is kept for the operator.
func (p *player) sweep() {
	if !p.becomesCalm() {
		p.noteSkip("sweep", "the cluster did not become calm")
		return
	}
	stale := p.status().StaleCopies
	if len(stale) == 0 {
		p.noteSkip("sweep", "there is no stale copy")
	}
	for _, l := range stale {
		switch advice := advised(l.Help.Line); {
		case len(advice) == 0:
			p.fail(found(Advice, "no command removes the copy of %s on %s", l.Name, l.Host))
		case l.Kept && p.healthy(l.Host):
			p.follow(advice[0], "the status reports a stale copy")
		}
	}
}

// dropDeleted removes the replicas that the cluster keeps for deleted guests.
func (p *player) dropDeleted() {
	for _, d := range p.status().Deleted {
		p.follow(Step{"unprotect", d.UUID}, "the status names a deleted guest")
	}
}
