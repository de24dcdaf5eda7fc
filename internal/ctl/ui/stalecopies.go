package ui

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
)

// staleCopies lists the replicas of deleted guests and the stale copies, which use disk space but protect no guest. Each line is
// followed by the command that deals with them. Without -o wide, the stale copies of a host share one line.
func (p *Page) staleCopies(s *overview.Status) {
	deleted, more := firstRows(p, s.Deleted, causesMax)
	for _, g := range deleted {
		p.Linef("")
		p.Deleted(g)
	}
	p.omittedRows(more, "deleted guest")
	lines := summary.StaleByHost(s.StaleCopies)
	if p.wide {
		lines = nil
		for _, staleCopy := range s.StaleCopies {
			lines = append(lines, summary.StaleCopy(staleCopy))
		}
	}
	lines, more = firstRows(p, lines, causesMax)
	for _, line := range lines {
		p.Linef("")
		p.Parf(9, "STALE    %s. %s:", line.Text, line.Purpose)
		p.command(9, line.Command)
	}
	p.omittedRows(more, "host")
}

// DiscardedCopies lists the stale copies that ftctl discard --all has deleted or would delete, and those that it leaves alone.
// verb is "deleted" or "would delete". host is empty unless the command was limited to one host.
func (p *Page) DiscardedCopies(verb string, host ft.HostID, deleted, kept []overview.StaleCopy) {
	switch {
	case len(deleted)+len(kept) > 0:
	case host != "":
		p.Linef("there are no stale copies on %s", host)
	default:
		p.Linef("there are no stale copies")
	}
	for _, staleCopy := range deleted {
		p.Linef("%s %s%s", verb, phrase.StaleCopy(staleCopy), phrase.ExceptKeptImages(staleCopy))
	}
	for _, staleCopy := range kept {
		purpose, command := "To delete it anyway", staleCopy.Help
		if staleCopy.Recover.Line != "" {
			purpose, command = summary.RecoversGuest, staleCopy.Recover
		}
		p.Parf(9, "KEPT     %s; %s. %s:", phrase.StaleCopy(staleCopy), staleCopy.Reason, purpose)
		p.command(9, command)
	}
}
