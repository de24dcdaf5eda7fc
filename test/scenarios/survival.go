package scenarios

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file checks the product's main promise: a guest that was protected just before any one failure runs again without a command,
// with all of its disks and flushed writes. The player notes the protected guests before each fault, and the step "survive" waits
// for them. A command, a repair or a second fault in between ends the promise, because the outcome then depends on it.

// survivesWithin is how long a protected guest may be down. The longest wait follows a shutdown whose guest could not be moved.
const survivesWithin = 13 * time.Minute

// leavesFailedDiskWithin is how long a guest may keep running on the host whose disk has failed.
const leavesFailedDiskWithin = 40 * time.Second

// singleFailures lists the faults that a protected guest must survive, each with its repair.
var singleFailures = []choice{
	{3, "halt @G; survive; mend @away.1"},
	{2, "off|cut @G; survive; mend @away.1"},
	{3, "hang|hang-disk G; survive; release"},
	{2, "terminate G; survive"},
	{2, "fail-disk G; survive"},
	{2, "unplug @G; survive; regain"},
	{1, "ftctl switch G; calm; fail-disk G; survive"},
	{2, "virsh G attach-live; wait 20; off|cut|halt @G; survive; mend @away.1"},
	{1, "virsh G attach-live; wait 20; kill G @G; survive"},
	{1, "off|cut|halt|kill-agent @G.1|@leader; survive; mend @away.1"},
}

// These lists name the steps that are not a single failure. Every other step counts as one, so a new fault is checked automatically.
var (
	// passiveSteps change nothing in the cluster. If "advice" runs a command, that command ends the promises.
	passiveSteps = []string{"with", "wait", "calm", "expect", "await", "join", "advice", "survive", "resyncing"}
	// activeSteps are commands, repairs, and steps that consist of several events.
	activeSteps = []string{
		"guest", "ftctl", "preview", "&", "ctrl-c", "kill-ftctl", "virsh", "allow-start", "sweep", "converge", "recover", "mend", "regain", "release",
		"start-and-lose", "without", "prove", "prove-rack", "disaster", "lose-majority", "sole-voter",
	}
)

func (s Step) isPassive() bool { return slices.Contains(passiveSteps, s[0]) }

func (s Step) isFault() bool { return !s.isPassive() && !slices.Contains(activeSteps, s[0]) }

// promise is a guest that was protected just before a fault.
type promise struct {
	guest *guest
	fault Step
	host  ft.HostID // where the guest ran
	// flushed is the guest's model of its disks at that time.
	flushed map[string]uint64
}

func (p promise) hasFailedDisk() bool {
	return p.fault[0] == string(FailDisk) && p.fault[1] == p.guest.key
}

// playWithPromises plays a step, and records which guests must survive it.
func (p *player) playWithPromises(s Step) {
	if s.isPassive() {
		p.play(s)
		return
	}
	var promises []promise
	if s.isFault() {
		promises = p.promisesBefore(s)
	}
	disturbedAt := p.disturbedAt
	p.promises = nil
	p.play(s)
	if p.disturbedAt != disturbedAt { // The fault was not skipped.
		p.promises = promises
	}
}

// awaitCalm waits until the next fault would find a calm cluster, and protected guests that must survive it. It gives up after
// noticedWithin.
func (p *player) awaitCalm() {
	for range noticedWithin / time.Second {
		p.sleep(time.Second)
		statusIsCurrent := p.calm() && time.Since(p.actedAt) >= reportedWithin
		if statusIsCurrent && p.allAreProtected() {
			return
		}
	}
}

// allAreProtected reports whether the status calls each guest protected that may be meant to run with replicas.
func (p *player) allAreProtected() bool {
	s := p.status()
	for _, g := range p.living() {
		mayHaveReplicas := slices.ContainsFunc(g.replicas, func(n int) bool { return n > 0 })
		if mayHaveReplicas && g.runs.allows(true) && guestStatusIn(s, g).Protection != overview.ProtectionLevelProtected {
			return false
		}
	}
	return true
}

// promisesBefore returns the guests that must survive a fault. There are none unless the cluster is calm, so that the status is
// current, and would keep its majority.
func (p *player) promisesBefore(fault Step) (all []promise) {
	if !p.calm() || !p.hasMajority(1) {
		return nil
	}
	s := p.status()
	p.observe()
	for _, g := range p.living() {
		status := guestStatusIn(s, g)
		isPromised := isMirrored(status) && status.Protection == overview.ProtectionLevelProtected && !s.Failover.WaitsForOperator()
		// An interrupted command may still stop the guest or end its protection.
		mayEnd := g.restoring || g.replicas.allows(0)
		if isPromised && !mayEnd && p.surelyRuns(g, status) {
			all = append(all, promise{g, fault, g.primaryHost, maps.Clone(g.flushed)})
		}
	}
	return all
}

// survive waits until the last fault has had its effect, and checks that each guest that was protected before it runs.
func (p *player) survive() {
	promises := p.promises
	p.promises = nil
	if len(promises) == 0 {
		p.noteSkip("survive", "no guest was protected in a calm cluster before the fault")
		return
	}
	p.sleep(noticedWithin - time.Since(p.disturbedAt))
	for _, promised := range promises {
		g := promised.guest
		if promised.hasFailedDisk() { // A guest that stays fails the check of its data below.
			p.until(leavesFailedDiskWithin-time.Since(p.disturbedAt), func() bool { return g.primaryHost != promised.host })
		}
		if !p.writes(g, survivesWithin) || !p.leavesLostLink(g) {
			p.fail(found(Protected, "%s was protected before %q, and has not come back: %s", g.name, promised.fault, brief(p.guestStatus(g))))
			return
		}
		own, _ := p.copyOn(g, g.primaryHost)
		for image, version := range promised.flushed {
			if has, isAttached := own.Versions[image]; own.Versions != nil && (!isAttached || has < version) {
				p.fail(found(Protected, "%s was protected before %q, and runs on %s without its data on %s", g.name, promised.fault, g.primaryHost, image))
			}
		}
		p.logf("  %s has survived %q", g.name, promised.fault)
	}
}
