package scenarios

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// reportedWithin is how long the operator waits for the status to show the effect of a virsh command.
const reportedWithin = 5 * time.Second

// create defines and starts a guest on host h. The guest may have the same name as a deleted one, but always has a new UUID.
func (p *player) create(key string, h ft.HostID) {
	old := p.guest(key)
	nameIsTaken := old != nil && !old.deleted
	if p.isOff(h) || slices.Contains(p.missingResource, h) || nameIsTaken {
		p.skip("guest", "the guest exists, or the host cannot run it")
		return
	}
	g := &guest{
		key: key, name: key, uuid: fmt.Sprintf("%08d-0000-4000-8000-000000000000", (len(p.guests)+1)*1010101), primaryHost: h, first: h,
		runs: desiredState[bool]{true}, replicas: desiredState[int]{0}, exempt: desiredState[bool]{false}, flushed: map[string]uint64{key + ".qcow2": 0},
	}
	if !p.act(g, h, Create, key) {
		return
	}
	p.guests = append(p.guests, g)
	p.exposeToRule()
	p.overlap()
	if !p.writes(g, time.Minute) {
		p.fail(found(DesiredState, "the new guest %s does not run", g.name))
	}
	p.until(reportedWithin, func() bool { return p.guestStatus(g).Name != "" })
}

// virsh runs a virsh command on the host where the guest last ran, as the manual instructs, and updates the model.
func (p *player) virsh(g *guest, action Action) {
	if !p.playable("virsh", func() bool { return p.operatorMay(g, action) }) {
		p.skip("virsh", "the guest is not on its host, or the manual forbids the command in this state")
		return
	}
	p.overlap()
	switch action {
	case Start, Resume:
		g.runs.request(false, true)
		if p.act(g, g.primaryHost, action, "") && p.writes(g, reportedWithin) {
			g.runs.request(p.calm(), true)
		}
	case Shutdown, Destroy, Save, Suspend:
		p.stop(g, action)
	case AttachOff, DetachOff, AddMemory, WriteOff:
		p.changeOff(g, action)
	case Undefine:
		p.undefine(g)
	case Rename:
		if p.act(g, g.primaryHost, Rename, g.name+"x") {
			g.name += "x"
			g.renamedAt = time.Now()
		}
	case Attach, AttachLive:
		p.disks++
		if image := fmt.Sprintf("data%d.raw", p.disks); p.act(g, g.primaryHost, action, image) {
			g.hasLiveOnlyDisk = action == AttachLive
			g.data, g.flushed[image] = image, 0
		}
	case Detach:
		if p.act(g, g.primaryHost, Detach, "") {
			delete(g.flushed, g.data)
			g.data = ""
		}
	default:
		g.autostart = g.autostart || action == Autostart
		p.act(g, g.primaryHost, action, "")
	}
}

// startOn runs virsh start on any host with a copy of a guest. Only the current copy of a protected guest may run as a result.
func (p *player) startOn(g *guest, h ft.HostID) {
	if h == g.primaryHost {
		p.virsh(g, Start)
		return
	}
	if c, _ := p.copyOn(g, h); !c.Marked || p.isOff(h) {
		p.skip("virsh", "the host has no copy of a protected guest")
		return
	}
	p.overlap()
	g.runs.request(false, true) // The guest may just have moved there.
	p.act(g, h, Start, "")
}

// forgetEndedDisk removes a disk that was attached only to the running guest from the model, once the guest's process has ended.
// If a failure has ended it, the step "survive" checks that the guest gets the disk back.
func (p *player) forgetEndedDisk(g *guest) {
	if !g.hasLiveOnlyDisk {
		return
	}
	own, _ := p.copyOn(g, g.primaryHost)
	if _, isAttached := own.Versions[g.data]; own.Versions != nil && !isAttached {
		delete(g.flushed, g.data)
		g.data, g.hasLiveOnlyDisk = "", false
	}
}

// forgetLostRename gives a guest its earlier name in the model if a failover has started it from a copy that predates its rename.
// The new name must keep working for as long as a stale copy has it, unless the operator has accepted an outdated copy.
func (p *player) forgetLostRename(g *guest) {
	if g.renamedAt.IsZero() {
		return
	}
	s := p.status()
	status := guestStatusIn(s, g)
	if status.FailedOver == nil || status.FailedOver.At.Before(g.renamedAt) {
		return
	}
	hasNewName := func(c overview.StaleCopy) bool { return c.UUID == g.uuid && c.Name == g.name }
	if status.FailedOver.Outdated || !slices.ContainsFunc(s.StaleCopies, hasNewName) {
		g.formerNames = append(g.formerNames, g.name)
		g.name = status.Name
	}
}

// operatorMay reports whether an operator who follows the manual would perform the action in the current state.
func (p *player) operatorMay(g *guest, action Action) bool {
	status := p.guestStatus(g)
	p.observe()
	p.followMove(g, status)
	own, has := p.copyOn(g, g.primaryHost)
	if !has || own.Replica || p.isOff(g.primaryHost) {
		return false
	}
	if action == Undefine && slices.Contains(p.missingResource, g.primaryHost) { // the guest's images may be inaccessible
		return false
	}
	switch action {
	case Start:
		return !own.Active
	case Resume: // the operator does not resume a guest that the agent has paused
		return status.State == overview.ServicePaused && status.Host == g.primaryHost && p.healthy(g.primaryHost)
	case Attach, AttachLive, Detach, Rename, Undefine: // a failover would undo a change that no other host has learned of
		return status.Host == g.primaryHost && p.healthy(g.primaryHost)
	default:
		return true
	}
}

// stop stops or pauses a guest. Once the leader or a replica has learned of this, the cluster must not run the guest again unless
// requested.
func (p *player) stop(g *guest, action Action) {
	calm, tellsReplica := p.calm(), action != Suspend && p.lacksOnlyItsAgent(g)
	g.runs.request(false, false)
	g.isWanted = false
	if !p.act(g, g.primaryHost, action, "") {
		return
	}
	if !calm {
		g.runs.request(tellsReplica, false)
		return
	}
	reported := p.until(reportedWithin, func() bool { return p.guestStatus(g).State.Rests() })
	p.observe()
	g.runs.request(reported, false)
}

// lacksOnlyItsAgent reports whether a guest writes to a replica, and nothing is wrong except that the agent of its host is dead.
func (p *player) lacksOnlyItsAgent(g *guest) bool {
	if !slices.Equal(p.outages, []outage{{g.primaryHost, StartAgent}}) || p.isBusy() || len(p.hung) > 0 {
		return false
	}
	p.observe()
	isInSync := func(c Copy) bool {
		isServing := c.Replica && c.Active
		return isServing && c.Complete && g.isIntactIn(c)
	}
	return time.Since(g.ranAt) < time.Second && !g.restoring && slices.ContainsFunc(p.world.Copies(g.uuid), isInSync)
}

// undefine deletes a guest, which must never run again once the leader has learned of the deletion. The exception is a failover
// that is already in progress. It continues, because its target may have started the guest. A failover may also start the guest
// as long as the status does not show the deletion, for example during a switchover whose outcome is unknown.
func (p *player) undefine(g *guest) {
	before := p.status()
	pair := guestStatusIn(before, g).Pair
	failingOver := slices.ContainsFunc(before.Alarms, func(a ft.Alarm) bool { return a.Pair == pair && isStalledStart(a) })
	if !p.act(g, g.primaryHost, Undefine, "") {
		return
	}
	g.deleted, g.mayReturn = true, true
	g.isWanted = false
	alone := !p.isBusy() && !failingOver
	reported := p.until(reportedWithin, func() bool {
		s := p.status()
		return s.Settled && guestStatusIn(s, g).Host != g.primaryHost
	})
	g.mayReturn = g.deleted && (failingOver || !reported)
	g.runs.request(alone && reported, false)
}

// isStalledStart reports whether an alarm is about a failover whose start has not succeeded. An alarm that merely offers a
// failover has the same code, but suggests a command.
func isStalledStart(a ft.Alarm) bool {
	return a.Code == ft.AlarmFailover && !strings.Contains(a.Text, "ftctl failover")
}

// act performs an action on a guest, and reports whether libvirt accepted it.
func (p *player) act(g *guest, on ft.HostID, action Action, argument string) bool {
	err := p.world.Act(on, g.uuid, action, argument)
	p.actedAt = time.Now()
	if err != nil {
		p.logf("  %s on %s: %v", action, on, err)
		for _, verb := range []string{"guest", "virsh", "start-and-lose"} { // Other steps have their own reason.
			p.noteSkip(verb, "libvirt has refused it")
		}
	}
	p.observe()
	return err == nil
}

// writes waits up to limit for the guest to access its disks, and reports whether it did.
func (p *player) writes(g *guest, limit time.Duration) bool {
	p.observe()
	since := time.Now()
	return p.until(limit, func() bool { return g.ranAt.After(since) })
}

// living returns the guests that have not been deleted.
func (p *player) living() []*guest {
	return slices.DeleteFunc(slices.Clone(p.guests), func(g *guest) bool { return g.deleted })
}
