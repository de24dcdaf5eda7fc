package qemusim

import "ftagent/internal/ft"

// SizeOf returns the vCPUs, and the memory outside of huge pages, with which a definition boots.
func (*Host) SizeOf(doc string) (ft.Compute, error) {
	d, err := Read(doc)
	return d.Demand.Compute(), err
}
