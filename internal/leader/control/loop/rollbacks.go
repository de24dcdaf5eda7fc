package loop

import (
	"slices"

	"ftagent/internal/ft"
)

// Restores returns the restores that are in progress on hosts that are not dead.
func (c *Core) Restores(v *ft.View) []ft.RestoreProgress {
	return slices.DeleteFunc(c.ReportedRestores(), func(open ft.RestoreProgress) bool {
		host := v.Host(open.Host)
		return host == nil || host.State == ft.StateDead
	})
}

// ReportedRestores returns the restores in the last report of each host.
func (c *Core) ReportedRestores() (all []ft.RestoreProgress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, received := range c.reports {
		all = append(all, received.Report.Restores...)
	}
	return all
}
