package fencing

import (
	"context"
	"sync"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/fence"
)

// Devices operates the fence devices in this host's configuration, with which it can power off other hosts. Config
// is the file alone, without the cluster settings.
type Devices struct{ Config *config.Config }

// DevicesOf returns the fence devices that are configured for a host.
func (f Devices) DevicesOf(h ft.HostID) (all []fence.Device) {
	for _, device := range f.Config.FenceOf(h) {
		all = append(all, fence.Device{Agent: device.Agent, Options: device.Options, Secrets: device.SecretsFile, Timeout: device.Timeout, Level: device.Level})
	}
	return all
}

// PowerOff powers a host off, and returns the name of the device that did it.
func (f Devices) PowerOff(ctx context.Context, h ft.HostID) (by string, err error) {
	return fence.Fencer{}.Off(ctx, h, f.DevicesOf(h))
}

// QueryPower asks all fence devices of a host, in parallel, whether the host is on. The timeout applies to each device.
func (f Devices) QueryPower(ctx context.Context, h ft.HostID, timeout time.Duration) []ft.FenceDevice {
	devices := f.DevicesOf(h)
	all := make([]ft.FenceDevice, len(devices))
	var queries sync.WaitGroup
	for i, d := range devices {
		queries.Go(func() {
			d.Timeout = min(d.Timeout, timeout)
			power, err := fence.Fencer{}.Status(ctx, h, d)
			all[i] = ft.FenceDevice{Agent: d.Agent, Power: power}
			if err != nil {
				all[i].Error = err.Error()
			}
		})
	}
	queries.Wait()
	return all
}

// fenceFactTimeout limits the query of a fence device in AskFences. It is shorter than fenceTestTimeout, because a checkup
// ("ftctl doctor") has less time than an operator's fence test.
const fenceFactTimeout = 8 * time.Second

// AskFences queries the fence devices of the given hosts for a checkup. It returns nil if no device is configured.
func (f Devices) AskFences(ctx context.Context, hosts []ft.HostID) []wire.FenceFact {
	if len(f.Config.Fence) == 0 {
		return nil
	}
	all := make([]wire.FenceFact, len(hosts))
	var queries sync.WaitGroup
	for i, h := range hosts {
		queries.Go(func() { all[i] = wire.FenceFact{Host: h, Devices: f.QueryPower(ctx, h, fenceFactTimeout)} })
	}
	queries.Wait()
	return all
}

// AutoFenceCheck returns a function that reports whether a host can be fenced automatically, for
// leader.FailoverSettings.HasFence. It returns nil if automatic fencing is disabled or no device is configured.
func (f Devices) AutoFenceCheck() func(ft.HostID) bool {
	if !f.Config.Failover.Fence || len(f.Config.Fence) == 0 {
		return nil
	}
	return func(h ft.HostID) bool { return len(f.Config.FenceOf(h)) > 0 }
}
