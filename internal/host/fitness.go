package host

import (
	"context"
	"crypto/sha256"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// An administrator can give a protected guest a device for which "ftctl protect" would have refused it, such as an NVDIMM. This
// file repeats that command's checks whenever a definition changes. The result goes into the host's report, and degrades the guest.

// fitnessEvery is the interval at which the definitions are read even if libvirt has reported no change. It reports none for
// virsh attach-device --config.
const fitnessEvery = 10 * time.Second

// fitness is the result of the last check of a running guest's definitions.
type fitness struct {
	digest [sha256.Size]byte // digest covers the definitions that were checked.
	unfit  string            // unfit is the value for ft.Guest.Unfit.
}

func (h *Host) fitnessOf(uuid string) *worker.Cell[fitness] {
	return worker.Memory[worker.Cell[fitness]](h.workers, uuid)
}

// watchFitness adds the routine that checks the definitions of each running protected guest.
func (h *Host) watchFitness() {
	h.workers.Add(worker.Routine{Name: "fitness", Wanted: runsAsPrimary, AfterEdits: true, Do: func(ctx context.Context, g ft.Guest) time.Duration {
		if err := h.checkFitness(ctx, g); err != nil {
			h.o.Log.Debug().Err(err).Str("guest", g.Name).Msg("the guest's definitions could not be checked: trying again")
		}
		return fitnessEvery
	}})
}

// checkFitness checks both definitions of a guest, because its data is in the live one, and a failover boots the persistent one.
func (h *Host) checkFitness(ctx context.Context, g ft.Guest) error {
	hv := h.o.Libvirt
	if err := protect.CheckMonitor(ctx, hv, g.UUID); err != nil { // libvirt may not return the definitions while the monitor is busy.
		return err
	}
	live, err := hv.RunningXML(ctx, g.UUID)
	if err != nil {
		return err
	}
	persistent, err := hv.DomainXML(ctx, g.UUID)
	if err != nil {
		return err
	}
	last := h.fitnessOf(g.UUID).Get()
	next := fitness{digest: sha256.Sum256([]byte(live + persistent))}
	if next.digest == last.digest {
		return nil
	}
	next.unfit = protect.WhyUnfit(hv, live, g.Pair.Mechanism)
	if next.unfit == "" {
		next.unfit = protect.WhyUnfit(hv, persistent, g.Pair.Mechanism)
	}
	h.fitnessOf(g.UUID).Set(next)
	if next.unfit != last.unfit {
		h.o.Leader.ReportSoon()
	}
	return nil
}
