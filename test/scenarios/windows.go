package scenarios

import (
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file has the scenarios that lose a guest's host during one of ftagent's own routine steps, a start or a resync. It also
// tracks what they must not destroy: a guest that once had a complete replica can be started from a state that its disks have had,
// unless that replica's host or disk is lost too, or its host had no space for the earlier state. The step "recover" checks that.

// loseHost destroys the host of a guest for as long as the recovery takes.
const loseHost = "disaster lose=@G; recover; mend @away.1"

// windows lists the choices that lose a guest's host during a start or a resync.
var windows = []choice{
	{4, "ftctl stop G --wait 40s; & start G; wait 0.01|0.03|0.1|0.3|0.6|1|2; " + loseHost},
	{3, "virsh G shutdown|destroy|managedsave; wait 0.3|4; virsh G start; " + loseHost},
	{2, "calm; ftctl stop G --wait 40s; ftctl start G; wait 1; off @G; survive; mend @away.1"},
	{2, "kill G @G; wait 0.1|0.3|0.6|1|2|3; " + loseHost},
	{2, "ftctl autostart G on; wait 4; off @G; mend @G; wait 0.3|1|2|3|4|6; " + loseHost},
	{2, "virsh G shutdown; virsh G write-image; virsh G start; resyncing G; " + loseHost},
	{5, "cut|cut|off|halt @G.1; wait 8|20; mend @away.1; resyncing G; wait 0|0.05|0.3|1; " + loseHost},
	{2, "kill G @G.1; resyncing G; wait 0|0.05|0.3|1; " + loseHost},
	{2, "prove G; mend @away.1; resyncing G; wait 0|0.3|1; " + loseHost},
	{2, "cut @G.1; wait 8; mend @away.1; resyncing G; restart-agent|restart-libvirt|kill-relay NEAR; wait 0.3|2; " + loseHost},
	{1, "ftctl suspend-mirror G -- true; resyncing G; " + loseHost},
	{1, "& protect G --to @G.free --move; wait 0.3|1|2|3; " + loseHost},
}

// startsWithoutAgent lists the choices that run virsh start on a host whose agent is dead or cannot reach the cluster.
var startsWithoutAgent = []choice{
	{4, "kill-agent @G; virsh G shutdown|destroy|managedsave; virsh G start; wait 1|8; off @G; wait 25; advice G ... mend @away.1"},
	{3, "kill-agent @G; kill G @G; virsh G start; wait 1|8; mend @G"},
	{3, "virsh G shutdown|managedsave; kill-agent|cut @G; wait 0.3|8; virsh G start ... mend @away.1"},
	{3, "prove G; mend @away.1; kill-agent|cut @G.first; virsh G start @G.first; wait 4 ... mend @away.1"},
	{2, "virsh G shutdown; kill-agent|cut @G; wait 60; ftctl start G --force; virsh G start @away.1 ... mend @away.1"},
	{2, "kill-agent @G; virsh G shutdown|managedsave; allow-start G ... mend @away.1"},
	{1, "virsh G start @G.1|@G.first"},
}

// AllowStart runs ftagent allow-start, which lets a guest start once without its agent's consent.
const AllowStart Action = "allow-start"

// allowStart starts a guest although its agent is dead. The operator thereby accepts that the guest's writes reach no replica, so
// the step lasts until the agent is back and has noticed.
func (p *player) allowStart(g *guest) {
	host := g.primaryHost
	own, has := p.copyOn(g, host)
	isStartable := has && !own.Active && !own.Replica
	if !isStartable || !slices.Equal(p.outages, []outage{{host, StartAgent}}) || !p.act(g, host, AllowStart, "") {
		p.skip(string(AllowStart), "the guest is not off, or more is wrong than its agent")
		return
	}
	p.virsh(g, Start)
	p.repair(host)
	p.becomesCalm()
}

// isAboutWindows reports whether the random scenario of a seed is mainly about starts and resyncs.
func isAboutWindows(seed uint64) bool { return seed%8 == 3 }

// windowsPlot returns the rounds of such a scenario. Each loss of a host hits a guest that has had time to get its replicas.
func windowsPlot() [][]choice {
	protects := []choice{{1, "converge; ftctl protect G --replicas 1|1|2"}}
	return slices.Concat([][]choice{windows}, slices.Repeat([][]choice{anything, startsWithoutAgent, protects, windows}, 2))
}

// awaitResync waits until a copy of g that was complete is being overwritten.
func (p *player) awaitResync(g *guest) {
	isOverwritten := func(c Copy) bool {
		_, wasComplete := g.lastComplete[c.Host]
		return wasComplete && c.Replica && !c.Complete
	}
	for began := time.Now(); p.failure == nil; p.sleep(20 * time.Millisecond) {
		p.noteCompleteReplicas(g)
		if slices.ContainsFunc(p.world.Copies(g.uuid), isOverwritten) {
			return
		}
		if time.Since(began) > noticedWithin {
			p.skip("resyncing", "no replica is resynced")
			return
		}
	}
}

// noteCompleteReplicas updates the model with the complete replicas of g. A replica that has disappeared is forgotten only when
// another one is complete.
func (p *player) noteCompleteReplicas(g *guest) {
	delete(g.lastComplete, g.primaryHost)
	known, hasComplete := map[ft.HostID]uint64{}, false
	for _, c := range p.world.Copies(g.uuid) {
		_, isRetired := g.retired[c.Host]
		version, wasComplete := g.lastComplete[c.Host]
		switch {
		case !c.Replica || isRetired || p.isOff(c.Host):
		case c.Complete:
			known[c.Host], hasComplete = c.Versions[g.firstImage()], true
		case wasComplete:
			known[c.Host] = version
		}
	}
	if hasComplete {
		g.lastComplete = known
	}
}

// noteLostEarlierStates forgets the replicas of which the status says that their hosts could not keep the earlier state.
func (g *guest) noteLostEarlierStates(status overview.GuestStatus) {
	for _, h := range Hosts {
		if strings.Contains(status.Reason, "its earlier state on "+string(h)+" is not kept") {
			delete(g.lastComplete, h)
		}
	}
}

// noteAnnouncedRemovals forgets the stale copies that the status says the leader will remove. The next step may both remove such a
// copy and begin a new replica on its host, which noteCompleteReplicas would mistake for a resync.
func (g *guest) noteAnnouncedRemovals(s overview.Status) {
	for _, c := range s.StaleCopies {
		if c.UUID == g.uuid && strings.HasPrefix(c.Reason, "the leader will remove it") {
			delete(g.lastComplete, c.Host)
		}
	}
}

// loseReplicasOn forgets the replicas on a host that has lost its power or its disk. They count again once they are seen complete.
func (p *player) loseReplicasOn(h ft.HostID) {
	for _, g := range p.guests {
		delete(g.lastComplete, h)
	}
}
