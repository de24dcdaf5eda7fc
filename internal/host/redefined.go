package host

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// A tool that defines a guest from its own template removes our metadata from the definition. The running guest keeps them. After a
// power cut, its stale images would look like those of an ordinary guest.

// redefinable is a libvirt that such tools can reach.
type redefinable interface {
	DefinedWithoutPair(ctx context.Context, uuid string) (bool, error)
}

// redefinedEvery is how often a definition is read without an event.
const redefinedEvery = time.Minute

// guardDefinitions has the metadata put back, and keeps the list that protects the guest until then.
func (h *Host) guardDefinitions() {
	libvirt, is := h.o.Libvirt.(redefinable)
	if !is {
		return
	}
	h.engine.BootList = protect.NewBootList(h.o.Files.Data)
	h.addPart("boot list", h.keepBootList)
	h.workers.Add(worker.Routine{Name: "redefinition", Wanted: runsAsPrimary, AfterEdits: true, Do: func(ctx context.Context, g ft.Guest) time.Duration {
		lost, err := libvirt.DefinedWithoutPair(ctx, g.UUID)
		if lost {
			err = h.workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error { return h.rewritePair(ctx, g.UUID) })
		}
		if err != nil {
			h.o.Log.Debug().Err(err).Str("guest", g.Name).Msg("the definition may lack ftagent's metadata: trying again")
			return worker.ListEvery
		}
		return redefinedEvery
	}})
}

func runsAsPrimary(g ft.Guest) bool { return g.State.Active() && isProtectedPrimary(g) }

// rewritePair copies the metadata of a running guest to its definition.
func (h *Host) rewritePair(ctx context.Context, uuid string) error {
	g, err := h.o.Libvirt.Guest(ctx, uuid)
	if err != nil || !runsAsPrimary(g) {
		return err
	}
	return h.store().Replace(ctx, uuid, g.Pair)
}

func (h *Host) keepBootList(ctx context.Context) error {
	for failed := false; clock.Sleep(ctx, worker.ListEvery/2) == nil; {
		err := h.engine.BootList.Follow(h.workers.Newest())
		if err != nil && !failed {
			h.o.Log.Warn().Err(err).Msg("the list of protected guests cannot be stored: libvirt's hook knows them only by their metadata")
		}
		failed = err != nil
	}
	return nil
}
