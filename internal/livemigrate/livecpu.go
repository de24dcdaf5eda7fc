package livemigrate

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A host-passthrough guest uses all features of its host's CPU. A live migration does not check that the destination's CPU has
// them too, so the guest could crash there. Such a guest is therefore moved live only after the destination's
// libvirt has compared the two CPUs and confirmed that they are compatible.
//
// The comparison is one of the checks that a destination makes before a reservation. If libvirt cannot compare the CPUs, that
// check only gives a warning. This file treats such a warning as a refusal.

// CheckCPU refuses the switchover of a guest on this host, unless the target is known to have all features of the guest's CPU.
func (e *Executor) CheckCPU(ctx context.Context, g ft.Guest, to ft.HostID) error {
	// HostCPU is set only for a host-passthrough guest. Other guests need no comparison.
	if g.HostCPU == nil {
		return nil
	}
	queryCtx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	needs, err := e.o.Hypervisor.Needs(queryCtx, g.UUID)
	if err != nil {
		return refuse(ft.RefusedHypervisor, "%s cannot find out what %s needs (%s)", e.o.Host, g.Name, describeFailure(err, e.o.LibvirtTimeout))
	}
	return e.compareCPU(ctx, g, needs, to)
}

// compareCPU asks the destination whether it can provide needs.LiveCPU, and refuses unless it clearly can. LiveCPU is the CPU
// model of this host. It is empty unless the guest is host-passthrough, and compareCPU then does nothing.
func (e *Executor) compareCPU(ctx context.Context, g ft.Guest, needs ft.GuestNeeds, to ft.HostID) error {
	switch needs.LiveCPU {
	case "":
		return nil
	case ft.UnknownCPU:
		return refuse(ft.RefusedCPU, "libvirt on %s cannot list the features of its CPU, so %s can move only while it is shut off", e.o.Host, g.Name)
	}
	// Wait a little longer than the destination waits for its libvirt, so that its report of a timeout arrives.
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout+answerMargin)
	defer cancel()
	// There is no separate endpoint for comparing CPUs. So ask for the checks of a made-up order to protect the guest
	// (KindProtect) that needs only this CPU. Nothing is reserved, and the results of all other checks are ignored.
	checks, err := e.o.Peers.CheckArrival(ctx, to, wire.ReservationRequest{
		Order:  ft.Order{Move: ft.Move{Kind: ft.KindProtect, From: e.o.Host, To: to}, Level: ft.LevelHost},
		Source: e.o.Host,
		Guest:  ft.Guest{UUID: g.UUID, Name: g.Name, State: ft.GuestRunning},
		Needs:  &ft.GuestNeeds{Emulator: needs.Emulator, Arch: needs.Arch, Machine: needs.Machine, VirtType: needs.VirtType, CPU: needs.LiveCPU},
	})
	if err != nil {
		return refuse(ft.RefusedUnreachable, "%s has not compared its CPU with that of %s: %v", to, g.Name, err)
	}
	// Code identifies a check by the refusal that it would cause, even if the check has passed.
	i := slices.IndexFunc(checks, func(c ft.Check) bool { return c.Code == ft.RefusedCPU })
	if i < 0 {
		return refuse(ft.RefusedHypervisor, "libvirt on %s has not compared its CPU with that of %s", to, g.Name)
	}
	if checks[i].Result != ft.CheckOK {
		return refuse(ft.RefusedCPU, "%s cannot move to %s while it runs, because %s", g.Name, to, checks[i].Text)
	}
	return nil
}

// requireCPU turns a destination's warning about the CPU into a failure.
func requireCPU(all []ft.Check) {
	for i, c := range all {
		if c.Code == ft.RefusedCPU && c.Result == ft.CheckWarning {
			all[i].Result = ft.CheckFails
		}
	}
}
