package virt

import "ftagent/internal/ft"

// SizeOf returns the vCPUs, and the memory outside of huge pages, with which a definition boots.
func (*Client) SizeOf(doc string) (ft.Compute, error) {
	d, err := parseDomain(doc)
	return ft.Compute{CPU: d.cpu, MemoryMiB: d.memoryMiB - d.hugeMiB}, err
}
