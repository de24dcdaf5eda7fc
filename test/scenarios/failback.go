package scenarios

import (
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// cleanups lists the choices that return guests to their preferred hosts and delete stale copies, on request or automatically.
var cleanups = []choice{
	{3, "ftctl failback G|G|--all"},
	{5, "ftctl protect G --prefer ANY; ftctl failback G"},
	{2, "ftctl protect G --prefer ANY; & failback --all; wait 0.3|1|2; ftctl cancel"},
	{3, "ftctl protect G --prefer ANY; & failback G; wait 0.3|1|2|3; off|cut|kill-agent NEAR ... mend @away.1"},
	{2, "ftctl drain @G.first --primaries; ftctl drain @G.first --abort; ftctl failback --all @G.first"},
	{3, "prove G; wait 8|30; mend @away.1; wait 8|25; ftctl failback|discard --all"},
	{4, "ftctl config set auto.failback 1s|10s protect.keep_stale 1s|1m; prove G; wait 8|30; mend @away.1; wait 4|12|30"},
	{2, "ftctl config set auto.failback 1s; ftctl protect G --prefer ANY ... ftctl config unset auto.failback"},
	{2, "ftctl config set protect.keep_stale 1s|1m"},
	{2, "ftctl discard --all -|-|NEAR"},
}

// cleanupsWhileAway and cleanupsAfterReturn extend the plot in which a host with a copy of a guest goes offline and returns.
var (
	cleanupsWhileAway   = []choice{{6, "ftctl config set auto.failback 0s|1s|10s protect.keep_stale 1s"}}
	cleanupsAfterReturn = []choice{{1, "mend @away.1; wait 2|8|25; ftctl failback|discard --all"}}
)

// checkFailback checks that a guest is on its preferred host after an undisturbed ftctl failback has succeeded.
func (p *player) checkFailback(c *command) {
	if c.args[0] != "failback" || c.Code != exit.Done {
		return
	}
	if !c.undisturbed() || c.args.has("--all") {
		return
	}
	for _, g := range p.subjects(c.args) {
		if status := p.guestStatus(g); status.PreferredHost != "" && status.Host != status.PreferredHost {
			p.fail(found(Expectation, "ftctl %s has succeeded, but %s", c.args, brief(status)))
		}
	}
}

// endAutomaticFailbacks turns auto.failback off, and waits for the failbacks that have begun. Otherwise the leader could begin a
// switchover at any moment, and would rightly refuse to unprotect that guest.
func (p *player) endAutomaticFailbacks() {
	if !failsBackAutomatically(p.status()) || p.failure != nil {
		return
	}
	if c := p.run(Step{"config", "unset", "auto.failback"}); c.failed() {
		p.fail(found(Expectation, "%v", c))
	}
	p.awaitOperations()
	p.fail(p.within(repairedWithin, p.checkDesiredStates))
}

func failsBackAutomatically(s overview.Status) bool { return s.Auto != nil && s.Auto.FailbackS > 0 }

// mayFailBack reports whether the leader may move a guest to its preferred host without a further command.
func mayFailBack(s overview.Status, status overview.GuestStatus) bool {
	return status.Failback.Open() || failsBackAutomatically(s) && status.Host != status.PreferredHost
}
