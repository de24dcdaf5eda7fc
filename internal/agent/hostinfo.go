package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"ftagent/internal/config"
	"ftagent/internal/hostinfo"
	"ftagent/internal/livemigrate"
)

// hostInfo provides this host's resources and guests to concurrent callers. It serializes them, because an Observer supports
// only one caller at a time.
type hostInfo struct {
	observer     *hostinfo.Observer
	observerFree chan struct{} // a lock; holds one element while the observer is free

	hypervisor     Hypervisor
	root           fs.FS
	links          hostinfo.Links
	libvirtURI     string        // the URI of this host's libvirt for other hosts
	isolatedBridge string        // the bridge for secondaries of COLO pairs
	ports          config.Ports  // for the memory of incoming guests
	statLock       chan struct{} // a lock; holds one element while files are being checked
}

func (a *Agent) newHostInfo() (*hostInfo, error) {
	c := a.cfg.Host
	root := a.o.Root
	if root == nil {
		root = os.DirFS("/")
	}
	o := hostinfo.Options{
		Hypervisor: a.o.Hypervisor, FS: root, CPUOvercommit: c.CPUOvercommit, MemoryOvercommit: c.MemoryOvercommit,
		DiskOvercommit: c.DiskOvercommit, MemoryReserve: c.MemoryReserve, NIC: c.NIC, Log: a.component("hostinfo"),
		Override: hostinfo.Override{CPU: c.Capacity.CPU},
	}
	if m := c.Capacity.Memory; m != nil {
		o.Override.MemoryMiB = new(int64(*m))
	}
	if d := c.Capacity.Disk; d != nil {
		o.Override.DiskGiB = new(int64(*d) / 1024)
	}
	if n := c.Capacity.NIC; n != nil {
		o.Override.NICMbps = new(int64(*n))
	}
	observer, err := hostinfo.New(o)
	h := &hostInfo{
		observer: observer, observerFree: make(chan struct{}, 1),
		hypervisor: a.o.Hypervisor, root: root, libvirtURI: a.cfg.MigrationURI(), isolatedBridge: a.cfg.Replication.Bridge, ports: memoryPorts(a.cfg, root), statLock: make(chan struct{}, 1),
	}
	h.observerFree <- struct{}{}
	return h, err
}

// observe returns the current state of the host. It waits for other callers to finish, and fails if ctx expires first.
func (h *hostInfo) observe(ctx context.Context) (hostinfo.Observation, error) {
	select {
	case <-h.observerFree:
	case <-ctx.Done():
		return hostinfo.Observation{}, errors.New("libvirt did not answer in time")
	}
	defer func() { h.observerFree <- struct{}{} }()
	return h.observer.Observe(ctx)
}

// FreeSpace returns the free resources and the guests of this host (livemigrate.Observer).
func (h *hostInfo) FreeSpace(ctx context.Context) (livemigrate.Space, error) {
	o, err := h.observe(ctx)
	if err == nil && o.Detail != "" {
		err = errors.New(o.Detail)
	}
	return livemigrate.Space{Capacity: o.Capacity, Free: o.Free, SpareMiB: o.SpareMiB, Guests: o.Guests}, err
}
