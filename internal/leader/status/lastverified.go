package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// differenceFlaw says that a failover would not bring back the guest's data as they are, because a verification has left a
// difference. One of the two hosts has corrupted data.
func (c *statusBuilder) differenceFlaw() (f setupFlaw) {
	all := []*ft.Verification{c.protection.Verified}
	for _, r := range c.protection.Replicas {
		all = append(all, r.Verified)
	}
	for _, v := range all {
		if v.Void() || !v.Unrepaired {
			continue
		}
		hasSwapped := v.Replica == c.guestStatus.Host // A switchover counts as a replacement, but leaves the difference.
		if hasSwapped || !v.Replaced {
			f = flawOf(reasons.DifferenceUnrepaired.With())
		}
	}
	return f
}
