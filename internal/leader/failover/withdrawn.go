package failover

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// HasWithdrawn reports whether a host says that it has withdrawn the start of a guest.
func HasWithdrawn(v *ft.View, h ft.HostID, uuid string) bool {
	return reported.StartFailureOn(v.Host(h), uuid) != nil
}

// AwaitsRepair reports whether both hosts of a failover have tried and failed to start the guest. The leader then does not ask
// the target again until an operator requests a start.
func AwaitsRepair(c *assess.Cluster, f ft.Failover) bool {
	return !assess.WhyNeitherCanStart(c.View, f).IsZero() && c.State.Replies.ForFailover(f).Failures > 0
}

// StartCommand returns the ftctl command that starts a guest.
func StartCommand(guest string) string { return summary.Command("ftctl start", guest, "") }
