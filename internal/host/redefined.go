package host

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// A tool that redefines a guest from its own template removes ftagent's metadata from the persistent definition, although the
// running guest keeps them. After a power failure and a failover, the guest's stale images would then look like those of an
// ordinary guest, which anyone may start. The code in this file writes the metadata back.

// redefinable is implemented by a libvirt client whose guests other tools can redefine. DefinedWithoutPair reports whether a
// guest's persistent definition has no pair metadata.
type redefinable interface {
	DefinedWithoutPair(ctx context.Context, uuid string) (bool, error)
}

// redefinedEvery is the interval at which a definition is checked even if libvirt has reported no change.
const redefinedEvery = time.Minute

// guardDefinitions adds the routine that restores the pair metadata (ftagent's state of a protected guest) in a redefined
// guest's persistent definition. It also maintains the boot list, a file of UUIDs with which libvirt's hook recognises a
// protected guest until the metadata are restored.
func (h *Host) guardDefinitions() {
	if h.o.Hook != nil {
		h.engine.NoAutostartList = protect.NewNoAutostartList(h.o.Files.Data, h.o.Hook.Announcement())
		h.addPart("boot list", h.keepBootList)
	}
	libvirt, ok := h.o.Libvirt.(redefinable)
	if !ok {
		return
	}
	h.workers.Add(worker.Routine{Name: "redefinition", Wanted: runsAsPrimary, AfterEdits: true, Do: func(ctx context.Context, g ft.Guest) time.Duration {
		metadataMissing, err := libvirt.DefinedWithoutPair(ctx, g.UUID)
		if metadataMissing {
			err = h.workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error { return h.rewritePair(ctx, g.UUID) })
		}
		if err != nil {
			h.o.Log.Debug().Err(err).Str("guest", g.Name).Msg("ftagent's metadata may be missing from the guest's definition: trying again")
			return worker.ListEvery
		}
		return redefinedEvery
	}})
}

func runsAsPrimary(g ft.Guest) bool { return g.State.Active() && isProtectedPrimary(g) }

// rewritePair copies the pair metadata of a running primary to its persistent definition.
func (h *Host) rewritePair(ctx context.Context, uuid string) error {
	g, err := h.o.Libvirt.Guest(ctx, uuid)
	if err != nil || !runsAsPrimary(g) {
		return err
	}
	return h.store().Replace(ctx, uuid, g.Pair)
}

// keepBootList updates the boot list from the newest guest listing until ctx is cancelled. It logs only the first of consecutive failures.
func (h *Host) keepBootList(ctx context.Context) error {
	var followed time.Time
	for lastFailed := false; clock.Sleep(ctx, worker.ListEvery/2) == nil; {
		listing := h.workers.Newest()
		if listing.At.Equal(followed) && !lastFailed {
			continue
		}
		followed = listing.At
		err := h.engine.NoAutostartList.Follow(listing)
		if err != nil && !lastFailed {
			h.o.Log.Warn().Err(err).Msg("the list of protected guests cannot be stored: the libvirt hook may start them without the agent's consent")
		}
		lastFailed = err != nil
	}
	return nil
}
