package ctl

import (
	"context"
	"time"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/doctor"
)

// The other hosts need some seconds to notice a new host, and to give it a vote. "ftctl join" therefore repeats the checks of
// "ftctl doctor" until they pass, or until joinCheckTimeout has passed.
const (
	joinCheckTimeout  = 20 * time.Second
	joinCheckInterval = time.Second
)

// checkAfterJoin prints the errors and warnings of "ftctl doctor" that remain. They do not fail the command, because the host has
// joined. awaited is the number of invited hosts that have not joined yet.
func (a *app) checkAfterJoin(ctx context.Context, awaited int) error {
	a.target.Timeout = doctorTimeout
	ui.Tellf(a.Stdout, "Checking the hosts and the connections between them ...\n")
	deadline := time.Now().Add(joinCheckTimeout)
	problems := a.problemsAfterJoin(ctx, awaited)
	for len(problems) > 0 && time.Now().Before(deadline) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(joinCheckInterval):
		}
		problems = a.problemsAfterJoin(ctx, awaited)
	}
	a.Show(func(p *ui.Page) {
		if len(problems) > 0 {
			p.Doctor(ui.DoctorAnswer{Findings: problems}, 0)
			p.Linef("This host has joined. To repeat the checks, run ftctl doctor")
		} else if awaited > 0 {
			p.Linef("Nothing needs attention so far. The invitation is waiting for %s.", phrase.Count(awaited, "more host"))
		} else {
			p.Linef("Nothing needs attention. To protect a guest, run ftctl protect GUEST")
		}
	})
	return nil
}

func (a *app) problemsAfterJoin(ctx context.Context, awaited int) []doctor.Finding {
	c, err := a.cluster()
	if err != nil {
		return []doctor.Finding{agentDown(err)}
	}
	round, err := c.Checkups(ctx)
	if err != nil {
		return []doctor.Finding{agentDown(err)}
	}
	return doctor.AfterJoin(doctor.WithoutForgotten(round), awaited > 0)
}
