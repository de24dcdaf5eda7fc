// Package hostinfo reads facts about the local host from libvirt, /proc, /sys and configuration files. Its Observer measures
// the CPU, memory, disk and network capacity that is available to guests, and how much of it is free. The other functions check
// individual settings, such as AppArmor rules and migration ports.
package hostinfo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
)

// Hypervisor is the part of libvirt that an Observer uses. Both methods return when the context is cancelled or their own
// timeout expires.
type Hypervisor interface {
	Facts(ctx context.Context) (ft.NodeFacts, error)
	Guests(ctx context.Context) ([]ft.Guest, error)
}

// Override replaces the measured capacity of a resource with a configured value. A nil field means that the resource is
// measured. For an overridden resource, the capacity is exactly the configured value, without reserve or overcommit, and the
// free amount is the capacity minus the demands of the active guests.
type Override struct {
	CPU       *int64 // vCPUs
	MemoryMiB *int64
	DiskGiB   *int64
	NICMbps   *int64
}

// Options configure an Observer.
type Options struct {
	Hypervisor Hypervisor
	FS         fs.FS // the root directory, for /proc and /sys
	Override   Override
	// CPUOvercommit is the number of vCPUs allowed per CPU thread. MemoryOvercommit is the allowed ratio of guest memory to
	// physical memory. A value of 1 means no overcommit.
	CPUOvercommit    float64
	MemoryOvercommit float64
	DiskOvercommit   float64        // see ft.Guest.Overcommitted
	MemoryReserve    ft.MiB         // the memory that is reserved for the host itself
	NIC              string         // the network interface to measure; if empty, the interface of the default route
	Log              zerolog.Logger // must already have its component field
}

// Observer observes one host. Only one goroutine may use it at a time.
type Observer struct {
	o               Options
	facts           ft.NodeFacts // the hypervisor's latest answer, or zero if it has never answered
	guests          []ft.Guest
	guestsKnown     bool
	meter           meter
	growth          growthTracker
	loggedFallbacks map[string]string // the message that was last logged for each subject, to avoid repeating it
}

// Observation is the state of the host at one moment. Each amount in Free is between 0 and the corresponding amount in
// Capacity.
type Observation struct {
	Capacity ft.Resources
	Free     ft.Resources // zero while GuestsKnown is false
	// SpareMiB is the result of SpareMemory, or nil if that is unknown.
	SpareMiB *int64
	// Guests is sorted by name and then by UUID. While the hypervisor is not responding, it contains the last known guests.
	Guests      []ft.Guest
	GuestsKnown bool // the hypervisor has returned its guests at least once
	// Detail is the error from querying the hypervisor. It is empty if the hypervisor has answered.
	Detail string
	Unable ft.Unable      // Unable lists the kinds of protection that this host cannot run, according to the hypervisor's latest answer.
	CPU    ft.CPUFeatures // from the hypervisor's latest answer
	Pools  []ft.PoolUse
	// HypervisorVersion names the versions of libvirt and QEMU. It is empty until the hypervisor has answered.
	HypervisorVersion string
}

// Filling returns the warnings of all storage pools that are running out of free space.
func (o Observation) Filling() (all []string) {
	for _, p := range o.Pools {
		if p.Fills != "" {
			all = append(all, p.Fills)
		}
	}
	return all
}

// New validates the options and returns an Observer. It does not read anything from the host.
func New(o Options) (*Observer, error) {
	var errs []error
	if o.Hypervisor == nil {
		errs = append(errs, errors.New("hypervisor: missing"))
	}
	if o.FS == nil {
		errs = append(errs, errors.New("fs: missing"))
	}
	if !(o.CPUOvercommit > 0) {
		errs = append(errs, fmt.Errorf("cpu overcommit: %v: must be greater than 0", o.CPUOvercommit))
	}
	if !(o.MemoryOvercommit >= 1) {
		errs = append(errs, fmt.Errorf("memory overcommit: %v: must be at least 1", o.MemoryOvercommit))
	}
	if o.MemoryReserve < 0 {
		errs = append(errs, fmt.Errorf("memory reserve: %v: must not be negative", o.MemoryReserve))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("hostinfo options: %w", err)
	}
	return &Observer{o: o, loggedFallbacks: map[string]string{}}, nil
}

// Observe measures the current state of the host. If the hypervisor does not respond, Observe still succeeds: it sets Detail
// and uses the last known values. It returns an error only if the context is done.
func (h *Observer) Observe(ctx context.Context) (Observation, error) {
	detail := h.queryHypervisor(ctx)
	if err := ctx.Err(); err != nil {
		return Observation{}, err
	}
	var used ft.Resources // the total demand of the active guests
	for _, g := range h.guests {
		if g.State.Active() {
			used = used.Add(g.ResourcesUsed())
		}
	}
	ob := Observation{Guests: slices.Clone(h.guests), GuestsKnown: h.guestsKnown, Detail: detail, CPU: h.facts.CPU, Unable: h.facts.Unable}
	ob.HypervisorVersion = h.facts.Hypervisor
	ob.Capacity.CPU, ob.Free.CPU = h.cpu(used.CPU)
	h.memory(used, &ob.Capacity, &ob.Free)
	if mib, known := h.SpareMemory(); known {
		ob.SpareMiB = &mib
	}
	ob.Capacity.DiskGiB, ob.Free.DiskGiB = h.disk(used.DiskGiB)
	ob.Pools = h.growth.update(time.Now(), h.facts.Pools, h.guests)
	ob.Capacity.NICMbps, ob.Free.NICMbps = h.nic(time.Now(), used.NICMbps)
	if !h.guestsKnown {
		ob.Free = ft.Resources{} // without the guest list, nothing can safely be offered as free
	}
	ob.Free = ob.Free.Clamp(ob.Capacity)
	return ob, nil
}

// queryHypervisor refreshes the cached guests and host facts. It returns the error text if a query fails, and otherwise an
// empty string.
func (h *Observer) queryHypervisor(ctx context.Context) (detail string) {
	guests, err := h.o.Hypervisor.Guests(ctx)
	if err != nil {
		return err.Error()
	}
	slices.SortFunc(guests, func(a, b ft.Guest) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.UUID, b.UUID))
	})
	for i, g := range guests {
		guests[i] = g.Overcommitted(h.o.DiskOvercommit)
	}
	h.guests = guests
	h.guestsKnown = true
	facts, err := h.o.Hypervisor.Facts(ctx)
	if err != nil {
		return err.Error()
	}
	h.facts = facts
	for i := range h.guests {
		d := &h.guests[i].Demand
		d.HugeMiB = min(facts.InHugePages[h.guests[i].UUID], d.MemoryMiB)
	}
	return ""
}

// logFallback logs why a resource cannot be measured, so that a fallback value is used. It logs each reason only once in a row.
// An empty text means that the measurement works again.
func (h *Observer) logFallback(subject, text string) {
	if h.loggedFallbacks[subject] == text {
		return
	}
	h.loggedFallbacks[subject] = text
	if text != "" {
		h.o.Log.Debug().Str("subject", subject).Str("note", text).Msg("cannot measure a resource, using a fallback value")
	}
}

// overridden returns the capacity and the free amount of a resource whose total is configured. used is the active guests'
// demand.
func overridden(total, used int64) (capacity, free int64) { return total, total - used }
