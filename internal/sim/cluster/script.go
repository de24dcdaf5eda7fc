package cluster

import (
	"slices"

	"ftagent/internal/ft"
)

// script is what a scenario decides instead of the seed. Its faults are events that the test schedules.
type script struct {
	pairs []scriptedPair
	on    map[string]func()    // by moment; each is called only once
	build func()               // places guests that are not among the pairs; may be nil
	roles map[string]ft.HostID // the hosts that are target and sibling in the first failover
}

type scriptedPair struct {
	name               string
	kind               ft.Mechanism
	primary, secondary ft.HostID
}

// asWritten reports whether a scenario runs without a seed, which would add surprises to it.
func (s *Sim) asWritten() bool { return s.script != nil && s.o.Seed == 0 }

// fill places the pairs.
func (sc *script) fill(s *Sim) {
	if sc.build != nil {
		sc.build()
	}
	for _, p := range sc.pairs {
		s.fillProtected(p.name, 1<<40, func(h *host) bool { return h.name == p.primary }, func(_, h *host) bool { return h.name == p.secondary })
	}
}

func (sc *script) kindOf(pair string) ft.Mechanism {
	return sc.pairs[slices.IndexFunc(sc.pairs, func(p scriptedPair) bool { return p.name == pair })].kind
}

// The moments for which a scenario can wait.
const (
	momentPermission = "permission" // the leader has let a host promote its secondary
	momentPromotion  = "promotion"  // a secondary is about to serve
	momentCommit     = "commit"     // the ledger has outdated the other replicas for it
	momentGivenUp    = "given-up"   // the failover was abandoned before its commit
	momentBuild      = "build"      // an order is about to ask a host for a new secondary
	momentRequire    = "latch"      // a new secondary has all data, and the old one is not outdated yet
	momentInSync     = "in-sync"    // the new replica's host has been told that it is in sync, and has not answered yet
	momentCaughtUp   = "caught-up"  // like momentInSync, for a replica that is still to be compared
	momentFailover   = "failover"   // a leader has decided on an automatic failover
	momentHandOver   = "hand-over"  // the source of a switchover has become the replica, and has not told the target yet
	momentArrival    = "arrival"    // the target of a switchover has its lease, and is about to make the guest its primary
	momentPause      = "pause"      // the lease enforcer has read a guest's metadata, and connects to its QEMU to pause it
	momentResume     = "resume"     // an agent is about to resume a guest
	momentExport     = "export"     // an agent is about to export a node of a guest that runs
)

// cast records the roles of the hosts in the first failover that a leader decides on. sc may be nil.
func (sc *script) cast(f *ft.Failover, instances []*instance) {
	if sc == nil || sc.roles != nil {
		return
	}
	sc.roles = map[string]ft.HostID{"target": f.To}
	for _, x := range instances {
		if at := x.at.name; at != f.From && at != f.To {
			sc.roles["sibling"] = at
		}
	}
}

// reaches runs the action that the scenario has registered for a moment, if there is one. sc may be nil.
func (sc *script) reaches(moment string) {
	if sc != nil && sc.on[moment] != nil {
		sc.on[moment]()
		delete(sc.on, moment)
	}
}
