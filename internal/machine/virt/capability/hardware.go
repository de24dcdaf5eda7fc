package capability

import (
	"context"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/capsxml"
)

// Hardware returns libvirt's description of this host's CPU, memory, hypervisor and security drivers, for the self-test.
func (pr *Prober) Hardware(ctx context.Context) (h wire.SelftestHardware, err error) {
	facts, err := pr.Facts(ctx)
	if err != nil {
		return h, err
	}
	doc, err := pr.Capabilities(ctx)
	if err != nil {
		return h, err
	}
	h, err = capsxml.Hardware(doc)
	h.Hypervisor = facts.Hypervisor
	h.Threads = facts.Threads
	h.MemoryMiB = facts.MemoryMiB
	return h, err
}

// Capabilities returns libvirt's description of this host and of the guests that it can run (virConnectGetCapabilities).
func (pr *Prober) Capabilities(ctx context.Context) (doc string, err error) {
	err = pr.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		doc, err = daemon.Call(ctx, k, "capabilities", driver.Link.ConnectGetCapabilities)
		return err
	})
	return doc, err
}
