package scenarios

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// After a disaster, the operator knows only what ftctl prints. Every guest that has a usable copy or a restore point must run
// again, with the newest surviving data, after a few of the commands that the status and the hints suggest.

// commandsMax is how many commands the recovery of one guest may take.
const commandsMax = 8

var (
	// addFlag matches a hint that asks for the same command with one more flag.
	addFlag = regexp.MustCompile(`(?:use|add) (--force)|(--no-undo) accepts`)
	// removeOn matches advice to remove a definition, saved memory or a process.
	removeOn = regexp.MustCompile(`on (host-[a-e]): (?:virsh destroy \S+; )?virsh (undefine|managedsave-remove|destroy)`)
)

// These are the actions that ftctl's hints ask the operator to perform.
const (
	RemoveDefinition Action = "remove-definition" // virsh destroy and virsh undefine, which keep the guest's images
	RemoveSaved      Action = "managedsave-remove"
)

var removals = map[string]Action{"undefine": RemoveDefinition, "managedsave-remove": RemoveSaved, "destroy": Destroy}

// survivingData describes the newest copy and the newest restore point of a guest that have survived a disaster.
type survivingData struct {
	hasCopy     bool
	copyVersion uint64
	point       Point
}

func (r survivingData) exist() bool { return r.hasCopy || r.point.Exists }

// recoverAll recovers every guest that has surviving data. If a guest has none, the scenario has no final phase.
func (p *player) recoverAll() {
	p.awaitLeader()
	p.becomesCalm()
	p.endPauses()
	p.liftControls()
	p.dissolve()
	for _, g := range p.living() {
		p.recoverGuest(g)
		p.forgetLostRename(g)
	}
}

// recoverGuest follows ftctl's advice until g runs, and fails the scenario if that takes too many commands.
func (p *player) recoverGuest(g *guest) {
	for commands := 0; p.failure == nil && !p.restartsAutomatically(g); {
		status := p.guestStatus(g)
		p.logf("  %s", brief(status))
		surviving := p.survivingDataOf(g, status)
		switch {
		case !surviving.exist():
			p.logf("  no data of %s has survived", g.name)
			p.skipFinalPhase = true
			return
		case commands >= commandsMax:
			p.fail(found(DeadEnd, "%s is still down after %d commands: %s", g.name, commands, brief(status)))
		default:
			g.surviving = surviving
			commands += p.takeAdvice(g, status)
		}
	}
}

// restartsAutomatically waits for as long as the status promises that the guest will restart without a command, and reports
// whether the guest runs.
func (p *player) restartsAutomatically(g *guest) bool {
	needsCommand := func() bool {
		status := p.guestStatus(g)
		promised := status.Recovery == overview.RecoveryAutomatic || status.Recovery == overview.RecoveryWaits
		return !promised && (status.Help.Line != "" && status.State != overview.ServiceRunning || status.State.Rests())
	}
	p.until(restartsWithin, func() bool { return p.writes(g, time.Second) || needsCommand() })
	return p.writes(g, reportedWithin)
}

// survivingDataOf inspects the surviving hosts and the archive for the data of g. Replicas count only for a mirrored guest,
// because unprotect abandons them.
func (p *player) survivingDataOf(g *guest, status overview.GuestStatus) (surviving survivingData) {
	isMirrored := !g.replicas.allows(0) || status.Kind == ft.MechanismMirror.String()
	for _, c := range p.world.Copies(g.uuid) {
		_, isRetired := g.retired[c.Host]
		counts := isMirrored && c.Marked && !isRetired || c.Host == g.primaryHost && !c.Replica
		if counts && c.Complete && p.healthy(c.Host) {
			surviving.hasCopy = true
			surviving.copyVersion = max(surviving.copyVersion, c.Versions[g.firstImage()])
		}
	}
	for host, version := range g.lastComplete {
		if isMirrored && p.healthy(host) && host != g.primaryHost {
			surviving.hasCopy = true
			surviving.copyVersion = max(surviving.copyVersion, version)
		}
	}
	if isMirrored || status.Name != "" {
		surviving.point = p.world.NewestPoint(g.uuid)
	}
	return surviving
}

// takeAdvice runs the command that the status suggests for g, and then any commands that the hints of refusals suggest. It
// returns the number of commands that it ran, which is at least one.
func (p *player) takeAdvice(g *guest, status overview.GuestStatus) (commands int) {
	advice := p.adviceFor(g, status)
	if p.followVirsh(g, status, advice) {
		return 1
	}
	steps := advised(advice)
	if len(steps) == 0 {
		p.fail(found(DeadEnd, "nothing says how to recover %s: %s", g.name, brief(status)))
		return 1
	}
	for args := steps[0]; args != nil && commands < commandsMax && p.failure == nil; {
		c := p.run(args)
		commands++
		if !c.failed() || p.writes(g, time.Second) {
			break
		}
		var more int
		args, more = p.followHint(g, args, c.errorOutput())
		commands += more
	}
	return commands
}

// adviceFor returns the text in which the status suggests a command for g. For a guest that is merely paused or shut off, it
// supplies the obvious command itself.
func (p *player) adviceFor(g *guest, status overview.GuestStatus) string {
	switch {
	case status.Help.On != "":
		return "on " + string(status.Help.On) + ": " + status.Help.Line
	case status.Help.Line != "":
		return status.Help.Line
	case status.State == overview.ServicePaused:
		return "virsh resume"
	case status.State == overview.ServiceOff && status.Pair == "" && !g.surviving.hasCopy: // ftagent does not watch the images of an unprotected guest
		return "ftctl restore " + g.name + " --in-place"
	case status.State == overview.ServiceOff && status.Pair == "":
		return "virsh start"
	case status.State == overview.ServiceOff:
		return "ftctl start " + g.name
	}
	return status.Detail + "; " + status.Reason
}

// followVirsh runs the virsh command in advice, and reports whether there was one.
func (p *player) followVirsh(g *guest, status overview.GuestStatus, advice string) bool {
	if match := removeOn.FindStringSubmatch(advice); match != nil {
		p.act(g, ft.HostID(match[1]), removals[match[2]], "")
		p.sleep(reportedWithin)
		return true
	}
	for _, action := range []Action{Start, Resume} {
		if strings.Contains(advice, "virsh "+string(action)) && p.healthy(status.Host) {
			g.runs.request(false, true)
			p.act(g, status.Host, action, "")
			return true
		}
	}
	return false
}

// followHint does what the hint of a refused command suggests. It returns the command to run next, or nil if the caller should
// read the status again, and the number of commands that it ran itself.
func (p *player) followHint(g *guest, refused Step, hint string) (next Step, commands int) {
	if removeOn.MatchString(hint) {
		p.followVirsh(g, overview.GuestStatus{}, hint)
		return refused, 1
	}
	steps := advised(hint)
	flag := addFlag.FindStringSubmatch(hint)
	offersForget := len(steps) > 0 && steps[0][0] == "forget"
	switch {
	case flag != nil && (!offersForget || p.prefersFlags(g)):
		return append(slices.Clone(refused), flag[1]+flag[2]), 0
	case len(steps) == 0:
		p.sleep(noticedWithin)
		return nil, 0
	case !offersForget:
		return steps[0], 0
	}
	for _, forget := range steps {
		p.run(forget)
	}
	return refused, len(steps)
}

// prefersFlags chooses between --force and ftctl forget where a hint offers both. The choice is the same in every run of a
// scenario. After ftctl forget, only the archive knows the name of an unprotected guest, and the simulated archive does not.
func (p *player) prefersFlags(g *guest) bool { return p.played%2 == 0 || p.guestStatus(g).Pair == "" }

// checkNewest checks that a guest which boots from older data has got the newest data that survived the disaster. It compares
// with the second newest restore point rather than the newest, because the leader compares times with a margin.
func (g *guest) checkNewest(a Access) error {
	best := max(g.surviving.copyVersion, g.surviving.point.Previous)
	if a.Image == g.firstImage() && a.Found < best {
		return found(DeadEnd, "%s boots on %s with version %d, although version %d had survived", g.name, a.Host, a.Found, best)
	}
	return nil
}

// restoredOn records that a lost guest has been restored from a restore point on host, and checks that no surviving copy was
// newer. The guest's old copies must stay unchanged until they are discarded.
func (p *player) restoredOn(g *guest, host ft.HostID) error {
	if !g.surviving.exist() {
		return nil
	}
	if g.surviving.copyVersion > g.surviving.point.Version {
		return found(DeadEnd, "%s is restored with version %d, although a copy had version %d", g.name, g.surviving.point.Version, g.surviving.copyVersion)
	}
	g.primaryHost = host
	g.surviving = survivingData{}
	g.retired = map[ft.HostID]retiredCopy{}
	delete(g.flushed, g.data) // the simulated restore points have only the first disk
	g.data = ""
	g.replicas.request(false, 1)
	for _, c := range p.world.Copies(g.uuid) {
		if c.Host == host {
			continue
		}
		if !c.Marked {
			g.unmarkedOn = append(g.unmarkedOn, c.Host)
		}
		if c.Complete && c.Versions != nil {
			g.retired[c.Host] = retiredCopy{version: c.Versions[g.firstImage()], hasGuestProcess: c.Active && !c.Replica, isUnmarked: !c.Marked}
		}
	}
	return nil
}

// noteUnmarkedCopy records whether the copy that a failover to an outdated replica would leave behind has no metadata.
func (p *player) noteUnmarkedCopy(g *guest) {
	if own, has := p.copyOn(g, g.primaryHost); has && !own.Marked && !p.healthy(g.primaryHost) {
		g.unmarkedOn = append(g.unmarkedOn, g.primaryHost)
	}
}

// retiredCopy is the state of an old copy at the time when a restore retired it.
type retiredCopy struct {
	version         uint64 // the version of its first image
	hasGuestProcess bool   // the guest's old process still existed
	// isUnmarked is true if the copy had no metadata. libvirt's autostart may then run it until its host has reached the leader.
	isUnmarked bool
}

// checkRetired checks that nothing has deleted or overwritten a copy that a restore has retired.
func (p *player) checkRetired(g *guest) error {
	for host, was := range g.retired {
		c, _ := p.copyOn(g, host)
		version := c.Versions[g.firstImage()]
		if was.isUnmarked && c.Complete {
			continue
		}
		if was.hasGuestProcess && !c.Active && version <= was.version { // Ending the process loses the writes that the guest had not flushed.
			was = retiredCopy{version: version}
			g.retired[host] = was
		}
		if isChanged := !c.Complete || version != was.version; isChanged && p.hasSetAside(g, host) {
			delete(g.retired, host)
		} else if isChanged {
			return found(StaleCopy, "the retired copy of %s on %s was deleted or overwritten without ftctl discard: it had version %d", g.name, host, was.version)
		}
	}
	return nil
}

func (g *guest) firstImage() string { return g.key + ".qcow2" }
