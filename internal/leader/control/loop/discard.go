package loop

import "ftagent/internal/ft"

// KeptImagesOn returns the paths of the images that a host has kept after removing their copies, according to its last report.
func (c *Core) KeptImagesOn(host ft.HostID) (paths []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, item := range c.reports[host].Report.KeptImages {
		paths = append(paths, ft.KeptImagePath(item))
	}
	return paths
}
