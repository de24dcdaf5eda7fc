package editor

import (
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
)

// SizeOf returns the vCPUs, and the memory outside of huge pages, with which a definition boots.
func (Editor) SizeOf(doc string) (ft.Compute, error) {
	d, err := domainxml.Summarize(doc)
	return ft.Compute{CPU: d.CPU, MemoryMiB: d.MemoryMiB - d.HugeMiB}, err
}

// NeedsToStart returns what a definition needs to start on this host.
func (ed Editor) NeedsToStart(doc string) (ft.GuestNeeds, error) {
	pools := ed.storage()
	d, err := domainxml.Summarize(doc)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	n, err := domainxml.Needs(doc, pools)
	for _, k := range d.Disks {
		n.Disks = append(n.Disks, ft.DiskNeed{Target: k.Target, Path: pools.FileOf(k), Pool: k.Pool})
	}
	return n, err
}
