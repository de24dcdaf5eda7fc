package status

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/switchover"
)

// adviseOnLostLinks adds to each alarm about a lost link what the leader does about it, and what an operator can do.
func (b *publisher) adviseOnLostLinks() {
	b.status.Alarms = slices.Clone(b.status.Alarms)
	for i := range b.status.Alarms {
		if alarm := &b.status.Alarms[i]; alarm.Code == ft.AlarmLink {
			alarm.Text += ". " + lostLinkAdvice(b.cluster, alarm.Pair)
		}
	}
}

// lostLinkAdvice returns the sentences that follow the alarm about a guest's lost link.
func lostLinkAdvice(c *assess.Cluster, pair string) string {
	const repair = "Check the cable and the switch"
	a := c.Assess(pair)
	if !a.HasLostLink() || c.View.ProtectedPair(pair) == nil {
		return repair
	}
	if a.Record().FailoverInProgress() {
		return fmt.Sprintf("It is moving to %s. %s", a.Record().Failover.To, repair)
	}
	f, err := switchover.NewChecker(c).ToLink(a)
	if err == nil {
		return fmt.Sprintf("It moves to %s if the link stays down for %v. %s", f.To, switchover.LinkLostAfter, repair)
	}
	advice := fmt.Sprintf("It is not moved automatically, because %s. %s", switchover.RefusalText(err), repair)
	if a.Target().IsReported() && a.Target().IsReady() && len(a.Target().Guest.DeadEnds) == 0 {
		advice += fmt.Sprintf(", or move the guest to %s: ftctl switch %s", a.Target().Host.Host, text.Shell(a.Primary().Guest.Name))
	}
	return advice
}
