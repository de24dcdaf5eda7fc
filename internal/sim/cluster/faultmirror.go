package cluster

import "time"

// mirrorFaults returns the faults that concern only mirrored guests.
func mirrorFaults() []faultKind {
	return []faultKind{
		{"mirror: relay killed", func(s *Sim) bool { return stopRelay(s, s.mirrorHost(), false) }},
		{"mirror: relay restarted", func(s *Sim) bool { return stopRelay(s, s.mirrorHost(), true) }},
		{"mirror: a replica's disk answers with errors", func(s *Sim) bool { return breakDisk(s, s.someReplica(), false) }},
		{"mirror: a replica's disk hangs", func(s *Sim) bool { return breakDisk(s, s.someReplica(), true) }},
		{"mirror: a replica's disk fails without an agent, then the guest's host", failUnseen},
		{"mirror: replication network cut", cutReplication},
		{"mirror: guest's host cut off from its replica and the leader", cutFromBoth},
	}
}

// someMirrored returns a random mirrored guest that has a replica, or nil.
func (s *Sim) someMirrored() *instance {
	var list []*instance
	for _, g := range s.guests {
		if g.protected == nil {
			continue
		}
		for _, x := range s.instances(g) {
			if x.at.up && x.mirrored() && x.mode() == "primary" {
				list = append(list, x)
			}
		}
	}
	x, _ := pick(s, list)
	return x
}

func (s *Sim) mirrorHost() *host {
	if x := s.someMirrored(); x != nil {
		return x.at
	}
	return nil
}

func (s *Sim) someReplica() *instance {
	if x := s.someMirrored(); x != nil {
		return x.anyReplica()
	}
	return nil
}

// stopRelay stops a host's relay. systemd restarts it, usually within a second.
func stopRelay(s *Sim, h *host, orderly bool) bool {
	if h == nil || !h.up || h.kvm.Relay().Down() {
		return false
	}
	downtime := s.between(50*time.Millisecond, time.Second)
	if s.chance(0.3) {
		downtime = s.between(time.Second, 20*time.Second)
	}
	s.trace.add("%s: relay ends for %v, in order: %v", h.name, downtime, orderly)
	h.kvm.Relay().Stop(orderly)
	s.lockSteps()
	s.after(downtime, "relay starts", h.startRelay)
	return true
}

func (h *host) startRelay() {
	h.kvm.Relay().Start()
	h.s.lockSteps()
}

// breakDisk makes the disk of a replica fail or hang for a while. Its QEMU keeps responding.
func breakDisk(s *Sim, x *instance, hangs bool) bool {
	if x == nil || x.qemu() == nil {
		return false
	}
	s.breakDiskFor(x, hangs, s.between(100*time.Millisecond, 25*time.Second))
	return true
}

func (s *Sim) breakDiskFor(x *instance, hangs bool, d time.Duration) {
	q := x.qemu()
	s.trace.add("the disk of %s on %s fails for %v, hangs: %v", x.d.g.name, x.at.name, d, hangs)
	q.DiskHangs = hangs
	if !hangs {
		q.DiskError = "No space left on device"
	}
	s.lockSteps()
	s.after(d, "disk works", func() {
		q.DiskError, q.DiskHangs = "", false
		s.lockSteps()
	})
}

// failUnseen makes the disk of a replica fail briefly while the primary's agent is stopped. The primary's host may crash
// afterwards.
func failUnseen(s *Sim) bool {
	x := s.someMirrored()
	if x == nil || !running(x.at) || x.replica().qemu() == nil {
		return false
	}
	h := x.at
	h.stopAgent(false)
	h.startAgentLater(s.between(2*time.Second, 15*time.Second))
	s.breakDiskFor(x.replica(), false, time.Second)
	s.after(s.between(time.Second, 20*time.Second), "host crashes", func() {
		if !s.calm && h.up && s.chance(0.6) {
			crash(s, h)
		}
	})
	return true
}

// cutReplication cuts only the network between the QEMUs and relays of two hosts, or of one host and all others.
func cutReplication(s *Sim) bool {
	x := s.someMirrored()
	if x == nil {
		return false
	}
	p, o, all := x.at, x.anyReplica().at, s.chance(0.3)
	s.trace.add("the replication network of %s to %s is cut, to all: %v", p.name, o.name, all)
	return cutNetworks(s, s.between(time.Second, 30*time.Second), onlyReplication, func(a, b *host) bool { return a == p && (all || b == o) })
}

// cutFromBoth cuts a guest's host off from the replication network and from all agents except that of one replica. The host can
// still ask that replica to declare itself outdated.
func cutFromBoth(s *Sim) bool {
	x := s.someMirrored()
	if x == nil {
		return false
	}
	p, o, d := x.at, x.anyReplica().at, s.between(5*time.Second, 40*time.Second)
	s.trace.add("%s reaches only the agent of %s", p.name, o.name)
	cutNetworks(s, d, onlyReplication, func(a, _ *host) bool { return a == p })
	return cutNetworks(s, d, onlyAgents, func(a, b *host) bool { return a == p && b != o || b == p && a != o })
}

// loseMajority stops the agents of a majority of the voters, or crashes their hosts.
func loseMajority(s *Sim) bool {
	var voters []*host
	for _, h := range s.hosts {
		if running(h) && h.votes() {
			voters = append(voters, h)
		}
	}
	s.rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	for _, h := range voters[:min(len(voters), len(voters)/2+1)] {
		if downtime := s.between(15*time.Second, 50*time.Second); s.chance(0.3) {
			s.trace.add("%s crashes", h.name)
			h.crash()
			h.bootLater(downtime)
		} else {
			h.stopAgent(false)
			h.startAgentLater(downtime)
		}
	}
	return len(voters) > 0
}
