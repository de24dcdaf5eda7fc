package loop

import (
	"slices"

	"ftagent/internal/ft"
)

// KeptImagesOn returns the paths of the images that a host has kept after removing their copies, according to its last report.
func (c *Core) KeptImagesOn(host ft.HostID) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	report := c.reports[host].Report
	if len(report.KeptPaths) == 0 { // Each item begins with its path.
		return slices.Clone(report.KeptImages)
	}
	return slices.Clone(report.KeptPaths)
}
