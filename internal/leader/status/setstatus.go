package status

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/planner"
)

// judgeSet is judgeSecondaries for a guest with a replica set, which means that more than one replica was requested for it. At
// least one replica must be in sync. It is enough that one such replica is outside the guest's fault domain and could take over.
// Missing replicas are only mentioned in the reason.
func (c *statusBuilder) judgeSet() (f finding) {
	switch {
	case !slices.ContainsFunc(c.protection.Replicas, c.isUsefulReplica):
		f = finding{flaw: ft.FlawPlacement, reason: fmt.Sprintf("no replica in sync is known to be outside the fault domain of %s", c.guestStatus.Host)}
	case c.pairStatus.Status == ft.PairNonCompliant: // the placement violates a rule
		f = finding{flaw: ft.FlawPlacement, reason: c.pairStatus.Reason}
	default:
		f = c.judgeTakeover()
	}
	if inSync := ft.CountInSync(c.protection.Replicas); inSync < c.protection.Wanted {
		f.reason = leader.JoinReasons(c.shortfallText(inSync), f.reason)
	} else if _, crowded := c.cluster.State.CrowdedSince[c.pairStatus.Name]; crowded && f.reason == "" {
		f.reason = "two of its hosts share a fault domain, and could be farther apart; see ftctl rebalance"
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

// shortfallText describes how many of its replicas the guest has, and what is wrong with the next one.
func (c *statusBuilder) shortfallText(inSync int) string {
	count, why := fmt.Sprintf("%d of %d replicas", inSync, c.protection.Wanted), c.cluster.State.Repairs[c.pairStatus.Name].WaitReason
	if inSync < len(c.protection.Replicas) { // the replicas that are in sync come first
		why = c.protection.Replicas[inSync].Reason
	}
	if why == "" {
		return count
	}
	return count + "; " + strings.TrimPrefix(why, "it has "+count+", and ") // The planner's reason repeats the count.
}
