package agenttest

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Checkups implements api.Local. Everything is fine, except for what Sickness says.
func (a *Agent) Checkups(context.Context) (wire.Round, error) {
	a.Lock()
	defer a.Unlock()
	status := a.status()
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := wire.Round{Version: 1, By: "host-a", At: at, Status: &status}
	if a.IsLeaderless() {
		r.Status, r.StatusError = nil, "no leader is known"
	}
	var all []ft.HostID
	for _, h := range a.Layout.Hosts {
		all = append(all, h.Name)
	}
	for _, h := range a.Layout.Hosts {
		c := &wire.Checkup{
			Host: h.Name, Version: "1.0.0", Driver: "rpc", Hypervisor: "libvirt 9.0.0, QEMU 7.2.22", Labels: h.Labels, Level: status.Level,
			Voters: a.VoterHosts, Sees: all, TLS: true, Settings: "5f00",
			Files: []wire.FileFact{
				{Kind: "cert", Path: "/etc/ftagent/host.pem", NotAfter: at.AddDate(1, 0, 0)},
				{Kind: "gossip", Path: "/etc/ftagent/gossip.key", Mode: 0o640},
			},
			Hook: wire.FileFact{Kind: "hook", Path: "/etc/libvirt/hooks/qemu.d/50-ftagent"},
		}
		for _, to := range all {
			if to != h.Name {
				c.Probes = append(c.Probes, wire.Probe{To: to, Libvirt: &wire.Reach{Address: string(to) + ":16514", Proven: true}, Memory: &wire.Reach{Address: string(to) + ":49215"}})
			}
		}
		r.Hosts = append(r.Hosts, wire.RoundAnswer{Host: h.Name, State: h.State, Checkup: c, Clock: new(time.Millisecond), Within: time.Millisecond})
	}
	if a.Sickness != "" {
		r.Hosts[1].Checkup.Files[0].NotAfter = at.AddDate(0, 0, 12)
		r.Hosts[2].Checkup.Hook.Missing = true
	}
	if a.Sickness == "error" {
		r.Hosts[0].Checkup.Probes[1].Memory.Error = "no answer in time"
	}
	return r, nil
}
