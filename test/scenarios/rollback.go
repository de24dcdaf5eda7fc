package scenarios

import (
	"slices"

	"ftagent/internal/ft"
)

// rollsBack reports whether the scenario for a seed is about rollbacks.
func rollsBack(seed uint64) bool { return seed%8 == 7 }

func rollbackPlot() [][]choice {
	return [][]choice{rollbacks, anything, slices.Concat(jointRollbacks, rollbacks[:2]), anything, rollbacks}
}

// duringRollback is a prefix for choices. It starts a rollback in the background and waits for a random time, so that the next
// step can hit any stage of the rollback.
const duringRollback = "& restore G --in-place --shutdown-wait 2s --no-undo|--no-undo|-; wait 0.3|1|1.5|2|2.5|3|3.5|4|4.5|5|6|8; "

// isAboutCopies reports whether a command makes or removes a rehearsal or a copy, and so must leave the original guests alone.
func isAboutCopies(args Step) bool {
	return args[0] == "restore" && slices.ContainsFunc([]string{"--isolated", "--as", "--remove"}, args.has)
}

var rollbacks = []choice{
	{2, "ftctl points G --now; ftctl points G --hold 1 --keep 30d; ftctl points G --check; ftctl archive acknowledge far; ftctl restore G --in-place --shutdown-wait 2s; prove G ... mend @away.1"},
	{1, "virsh G shutdown|destroy|managedsave|suspend; ftctl restore G --in-place --shutdown-wait 2s"},
	{1, "ftctl restore G --in-place --no-start --shutdown-wait 2s; wait 1|20; ftctl start G"},
	{1, "ctrl-c 0.3|1|3 restore G --in-place --shutdown-wait 2s; ftctl restore G --cancel; wait 20"},
	{2, "ftctl restore G|--all --isolated ... ftctl restore --isolated --remove"},
	{1, "kill-ftctl 0.3|1|3|8 restore --all --isolated; restart-agent NEAR; wait 1|20; ftctl restore --isolated --remove; join"},
	{1, "ftctl restore G --as copy; wait 1|20; ftctl restore copy --remove"},
	{6, duringRollback + "off|off|cut|kill-agent @G; wait 1|25; advice G; mend @away.1; wait 20; join"},
	{2, duringRollback + "off @G; mend @away.1; virsh G start; wait 20; join"},
	{2, duringRollback + "off|cut @G.1|@leader; wait 20; join ... mend @away.1"},
	{2, duringRollback + "restart-agent|restart-libvirt|kill-relay NEAR; wait 20; join"},
	{4, duringRollback + "ftctl switch|unprotect|start|failover|verify G; wait 20; join"},
	{3, duringRollback + "ftctl cancel @operation; wait 20; join"},
	{2, duringRollback + "kill-agent @leader; wait 1|8; mend @away.1; wait 20; join"},
	{1, "kill-ftctl 0.3|1|3|5 restore G --in-place --shutdown-wait 2s; join"},
	{2, duringRollback + "virsh G start|start|define|undefine; wait 20; join"},
}

// rolledBackTo records that the disks on host were rolled back to version, so no copy with the state before the rollback may
// run any more. A rollback of an abandoned copy, outside the primary host, changes nothing. It returns an error if the
// guest has already run after each rollback that was requested, because this one then discards its new writes.
func (g *guest) rolledBackTo(host ft.HostID, version uint64) error {
	if g.restoresLeft == 0 && !g.deleted {
		return found(Once, "%s is rolled back on %s, although it has run since the last rollback that was requested", g.name, host)
	}
	g.isRolledBack = true
	for image := range g.flushed {
		if host == g.primaryHost {
			g.flushed[image] = version
		}
	}
	return nil
}
