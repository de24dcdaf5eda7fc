package scenarios

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// These events are part of a disaster, and apply to a host that is powered off.
const (
	Wipe      Event = "wipe"      // the host loses all of its images
	Reinstall Event = "reinstall" // the host loses its images and its guests' definitions
)

// SoleVoter runs ftagent recover on a host that has survived the loss of the majority of the voters.
const SoleVoter Event = "sole-voter"

// lose is the kind of hostLoss in which the host stays off until the recovery has finished.
const lose = "lose"

// disasters lists the choices that end a random scenario. Most of them hit the hosts that have a guest's copies. HIT is
// replaced by lose, wipe or reinstall.
var disasters = []choice{
	{4, "disaster HIT=@G HIT=@G.1"},
	{4, "disaster HIT=@G HIT=@G.1 HIT=@G.2 HIT=@leader|-|-"},
	{2, "disaster HIT=@G|HIT=@G.1 HIT=ANY HIT=ANY|-"},
	{1, "ftctl protect G --replicas 2; off @G.1; wait 30; disaster HIT=@G HIT=@G.1"},
	{1, "off @G.1; wait 2|30; disaster HIT=@G"},
	{1, "off @G; wait 2|4|5|6|7; disaster lose=@G.first HIT=@G.1"},
	{1, "& protect G --to @G.free --move; wait 0.3|1|2; disaster HIT=@G HIT=@G.1"},
	{1, "& switch G; wait 0.05|0.1|0.3; disaster HIT=@G HIT=@G.1"},
}

// hostLoss is what a disaster does to one host. kind is lose, wipe or reinstall.
type hostLoss struct {
	host ft.HostID
	kind string
}

// disaster destroys some hosts or their disks simultaneously. It first repairs all offline hosts, so that a majority survives.
func (p *player) disaster(words []string) {
	losses := p.chooseLosses(words)
	for len(p.outages) > 0 {
		p.repair(p.outages[0].host)
	}
	p.regain()
	p.liftRestrictions()
	for _, g := range p.living() {
		g.runs.request(false, false)
	}
	for _, b := range losses {
		p.logf("  %s %s", b.kind, b.host)
		p.outages = append(p.outages, outage{b.host, PowerOn})
		p.cause(b.host, PowerOff)
	}
	for _, b := range losses {
		if b.kind != lose {
			p.cause(b.host, Event(b.kind))
			p.repair(b.host)
		}
	}
	p.interruptAll()
}

// loseMajority powers three hosts off permanently. They cannot rejoin a recovered cluster, so the scenario has no final phase.
func (p *player) loseMajority(hosts []string) {
	p.skipFinalPhase = true
	for _, g := range p.living() {
		g.runs.request(false, false)
	}
	for _, host := range hosts {
		p.outages = append(p.outages, outage{ft.HostID(host), PowerOn})
		p.cause(ft.HostID(host), PowerOff)
	}
}

// chooseLosses resolves words such as lose=@g1.1. It skips a role that no host has, and wipes a host instead of losing it if
// the loss would leave no majority.
func (p *player) chooseLosses(words []string) (losses []hostLoss) {
	mayLose := len(Hosts) / 2
	if p.fewerVoters {
		mayLose--
	}
	for _, word := range words {
		kind, name, _ := strings.Cut(word, "=")
		host := ft.HostID(name)
		if role, isRole := strings.CutPrefix(name, "@"); isRole {
			host = p.host(role)
		}
		if host == "" || slices.ContainsFunc(losses, func(b hostLoss) bool { return b.host == host }) {
			p.skip("disaster", "a role does not exist, or two roles are the same host")
			continue
		}
		if kind == lose && mayLose == 0 {
			kind = string(Wipe)
		}
		if kind == lose {
			mayLose--
		}
		losses = append(losses, hostLoss{host, kind})
	}
	return losses
}
