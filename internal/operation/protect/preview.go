package protect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/replicas"
)

// Report is the result for one guest, with the remarks that precede it.
type Report struct {
	Remarks []wire.Remark
	Value   any // Value is the machine-readable result, or nil if there is no result yet.
	Text    string
}

func (report Report) show(r *operation.Run, g operation.Guest) {
	for _, remark := range report.Remarks {
		r.Log(remark)
	}
	if report.Value != nil {
		r.ShowResult(report.Value, report.Text)
		r.Record(g, report.Text)
	}
}

// Preview is what ftctl prints for a guest if it submits nothing, because the command is a dry run or there is nothing to do.
type Preview struct {
	Kind PreviewKind
	Report
	// Checked is the leader's answer about the guest. In a dry run, it has the images of the new replicas and a shortfall.
	Checked wire.Protecting
	Plan    ft.Plan
	// Places says where the first of Replicas new replicas would go. It is empty if that is unknown.
	Places   []wire.Protectable
	Replicas int
	Copies   []ft.Work
}

// PreviewKind says which fields of a Preview are set.
type PreviewKind int

const (
	// PreviewResult has only the Report.
	PreviewResult PreviewKind = iota
	// PreviewSettings has a Report about settings that would change.
	PreviewSettings
	// PreviewProtection has Checked, Places, Replicas and Copies for a guest that has no replica.
	PreviewProtection
	// PreviewCount has Text, Checked and Copies for another number of replicas.
	PreviewCount
	// PreviewMove has Text, Checked and Plan for the move of a replica.
	PreviewMove
	// PreviewMigration has the Plan of the migration that precedes the protection.
	PreviewMigration
)

// report returns the guest's report, which a preview has in the goal.
func (p *guestPlan) report() *Report {
	if p.isPreview() {
		return &p.goal.Preview.Report
	}
	return &p.unshown
}

// reportLog returns the log for the remarks that belong to the guest's result. A dry run shows them at once.
func (p *guestPlan) reportLog() operation.Log {
	if p.state.IsDryRun {
		return p.effect.Log()
	}
	return func(remark wire.Remark) { p.report().Remarks = append(p.report().Remarks, remark) }
}

// conclude sets the guest's result.
func (p *guestPlan) conclude(value any, line string) {
	p.report().Value, p.report().Text = value, line
	p.HasEnded = p.isRunning()
}

// ask adds a question. One answer confirms all of them.
func (p *guestPlan) ask(format string, args ...any) {
	p.effect.Question = strings.TrimSpace(p.effect.Question + " " + fmt.Sprintf(format, args...))
}

// previewReplicas shows which replicas the guest gets. checked is the leader's answer about the guest.
func (p *guestPlan) previewReplicas(ctx context.Context, checked wire.Protecting) {
	s := &p.state.Status
	log := p.effect.Log()
	guest := p.request.Guest
	count := p.Spec.Count
	if p.state.IsUnwatched && p.pair == nil && p.request.Kind == ft.MechanismReplicated {
		log.Note(guest, fmt.Sprintf("it gets the kind %v, from the setting protect.kind", checked.Kind))
	}
	if p.state.IsDryRun && count > 1 {
		noteVotersAhead(log, s, guest, checked.Host)
	}
	pair := operation.PairOf(*s, checked.Pair)
	p.noteOverwrites(pair)
	wanted := replicas.Wanted(s, pair, checked.Kind, count)
	p.noteTooFewAllowedHosts(wanted)
	if p.state.IsDryRun {
		checked.Images, checked.Shortfall = replicas.Preview(ctx, p.leader, s, pair, p.request, count)
	}
	if checked.Shortfall != nil {
		wanted = checked.Shortfall.Replicas
	}
	p.goal.Preview = Preview{Kind: PreviewProtection, Checked: checked, Replicas: wanted}
	switch {
	case checked.Secondary != nil && pair != nil && replicas.NeedsCountChange(pair, count):
		p.previewCount(ctx, pair)
	case p.state.IsDryRun:
		p.previewPlace(ctx)
	case checked.Restart:
		p.ask("Restart %s on %s, and make it a COLO pair?", guest, checked.Host)
	case count > 1:
		p.ask("Mirror the disks of %s on %s to %d other hosts?", guest, checked.Host, count)
	case checked.Kind.Has(ft.DiskReplica):
		p.ask("Mirror the disks of %s on %s to another host?", guest, checked.Host)
	default:
		p.ask("Make %s on %s a COLO pair?", guest, checked.Host)
	}
}

// previewPlace adds to a dry run where the guest's first replica would go.
func (p *guestPlan) previewPlace(ctx context.Context) {
	preview, request := &p.goal.Preview, p.goal.Request
	all, _ := p.leader.ProtectAll(ctx, wire.ProtectAllRequest{ // After an error, the dry run names no host.
		Guest: p.request.Guest, Stopped: true, Kind: preview.Checked.Kind,
		Separation: request.Separation, SeparateBy: request.SeparateBy, AllowedHosts: request.Hosts.AllowedHosts(),
	})
	preview.Places = all.Guests
	if len(all.Guests) == 1 {
		preview.Copies = replicas.CopiesOfGuest(&all.Guests[0], preview.Replicas)
	}
}

// previewCount describes another number of replicas for a guest that is protected.
func (p *guestPlan) previewCount(ctx context.Context, pair *overview.PairStatus) {
	preview, set := &p.goal.Preview, summary.SetOf(pair)
	count := cmp.Or(p.Spec.Count, set.Wanted)
	change := phrase.Count(count, "replica")
	if extra := len(set.All) - count; extra > 0 {
		replicas.NoteShrinking(p.effect.Log(), pair)
		deleted := fmt.Sprintf("%d of those on %s", extra, phrase.SomeHosts(set.Hosts()))
		if hosts := replicas.Surplus(ctx, p.leader, pair, ft.ReplicaSpec{Pair: pair.Name, Count: count, Host: p.request.To}); len(hosts) == extra {
			deleted = "its images on " + phrase.SomeHosts(hosts)
		}
		if p.state.IsConfirmed && !p.state.IsDryRun {
			p.effect.Log().Say("%s keeps %s; deleting %s", pair.Called(), change, deleted)
		}
		change += ", and delete " + deleted
	}
	if shortfall := preview.Checked.Shortfall; shortfall != nil {
		count = shortfall.Replicas
		change = fmt.Sprintf("only %d of %s", count, change)
	}
	p.ask("Give %s %s?", pair.Called(), change)
	preview.Kind, preview.Text = PreviewCount, fmt.Sprintf("this would give %s %s", pair.Called(), change)
	if missing := count - len(pair.Secondaries); missing > 0 && p.state.IsDryRun {
		snapshot, _ := p.leader.Snapshot(ctx) // Without it, the dry run has no estimate.
		preview.Copies = replicas.CopiesOfPair(ft.PairByName(snapshot.Pairs, pair.Name), missing)
	}
}

// noteOverwrites warns that a new replica may overwrite an old copy of the guest that a host has kept. pair may be nil.
func (p *guestPlan) noteOverwrites(pair *overview.PairStatus) {
	missing := replicas.Wanted(&p.state.Status, pair, ft.MechanismMirror, p.Spec.Count) - len(summary.SetOf(pair).InSync())
	to := p.request.To
	if missing > 1 { // --to determines only one of the hosts, so any host may get a replica.
		to = ""
	}
	if missing > 0 {
		notes.KeptCopies(p.effect.Log(), p.state.Status, p.request.Guest, to)
	}
}

// noteTooFewAllowedHosts warns if the guest's allowed hosts, as they are after the request, cannot hold it and all of its replicas.
func (p *guestPlan) noteTooFewAllowedHosts(count int) {
	s, allowed := &p.state.Status, p.request.Hosts.AllowedHosts()
	if guests := summary.Find(s, p.request.Guest); p.request.Hosts.Allowed == nil && len(guests) == 1 {
		allowed = guests[0].AllowedHosts
	}
	hosts := 0
	for i := range s.Hosts {
		if h := &s.Hosts[i].Host; !h.Witness && allowed.Permits(h) {
			hosts++
		}
	}
	if len(allowed) > 0 && hosts > 0 && hosts <= count {
		p.effect.Log().Warn("%s is allowed on only %s, so it cannot have %s; allow more hosts", p.request.Guest, phrase.Count(hosts, "host"), phrase.Count(count, "replica"))
	}
}

// noteVotersAhead is like notes.Voters, for a guest on host whose replicas have not been placed yet.
func noteVotersAhead(log operation.Log, s *overview.Status, guest string, host ft.HostID) {
	if s.Failover == nil {
		return
	}
	isNeeded := func(voter ft.HostID) bool {
		_, tooMany := overview.VotersLost(s.Failover.Voters, s.HostsByName(), func(h ft.HostID) bool { return h == host || h == voter })
		return tooMany
	}
	if slices.ContainsFunc(s.Failover.Voters, isNeeded) {
		log.Say("%s cannot fail over if both %s and a voter with its replica fail, because too few voters would be left; see ftctl voters", guest, host)
	}
}
