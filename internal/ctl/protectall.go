package ctl

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/protect"
)

// protectAll implements "ftctl protect --all". target is a host or a fault domain, or empty for the whole cluster.
func (a *app) protectAll(ctx context.Context, cl Cluster, target string, survey protect.Survey) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	bulk := a.completeSurvey(ctx, cl, &r.Status, survey)
	bulk.Request.By = a.o.By
	if err := bulk.Find(ctx, target); err != nil {
		return err
	}
	goal := bulk.Goal()
	eligible := len(goal.Guests)
	var p *proposal
	var refusal error
	if eligible > 0 {
		p, refusal = a.propose(ctx, cl, r, goal)
	}
	estimate := a.surveyEstimate(ctx, bulk)
	showSurvey := func(p *ui.Page) {
		p.Protectable(bulk.All.Guests)
		if estimate != "" {
			p.Linef("\n%s", estimate)
		} else if a.isDryRun && eligible > 0 {
			p.Linef("")
		}
		if a.isDryRun && eligible > 0 {
			p.Linef(ui.DryRun)
		}
	}
	if a.isDryRun {
		return cmp.Or(a.Print(bulk.All, showSurvey), refusal)
	}
	a.Show(showSurvey)
	switch {
	case eligible+len(bulk.Guests(wire.Ineligible)) == 0 && a.Format.ForPeople():
		return nil
	case eligible == 0:
		return a.reportProtected(ctx, bulk, 0, nil)
	case refusal != nil:
		return refusal
	}
	if noClients, err := a.askNoClients(ctx, bulk.OnLocalNetworks()...); err != nil {
		return err
	} else if noClients {
		bulk.StateNoClients(goal)
	}
	p.client.Show = a.display(a.SyncProgress(eligible))
	err = p.submit(ctx, nothingChanged)
	if len(goal.Result.Guests) != eligible { // The operation has not begun.
		return err
	}
	for i, g := range bulk.Guests(wire.Eligible) {
		*g = goal.Result.Guests[i]
	}
	if goal.Result.IsComplete { // reportProtected has a better hint.
		err = nil
	}
	return a.reportProtected(ctx, bulk, goal.Result.Degraded, err)
}

// completeSurvey returns a survey that asks a cluster, and shows its progress and its notes.
func (a *app) completeSurvey(ctx context.Context, cl Cluster, s *overview.Status, survey protect.Survey) *protect.Survey {
	survey.Leader = cl
	survey.Status = s
	survey.Log = a.noteLog(ctx)
	survey.ShowCheckProgress = func(of int) func(bool) { return a.StartCounter("querying the hosts about their guests", of) }
	return &survey
}

// noteLog returns a log that prints notes and warnings at once.
func (a *app) noteLog(ctx context.Context) operation.Log {
	show := a.display(a.Progress)
	return func(remark wire.Remark) { _ = show(ctx, remark) } // The command's result reports an error of the output.
}

// surveyEstimate returns a sentence that says how much data is copied to protect the guests of a survey, or an empty string.
func (a *app) surveyEstimate(ctx context.Context, bulk *protect.Survey) string {
	s, _ := a.currentSnapshot(ctx) // Without the snapshot, the estimate assumes no bandwidth limit.
	total, serial, further := bulk.Volume()
	furtherTotal, furtherSerial := ui.WorkVolume(further, s.Policy.Limits.Cluster)
	return ui.Estimate(total+furtherTotal, serial+furtherSerial, a.lastRun(ctx), s.Policy.SyncBandwidthMiB, "colo.bandwidth")
}

// reportProtected prints the results of "ftctl protect --all", whose run has ended with err. It returns an error if any guest
// is not protected.
func (a *app) reportProtected(ctx context.Context, bulk *protect.Survey, degraded int, err error) error {
	for _, g := range bulk.Guests(wire.EligibilityFailed) {
		a.Say("%s on %s was not protected: %s", g.Guest, g.Host, g.Why)
	}
	text := phrase.Count(len(bulk.Guests(wire.EligibilityProtected))-degraded, "guest") + " protected"
	if degraded > 0 {
		text += fmt.Sprintf(", %d replicated but degraded", degraded)
	}
	unprotected := false
	for _, x := range []struct {
		state wire.Eligibility
		what  string
	}{{wire.EligibilityFailed, "failed"}, {wire.Ineligible, "cannot be protected"}, {wire.EligibilitySkipped, "left"}} {
		if n := len(bulk.Guests(x.state)); n > 0 {
			text += fmt.Sprintf(", %d %s", n, x.what)
			unprotected = true
		}
	}
	switch err := cmp.Or(a.Result(bulk.All, text), err); {
	case ctx.Err() != nil:
		return exit.New(exit.Interrupted, "interrupted: "+text+"; the cluster finishes the syncs already started", "run ftctl protect --all to protect the remaining guests")
	case err != nil:
		return err
	case unprotected && bulk.Stopped:
		return exit.New(exit.Failed, "not every guest is protected", "ftctl protect --all --stopped --dry-run shows why")
	case unprotected:
		return exit.New(exit.Failed, "not every running guest is protected", "ftctl protect --all --dry-run shows why; run ftctl protect --all to retry")
	}
	return nil
}
