package ui

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// This file formats the progress of moves for mirrored guests. A move is one step of a plan, and creates, relocates or deletes
// a replica, which is a copy of the guest's disks on another host. The output has one line when the move begins, a progress
// bar, and a line if it fails. Move.Domain is the guest's name in libvirt.

// announcement returns the line that announces a move of a mirrored guest's replica.
func (c *Console) announcement(s moveProgress) string {
	switch m := s.move; {
	case m.To == "" && len(s.mirrored.Secondaries) > 1:
		return "Deleting the replicas of " + m.Domain
	case m.Destination() == "":
		return fmt.Sprintf("Deleting the replica of %s on %s", m.Domain, m.From)
	// The destination still has old images of the guest.
	case slices.Contains(s.mirrored.Formers(), m.To):
		return fmt.Sprintf("Resyncing %s to %s", m.Domain, c.hostWithDomain(m.To))
	case s.mirrored.CopyGiB == 0: // The disks are on shared storage, or their size is unknown.
		return fmt.Sprintf("Preparing %s on %s", m.Domain, c.hostWithDomain(m.To))
	default:
		return fmt.Sprintf("Copying %s of %s to %s", c.copySize(s.mirrored), m.Domain, c.hostWithDomain(m.To))
	}
}

// copySize formats the amount of data that a new replica of a guest receives. Fractions of a GiB are shown only below 100 GiB.
func (c *Console) copySize(p *ft.Pair) string {
	if c.DataGiB != nil && p.CopyGiB < 100 {
		if gib := c.DataGiB(p.Name); gib > 0 {
			return fmt.Sprintf("%g GiB", gib)
		}
	}
	return phrase.Size(p.MoveMiB() << 20)
}

func (c *Console) hostWithDomain(h ft.HostID) string {
	if c.HostWithDomain == nil {
		return string(h)
	}
	return c.HostWithDomain(h)
}

// subject names the guest and the host of a move, for the start of its line or progress bar.
func (s moveProgress) subject() string {
	switch {
	case s.mirrored == nil:
		return s.move.String()
	case s.move.Destination() == "":
		return s.move.Domain + " on " + string(s.move.From)
	}
	return s.move.Domain + " to " + string(s.move.To)
}

// copyLine returns the progress line for a move of a mirrored guest. It returns an empty string if the announcement or the
// command's result already says everything.
func (s moveProgress) copyLine() string {
	switch m := s.move; {
	case s.phase == ft.MoveDone && m.From != "" && m.Destination() != "":
		return fmt.Sprintf("%s now has its replica on %s instead of %s", m.Domain, m.To, m.From)
	// The move is done, or has been ordered but is not copying data.
	case s.phase == ft.MoveDone, s.phase == ft.MoveIntent && s.percent < 0:
		return ""
	}
	return s.subject() + ": " + cmp.Or(s.syncText, s.text)
}

// ReplicaMoves prints the plan for a drain that affects only mirrored guests. It is a shorter form of Proposal, which it uses
// with -o wide.
func (p *Page) ReplicaMoves(plan ft.Plan, hosts []overview.HostStatus, pause *ft.Pause) {
	if p.wide {
		p.Proposal(plan, hosts, pause)
		return
	}
	p.Paused(pause)
	moves, more := firstRows(p, plan.Moves, movesMax)
	domains := domainsOf(hosts)
	for _, m := range moves {
		p.Linef("replica of %s: %s", m.Domain, describeMove(m, domains))
	}
	p.omittedRows(more, "replica")
	if len(moves) == 0 {
		p.Linef("no replica moves are planned")
	}
	p.problems(plan.Unresolved)
	staying, more := firstRows(p, phrase.ByName(plan.Staying, func(s *ft.Staying) string { return s.Domain }), problemPairsMax)
	for _, s := range staying {
		p.Parf(4, "%s stays on %s; %s", s.Domain, s.Host, s.Remedy)
	}
	p.omittedRows(more, "guest")
}
