package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// This file is about the clients that request operations: several at once, interrupted, or killed.

// isAboutClients reports whether the scenario for a seed is about concurrent and cancelled operations.
func isAboutClients(seed uint64) bool { return seed%16 == 1 }

func clientsPlot() [][]choice {
	return [][]choice{clients, clients, anything, clients, clients, anything, clients, clients}
}

// These parts of choices hit any stage of an operation.
const (
	aMoment      = " 0.05|0.3|0.6|1|2|3 "
	meantime     = "; wait" + aMoment + "; "
	cancellation = "ftctl cancel @operation|@operation|- -|-|--abort-running"
	leaderLoss   = "kill-agent|kill-agent|off|cut @leader; wait 1|8"
)

var clients = []choice{
	{3, "& switch G --to ANY" + meantime + cancellation},
	{3, "& protect G --replicas 2|3" + meantime + cancellation},
	{2, "& protect G --to @G.free --move" + meantime + cancellation},
	{2, "ftctl protect G --prefer ANY; & failback G|--all" + meantime + cancellation},
	{4, "& drain @G|@G|@G.1 --primaries|--primaries|-" + meantime + cancellation + " ... converge"},
	{3, "& drain @G.first --primaries|--primaries|-" + meantime + "ftctl drain @G.first --abort"},
	{2, "& stop|stop|unprotect|verify G|G|--all" + meantime + "ftctl cancel @operation ... ftctl start|protect G"},
	{1, "& maintain NEAR --each true --wait 30s" + meantime + "ftctl cancel @operation"},
	{2, "ctrl-c" + aMoment + "drain @G.first --primaries ... ftctl drain @G.first --abort"},

	{3, "& switch|unprotect|verify|reboot G; & switch|protect|stop|failback G; & protect|start|unprotect G; ftctl operations; join"},
	{2, "& drain @G.first --primaries; & switch|unprotect|stop G; & protect G --replicas 1|2; join; ftctl drain @G.first --abort"},
	{2, "& protect G --replicas 3; & protect G --replicas 1|2 --by-apply; & resize G vda +8MiB; join"},

	{3, "kill-ftctl" + aMoment + "drain @G.first --primaries" + meantime + "ftctl cancel @operation|- ... ftctl drain @G.first --abort"},
	{2, "kill-ftctl" + aMoment + "switch G --to ANY; ftctl operations; join"},
	{2, "kill-ftctl" + aMoment + "protect G --replicas 2|3; " + leaderLoss + " ... mend @away.1"},
	{3, "& switch G --to ANY" + meantime + leaderLoss + " ... mend @away.1"},
	{3, "& drain @G.first --primaries" + meantime + leaderLoss + "; ftctl cancel @operation; mend @away.1 ... ftctl drain @G.first --abort"},
	{3, "& drain @G.first --primaries" + meantime + "& cancel @operation; wait 0.02|0.3; " + leaderLoss + "; mend @away.1 ... ftctl drain @G.first --abort"},
	{2, "& stop|unprotect|reboot G" + meantime + leaderLoss + "; mend @away.1 ... ftctl start|protect G"},
}

// killed is the exit code that the player records for a killed command. A shell reports the same code.
const killed = 137

// submittedWithin is how long the leader may take to accept the last request of a killed command.
const submittedWithin = time.Second

// interruptAfter runs a command, and presses Ctrl-C after a delay.
func (p *player) interruptAfter(delay time.Duration, args Step) {
	c := p.begin(args)
	p.sleep(delay)
	p.interrupt(c)
	p.end(c)
	if args[0] == "switch" && c.Code == exit.Interrupted {
		p.switchInterruptedAt = time.Now()
	}
}

func (p *player) interrupt(c *command) {
	if c.cancelledAt.IsZero() {
		c.cancelledAt = time.Now()
	}
	c.interrupt()
}

// killAfter runs a command, and kills its process after a delay.
func (p *player) killAfter(delay time.Duration, args Step) {
	p.last = p.begin(args)
	p.sleep(delay)
	p.last.kill()
	p.end(p.last)
}

// isBusy reports whether a command is running, or may have left its operation running.
func (p *player) isBusy() bool { return len(p.running)+len(p.unwatched) > 0 }

// mayLeaveOperation reports whether a command has exited without the result of its operation.
func (c *command) mayLeaveOperation() bool {
	lacksResult := c.Code == killed || c.Code == exit.Unavailable || c.Code == exit.Interrupted
	return lacksResult && changes(c.args) && !c.args.has("--dry-run")
}

// mayHaveOpenRequest reports whether the last request of a command that has exited may still take effect, although no operation
// shows it. Some commands, such as pair unset, have no operation at all.
func (c *command) mayHaveOpenRequest(all []wire.OperationStatus) bool {
	age := time.Since(c.began.Add(c.took))
	if slices.ContainsFunc(all, func(o wire.OperationStatus) bool { return c.isAuthor(o.By) }) {
		return c.Code == killed && age < submittedWithin
	}
	return c.Code != exit.Unavailable && age < reportedWithin
}

// collectUnwatched forgets the commands in p.unwatched whose operations have ended.
func (p *player) collectUnwatched() {
	if len(p.unwatched) == 0 || !p.hasMajority(0) {
		return
	}
	all, isKnown := p.operations()
	p.unwatched = slices.DeleteFunc(p.unwatched, func(c *command) bool {
		if !isKnown || c.mayHaveOpenRequest(all) || slices.ContainsFunc(all, c.awaits) {
			return false
		}
		p.recordEffects(c)
		return true
	})
}

// preview runs a command first as a dry run, and then for real.
func (p *player) preview(args Step) {
	// The player would run the dry run of standalone on another host than the real command.
	if !changes(args) || args.has("--dry-run") || !p.truthful(args) || args[0] == "standalone" {
		p.request(args)
		return
	}
	before := p.statusSummary()
	dry := p.run(withFlag(args, "--dry-run"))
	isSteady := dry.undisturbed() && p.statusSummary() == before
	if actual := p.request(args); isSteady && actual.undisturbed() {
		p.fail(checkPrediction(dry, actual))
	}
}

// checkPrediction checks that a dry run has been refused exactly if the real run has.
func checkPrediction(dry, actual *command) error {
	if dry.failed() && !actual.failed() || !dry.failed() && actual.Code == exit.Refused {
		return found(DryRun, "%v, but %v", dry, actual)
	}
	return nil
}
