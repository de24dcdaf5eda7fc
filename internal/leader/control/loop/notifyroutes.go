package loop

import "ftagent/internal/ft"

// ReportedReceivers returns the receivers that each host has reported, or nil if this host does not lead.
func (c *Core) ReportedReceivers() map[ft.HostID][]ft.Receiver {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term == 0 {
		return nil
	}
	all := map[ft.HostID][]ft.Receiver{}
	for host := range c.reports {
		if receivers := c.reports[host].Report.Receivers; len(receivers) > 0 {
			all[host] = receivers
		}
	}
	return all
}
