package ft

import "slices"

// InMaintenance reports whether a maintenance has emptied a host and expects it to go offline.
func (c Controls) InMaintenance(host HostID) bool {
	m := c.Maintenance
	if !slices.Contains(m.Batch(), host) {
		return false
	}
	phase := m.Phase
	if phase == MaintenancePaused {
		phase = m.Before
	}
	return phase == MaintenanceWorking || phase == MaintenanceReturning
}
