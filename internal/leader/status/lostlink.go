package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/switchover"
)

// adviseOnLostLinks adds to each alarm about a lost link what the leader does about it, and what an operator can do.
func (b *publisher) adviseOnLostLinks() {
	b.status.Alarms = slices.Clone(b.status.Alarms)
	for i := range b.status.Alarms {
		if alarm := &b.status.Alarms[i]; alarm.Code == ft.AlarmLink {
			alarm.Text += ". " + lostLinkAdvice(b.cluster, alarm.Pair).String()
		}
	}
}

// lostLinkAdvice returns the sentences that follow the alarm about a guest's lost link.
func lostLinkAdvice(c *assess.Cluster, pair string) ft.Reason {
	repair := reasons.CheckCable.With()
	a := c.Assess(pair)
	if !a.HasLostLink() || c.View.ProtectedPair(pair) == nil {
		return repair
	}
	if a.Record().FailoverInProgress() {
		return reasons.MovingToLink.With(a.Record().Failover.To, repair)
	}
	f, err := switchover.NewChecker(c).ToLink(a)
	if err == nil {
		return reasons.MovesToLinkSoon.With(f.To, switchover.LinkLostAfter, repair)
	}
	if a.Target().IsReported() && a.Target().IsReady() && len(a.Target().Guest.DeadEnds) == 0 {
		repair = reasons.CheckCableOrSwitchOver.With(a.Target().Host.Host, a.Primary().Guest.Name)
	}
	return reasons.StaysWithoutLink.With(switchover.WhyRefused(err), repair)
}
