package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/livemigrate"
)

// A replica is useful only if its host could start the guest in a failover. This file checks that in advance: memory, devices,
// files and links.

// startNeeds is a hypervisor that can determine what a guest needs in order to start.
type startNeeds interface {
	NeedsToStart(doc string) (ft.GuestNeeds, error)
	ProcessMemory(ctx context.Context, uuid string) (ordinary, huge ft.MiB, err error)
}

// missingForStart describes what this host is missing to start a replica's guest with the definition doc. It returns an empty
// string if nothing is missing. keptMiB is the memory that the host would free for the guest.
func (h *hostInfo) missingForStart(ctx context.Context, replica ft.Guest, doc string, keptMiB int64) (string, error) {
	hv, ok := h.hypervisor.(startNeeds)
	if !ok {
		return "", nil
	}
	n, err := hv.NeedsToStart(doc)
	if err != nil {
		return "", err
	}
	ordinaryMiB := n.MemoryMiB
	for _, p := range n.Pages {
		ordinaryMiB -= p.MemoryMiB
	}
	freeMiB, known := h.observer.SpareMemory()
	freeMiB += keptMiB
	if known && freeMiB < ordinaryMiB && replica.State.Active() { // a takeover frees or reuses the memory of the replica's QEMU
		held, _, err := hv.ProcessMemory(ctx, replica.UUID)
		if err != nil {
			return "", err
		}
		freeMiB += int64(held)
	}
	if known && freeMiB < ordinaryMiB {
		return fmt.Sprintf("there is not enough free memory for the guest, which needs %s", ft.MiB(ordinaryMiB)), nil
	}
	if replica.State.Active() { // the replica's QEMU already holds the huge pages
		n.HugePages = false
		n.Pages = nil
	}
	n.CPU = "" // the CPU was checked when the replica was created
	offer, err := h.offerForStart(ctx, n)
	if err != nil {
		return "", err
	}
	return livemigrate.CannotStart(n, offer), nil
}

// uplinksWithoutLink returns the bridges and network devices on this host that a protected guest or its secondary needs but
// that have no link.
func (h *hostInfo) uplinksWithoutLink(g ft.Guest) []string {
	uplinks := slices.Clone(g.Uplinks)
	if m := g.Pair; len(uplinks) > 0 && m.Mechanism.Has(ft.LockStep) && m.Role == ft.RoleSecondary {
		// a COLO secondary is attached to the isolated bridge, so check the bridges it would use after a takeover
		uplinks = strings.Fields(m.Replication.Bridge)
	}
	uplinks = slices.DeleteFunc(uplinks, func(name string) bool { return h.links.HasLink(h.root, name) })
	if len(uplinks) == 0 {
		return nil
	}
	return uplinks
}
