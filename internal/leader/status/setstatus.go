package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/planner"
)

// judgeSet is judgeSecondaries for a guest with a replica set, which means that more than one replica was requested for it. At
// least one replica must be in sync. It is enough that one such replica is outside the guest's fault domain and could take over.
// Missing replicas are only mentioned in the reason.
func (c *statusBuilder) judgeSet() (f finding) {
	switch {
	case !slices.ContainsFunc(c.protection.Replicas, c.isUsefulReplica):
		f = finding{flaw: overview.FlawPlacement, reason: reasons.NoReplicaApart.With(c.guestStatus.Host)}
	case c.pairStatus.Status == ft.PairNonCompliant: // the placement violates a rule
		f = finding{flaw: overview.FlawPlacement, reason: c.pairReason()}
	default:
		f = c.judgeTakeover()
	}
	if inSync := ft.CountInSync(c.protection.Replicas); inSync < c.protection.Wanted {
		f.reason = ft.JoinReasons("; ", c.shortfall(inSync), f.reason)
	} else if _, crowded := c.cluster.State.CrowdedSince[c.pairStatus.Name]; crowded && f.reason.IsZero() {
		f.reason = reasons.ReplicasCrowded.With()
	}
	return f
}

// isUsefulReplica reports whether a replica could take over after the loss of the guest's fault domain.
func (c *statusBuilder) isUsefulReplica(r ft.ReplicaStatus) bool {
	own, other := c.hosts[c.guestStatus.Host], c.hosts[r.Host]
	if !r.InSync || own == nil || other == nil {
		return false
	}
	return c.assessment.PairInView() == nil || planner.AreApart(c.cluster.View.Snapshot.Policy, c.assessment.PairInView(), &own.Host, &other.Host)
}

// shortfall describes how many of its replicas the guest has, and what is wrong with the next one.
func (c *statusBuilder) shortfall(inSync int) ft.Reason {
	why := c.cluster.State.Repairs[c.pairStatus.Name].WaitReason
	if inSync < len(c.protection.Replicas) { // the replicas that are in sync come first
		why = c.protection.Replicas[inSync].Why
	}
	if parts := why.ArgumentsOf(reasons.NoHostForNextReplica); parts != nil && parts[0] == inSync && parts[1] == c.protection.Wanted {
		why = reasons.NextReplicaUnplaced.With(parts[2]) // The planner's reason would repeat the count.
	}
	return ft.JoinReasons("; ", reasons.TooFewReplicas.With(inSync, c.protection.Wanted), why)
}
