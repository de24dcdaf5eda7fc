package mirror

import (
	"context"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// To libvirt a replica is a paused guest, so tools and people resume it, or start it when it has ended. DESIGN.md lists what
// each command does to it.

// Calm undoes what virsh resume has done to the process of a replica. It does nothing while something else works on the replica.
func (h *Replicas) Calm(ctx context.Context, uuid string) error {
	if !h.TryLock(uuid) {
		return nil
	}
	defer h.Unlock(uuid)
	hv := h.Hypervisor
	g, err := hv.Guest(ctx, uuid)
	if err != nil || !isReplica(g) || !g.State.Active() {
		return err
	}
	s, err := hv.OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	st, err := protect.Ask(ctx, s)
	switch {
	case err != nil || st.Run == "postmigrate":
		return err
	case st.Run == "inmigrate":
		return s.Park(ctx)
	}
	if left, err := disksDetached(ctx, protect.QEMU{s}); err != nil || !left {
		return err // the guest is arriving
	}
	h.Log.Warn().Str("guest", g.Name).Msg("somebody has resumed or reset the process that the guest has left: it is ended, and the replica gets a resync")
	if err := s.Suspend(ctx); err != nil {
		return err
	}
	if moved, err := hv.DefinedAsSecondary(ctx, uuid); err != nil || !moved {
		return err
	}
	if err := h.prepareEnd(ctx, g); err != nil {
		return err
	}
	return hv.Quit(ctx, uuid) // it may have changed the variables of its firmware
}

// disksDetached reports whether Yield has taken the disks from the devices.
func disksDetached(ctx context.Context, q protect.QEMU) (bool, error) {
	all, err := q.Devices(ctx)
	for _, d := range all {
		if strings.HasPrefix(d.Node, protect.Placeholders) {
			return true, err
		}
	}
	return false, err
}

// whyUntrusted returns why the images of a replica may not be like the guest's disks, or an empty string.
func (h *Replicas) whyUntrusted(ctx context.Context, g ft.Guest) (why string, err error) {
	if !g.State.Active() {
		return "has ended unexpectedly", nil
	}
	err = h.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
		st, err := protect.Ask(ctx, m)
		if err != nil || st.Run == "postmigrate" {
			return err
		}
		q := protect.QEMU{m}
		if st.Run == "inmigrate" {
			offers, err := isExporting(ctx, q)
			if !offers {
				why = "was started again after it had ended" // and the agent does not know how
			}
			return err
		}
		if left, err := disksDetached(ctx, q); err != nil || left {
			return err
		}
		wrote, err := guestWrote(ctx, q)
		if wrote {
			why = "was resumed"
		}
		return err
	})
	return why, err
}

// isExporting reports whether a process exports its images as a replica.
func isExporting(ctx context.Context, q protect.QEMU) (bool, error) {
	var all []protect.Args
	err := q.Monitor.QMP(ctx, "query-block-exports", nil, &all)
	return slices.ContainsFunc(all, func(e protect.Args) bool { id, _ := e["id"].(string); return strings.HasPrefix(id, protect.ExportIDs) }), err
}

// reclaimDisks ends the exports of a guest that has started by itself when it arrived, under an agent that did not notice that.
// Its disks cannot be put on quorums while they are exported.
func reclaimDisks(ctx context.Context, q protect.QEMU) error {
	if offers, err := isExporting(ctx, q); err != nil || !offers {
		return err
	}
	return q.Do(ctx, "nbd-server-stop", nil)
}

// guestWrote reports whether the guest has written to a disk in this process. What arrives through an export does not count.
func guestWrote(ctx context.Context, q protect.QEMU) (wrote bool, err error) {
	var all []struct {
		QDev  string `json:"qdev"`
		Stats struct {
			Writes   int64 `json:"wr_operations"`
			Failed   int64 `json:"failed_wr_operations"`
			Discards int64 `json:"unmap_operations"`
		} `json:"stats"`
	}
	err = q.Monitor.QMP(ctx, "query-blockstats", nil, &all)
	for _, b := range all {
		wrote = wrote || b.QDev != "" && b.Stats.Writes+b.Stats.Failed+b.Stats.Discards > 0
	}
	return wrote, err
}

// prepareArrived is Arrive for a guest that may run already: an earlier agent has resumed it, or somebody else has while its memory arrived.
// It reports whether the disks that the guest has left are its replica. They are not if it has written without them.
func (p *Primary) prepareArrived(ctx context.Context, disks []ft.DiskSpec, l protect.Link, runs, copied bool) (bool, error) {
	if runs {
		enclosed, err := p.HasQuorums(ctx, disks)
		if err != nil {
			return false, err
		}
		if enclosed {
			return p.writesTo(ctx, l)
		}
		if err := p.QEMU.Do(ctx, "stop", nil); err != nil {
			return false, err
		}
	}
	wrote, err := guestWrote(ctx, p.QEMU)
	if err == nil && wrote && copied {
		copied, err = p.writesTo(ctx, l)
	}
	if err == nil {
		err = p.Arrive(ctx, disks, l, copied)
	}
	if err != nil && (runs || wrote) { // clients may have heard it, so it must not go back to its old host
		return false, undecided(err, p.QEMU.Resume(ctx))
	}
	return copied, err
}

// writesTo reports whether each write of the guest goes to the replica of a link.
func (p *Primary) writesTo(ctx context.Context, l protect.Link) (bool, error) {
	current, _, err := p.replicas(ctx, l.Disks)
	return slices.Contains(current, l.Generation), err
}
