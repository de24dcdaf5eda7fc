package cluster

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

const checkRestored Check = "at rest every guest is protected, without an operator"

const (
	countRestored = "(plans that restore protection)"
	countJoined   = "(plans that restore protection, and join a running one)"
)

// unprotectedYet describes the guests that serve without protection although a host could take their secondary. With
// protect.restore, the operator waits for the leader to protect them. checkPromise verifies the guests that the leader reports
// as protected.
func (s *Sim) unprotectedYet(l *lead) (why []string) {
	if !s.shape.settings.Reprotect.Always {
		return nil
	}
	v := l.View()
	var could []ft.Move
	for _, g := range s.guests {
		if g.protected == nil || !s.served(g) {
			continue
		}
		c, p := v.ProtectedPair(g.protected.pair), ft.PairByName(v.Snapshot.Pairs, g.protected.pair)
		if c == nil && s.isUnrecorded(g) {
			continue
		}
		if c == nil {
			why = append(why, fmt.Sprintf("%s is not known as a protected guest: %s", g.name, s.whereInstances(g)))
			continue
		}
		if c.Protection.State == ft.ProtectionProtected || whyUnprotected(c) != nil {
			continue
		}
		if could == nil {
			plan, _ := planner.Plan(v.Snapshot, planner.Options{Protect: planner.ProtectOptions{Only: true}}) // checkPlan finds an error
			could = plan.Moves
		}
		if s.repaired || len(p.Secondaries) > 0 || p.Primary == nil || slices.ContainsFunc(could, func(m ft.Move) bool { return m.Pair == p.Name }) {
			why = append(why, fmt.Sprintf("%s is %v (%s): %s", g.name, c.Protection.State, l.Newest().Explain(p.Name, c.Protection).Reason, s.whereInstances(g)))
		}
	}
	return append(why, s.miscountedYet(&v)...)
}

// whyUnprotected returns the documented limit that explains why a guest stays unprotected until ftctl protect is run, or
// nil. c may be nil.
func whyUnprotected(c *ft.PairView) *limit {
	if c != nil && c.DeletedOn != "" {
		return limitDeleted
	}
	return nil
}

// isUnrecorded reports whether nothing in the cluster says that a guest was ever protected. The simulator's guests begin without
// the ledger entry of ftctl protect, as after the loss of the cluster state. So that happens if the owner removes the metadata
// everywhere before a leader has recorded them.
func (s *Sim) isUnrecorded(g *guest) bool {
	stored, _ := s.truth.ledger.StoredGuest(g.uuid)
	lastKnown := s.truth.ledger.FailoverRecord(g.protected.pair).LastKnown
	if !g.protected.redefined || lastKnown.Generation > 0 || stored.Spec.Settings.Mechanism.IsMirroredOrCOLO() {
		return false
	}
	return !slices.ContainsFunc(s.instances(g), func(x *instance) bool { return x.dom.Metadata() != nil })
}

// checkWhole is called at the end of a run. Each guest that serves must have all of its replicas, unless its owner has prevented that.
func (s *Sim) checkWhole(l *lead) {
	v := l.View()
	for _, g := range s.guests {
		if g.protected == nil || !s.served(g) {
			continue
		}
		switch why := whyUnprotected(v.ProtectedPair(g.protected.pair)); {
		case s.isFullyProtected(&v, g):
			s.fig.count(countEndsProtected)
			if len(s.protectors(g)) > 1 {
				s.fig.count(countWhole)
			}
		case why != nil && g.protected.redefined:
			s.excuse(why)
		case s.isUnrecorded(g):
			s.excuse(limitUnrecorded)
		default:
			s.fail(checkRestored, "%s lacks a replica in the end: %s", g.name, s.whereInstances(g))
		}
	}
}
