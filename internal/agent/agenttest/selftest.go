package agenttest

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// No guest can start on these hosts, and host-f has no pool. The lab has the rounds that get further.

// SelftestStatus implements api.Selftest.
func (a *Agent) SelftestStatus(ctx context.Context) (overview.Status, error) { return a.Status(ctx) }

// SelftestHost implements api.Selftest.
func (a *Agent) SelftestHost(_ context.Context, host ft.HostID) (wire.SelftestHost, error) {
	h := wire.SelftestHost{Hardware: wire.SelftestHardware{
		Agent: "0.1.0", Hypervisor: "libvirt 9.0.0, QEMU 7.2.22", Kernel: "6.1.0-40-amd64", CPU: "AMD EPYC-Milan", Threads: 64, MemoryMiB: 262144,
		Accelerator: "kvm", Security: []string{"apparmor", "dac"},
	}}
	if host != "host-f" {
		h.Pools = []wire.SelftestPool{{Name: "default", Type: "dir", Path: "/var/lib/libvirt/images"}}
	}
	return h, nil
}

// ChangeSelftest implements api.Selftest.
func (a *Agent) ChangeSelftest(_ context.Context, o wire.SelftestOrder) error {
	if o.Do == wire.SelftestCreate {
		return &ft.Fault{Code: ft.FaultFailed, Text: "Could not access KVM kernel module"}
	}
	return nil
}

// CommandSelftest implements api.Selftest.
func (a *Agent) CommandSelftest(context.Context, wire.SelftestOrder) error { return nil }

// ForgetSelftests implements api.Selftest.
func (a *Agent) ForgetSelftests(context.Context) error { return nil }
