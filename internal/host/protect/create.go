package protect

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/worker"
)

// This file creates a secondary on this host, at the request of its primary's host. Build checks what already exists under the
// guest's UUID, and then calls the driver, which uses the other functions here. A secondary's generation is a number that grows
// with each new secondary of the guest. It is "outdated" once the ledger (the cluster state) or its host has ruled out promoting it.

// Build creates and starts a secondary that waits for its primary, and returns where it listens. It first removes what remains
// of an earlier generation. If it is called again for the same generation, it returns the existing secondary. A request that
// declares a secondary to be in sync only updates the existing secondary, and never creates one.
func (h *Secondaries) Build(ctx context.Context, request wire.CreateSecondary) (endpoint wire.Endpoint, err error) {
	hasDisks := request.ImageBytes > 0 || len(request.Sizes)+len(request.Shared) > 0
	isSecondary := request.Metadata.Replication != nil && request.Metadata.Replication.Generation >= 1 && request.Metadata.Role == ft.RoleSecondary
	if !isSecondary || !hasDisks {
		return endpoint, Refuse(ft.RefusedNotSecondary, "the request describes no replica of %s", request.Metadata.Name)
	}
	// A disk may name a storage pool instead of a path, and this host may have that pool in another directory, or not at all.
	withSourcePaths, err := h.Hypervisor.WithLocations(request.Definition, request.Locations)
	if err != nil {
		return endpoint, Refuse(ft.RefusedMechanism, "%v", err)
	}
	def, err := h.Hypervisor.ReadSpec(withSourcePaths)
	if err != nil {
		return endpoint, Refuse(ft.RefusedMechanism, "%v", err)
	}
	d, err := h.Drivers.For(request.Metadata.Mechanism)
	if err != nil {
		return endpoint, err
	}
	return h.buildOnce(ctx, def.Guest().UUID, request, func(ctx context.Context) (endpoint wire.Endpoint, err error) {
		c := Creation{Request: request, Definition: def}
		if err := h.findExisting(ctx, &c); err != nil {
			return endpoint, err
		}
		if c.Found != FindSame {
			if err := h.FreeName(ctx, def.Guest().Name, def.Guest().UUID); err != nil {
				return endpoint, err
			}
		}
		defer h.paths.release(def.Guest().UUID)
		if err := h.placeDisks(ctx, &c); err != nil {
			return endpoint, err
		}
		return d.Create(ctx, c)
	})
}

// missedAnswer is the result of a successful Build whose caller had stopped waiting.
type missedAnswer struct {
	request  wire.CreateSecondary // without its term
	endpoint wire.Endpoint
	at       time.Time
}

// repeatedWithin is how soon a caller repeats a request for which it has stopped waiting.
const repeatedWithin = 3 * RetryDelay

// buildOnce calls build with exclusive access to a secondary. If the caller has stopped waiting by the time build succeeds, its
// repeated request gets that result. Otherwise a host that needs longer than the timeout of a request would do the work again
// and again, and never answer.
func (h *Secondaries) buildOnce(ctx context.Context, uuid string, request wire.CreateSecondary, build func(context.Context) (wire.Endpoint, error)) (endpoint wire.Endpoint, err error) {
	request.Order.Term = 0 // The leader may change between two attempts.
	arrivedAt := clock.Now(ctx)
	err = h.Locked(ctx, uuid, func(turnCtx context.Context) (err error) {
		missed := worker.Recall[missedAnswer](h.Workers, uuid)
		worker.Remember(h.Workers, uuid, missedAnswer{})
		if arrivedAt.Before(missed.at.Add(repeatedWithin)) && reflect.DeepEqual(missed.request, request) {
			endpoint = missed.endpoint
			return nil
		}
		if endpoint, err = build(turnCtx); err == nil && ctx.Err() != nil {
			worker.Remember(h.Workers, uuid, missedAnswer{request: request, endpoint: endpoint, at: clock.Now(turnCtx)})
		}
		return err
	})
	return endpoint, err
}

// findExisting looks for an existing guest with the UUID of the requested secondary, and records the result in c. It returns a refusal
// if such a guest exists and must not be replaced.
func (h *Secondaries) findExisting(ctx context.Context, c *Creation) error {
	g, st, exists, err := h.Inspect(ctx, c.Definition.Guest().UUID)
	if err != nil && exists && c.replacesReplica(g) { // A process that hangs must not keep the guest from getting a new replica.
		h.Log.Warn().Err(err).Str("guest", g.Name).Msg("the process of an old replica does not answer")
		st, err = State{}, ctx.Err()
	}
	if err != nil || !exists {
		return err
	}
	c.Existing = g
	c.State = st
	if d := h.Drivers.of(g); d != nil {
		if c.Sync, err = d.Sync(ctx, g, st); err != nil {
			return err
		}
	}
	c.Found, err = judgeBuild(h.Host, c.Request.Metadata, g, c.Sync)
	if c.Found == FindInSync && h.isOutdatedInLedger(ctx, g) { // The refusal does not apply, because the ledger has outdated the old secondary.
		return nil
	}
	return err
}

// replacesReplica reports whether g is a disk replica with a lower generation than the requested secondary. Its metadata and the
// ledger are enough to decide whether it may be replaced.
func (c Creation) replacesReplica(g ft.Guest) bool {
	if !isInstance(g) || !g.Pair.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	return g.Pair.Replication.Generation < c.Request.Metadata.Replication.Generation
}

// isOutdatedInLedger reports whether the ledger says that the secondary g can never be promoted. The local metadata may not show that: if
// this host was offline while the guest failed over to a third host, nothing has outdated the secondary here, and its primary
// no longer exists.
func (h *Secondaries) isOutdatedInLedger(ctx context.Context, g ft.Guest) bool {
	if h.Record == nil {
		return false
	}
	generation := g.Pair.Replication.Generation
	record, err := h.Record(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.Host, Generation: generation})
	return err == nil && record.UUID == g.UUID && record.Outdated(generation)
}

// CheckSpace refuses a new secondary if this host does not have enough capacity for it.
func (h *Secondaries) CheckSpace(ctx context.Context, c Creation) error {
	// A running secondary already occupies its resources. An order that falls back to the old host has reserved nothing here.
	if h.Space == nil || c.Existing.State.Active() || c.Request.Order.Move.To != h.Host {
		return nil
	}
	return h.Space(ctx, c.Request.Order)
}

// Evict removes the existing secondary g to make way for a new one, using the driver of g's own mechanism. guest is the
// definition of the new secondary.
func (h *Secondaries) Evict(ctx context.Context, g ft.Guest, guest Definition) error {
	return h.removeViaDriver(ctx, wire.SecondaryRef{}, WithImageList(g, guest))
}

// Images returns the images that the new secondary needs, including their overlays.
func (c Creation) Images() ([]Image, error) {
	g, sizes := c.Definition.Guest(), c.Request.Sizes
	if c.Definition.InArguments() {
		sizes = []uint64{c.Request.ImageBytes}
	}
	if len(sizes) != len(g.Disks) {
		return nil, Refuse(ft.RefusedMechanism, "the request lists the sizes of %d disks, but its definition has %d", len(sizes), len(g.Disks))
	}
	return imagesOf(g, sizes, c.Request.Thin...), nil
}

// ChoosingPlace is a pseudo-UUID that serves as a host-wide lock. It is passed to Locked while the ports, paths and bridge of a
// secondary are chosen.
const ChoosingPlace = "place"

// Claim checks that none of the images exists, calls define to define the secondary, and then creates the images. Even if it
// fails, it returns the images that it has created and whether the guest is defined, so that the caller can clean up. Only one
// Claim runs at a time, so that the next search for free ports and paths sees the result.
func (h *Secondaries) Claim(ctx context.Context, images []Image, define func(context.Context) error) (created []Image, defined bool, err error) {
	hv := h.Hypervisor
	err = h.Locked(ctx, ChoosingPlace, func(ctx context.Context) error {
		for _, i := range images {
			switch exists, err := hv.HasImage(ctx, i.Path); {
			case err != nil:
				return h.unknownImage(i.Path, err)
			case exists:
				return Refuse(ft.RefusedClash, "%s already has an image %s, which will not be overwritten", h.Host, i.Path)
			}
		}
		if err := define(ctx); err != nil {
			return err
		}
		defined = true
		for _, i := range images {
			if err := i.create(ctx, hv); err != nil {
				return notCreated(ctx, i, err)
			}
			created = append(created, i)
		}
		return nil
	})
	return created, defined, err
}

// Define defines a secondary in libvirt, with free ports of this host. It stores the secondary's replication metadata in *m.
func (h *Secondaries) Define(ctx context.Context, c Creation, m *ft.Replication) error {
	request, def := c.Request, c.Definition
	place, err := h.Place(ctx, def.Guest(), request.Metadata.Mechanism)
	if err != nil {
		return err
	}
	meta, err := request.Metadata.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.Ports = place.Ports
		m.Images = DigestsOf(def.Guest().Disks)
	}))
	if err != nil {
		return err
	}
	*m = *meta.Replication
	doc, err := def.Secondary(meta, request.Original, h.Bridge, h.Address, m.Ports)
	if err != nil {
		return err
	}
	hv, uuid := h.Hypervisor, def.Guest().UUID
	if err := h.ForgetStage(uuid); err != nil { // An earlier pair, of any mechanism, may have left a promotion stage.
		return err
	}
	_, err = hv.DomainXML(ctx, uuid)
	if err != nil && hv.IsNoGuest(err) {
		doc, err = hv.PlaceNVRAM(ctx, doc, h.Host)
	}
	if err == nil {
		err = hv.Define(ctx, doc)
	}
	if err != nil {
		return fmt.Errorf("the replica of %s could not be defined: %w", meta.Name, err)
	}
	h.Gate.CopyStates.Written(clock.Now(ctx), uuid, &meta)
	return nil
}

// notCreated returns the error for an image that could not be created. If libvirt did answer, the storage is at fault, for
// example because the pool is full. Retrying would not help, so the result is a refusal, which makes the leader choose another
// host.
func notCreated(ctx context.Context, i Image, err error) error {
	_, refused := errors.AsType[*ft.Refusal](err)
	if refused || ctx.Err() != nil || Unanswered(err) {
		return fmt.Errorf("image %s: %w", i.Path, err)
	}
	return Refuse(ft.RefusedDisk, "the image %s cannot be created: %v", i.Path, err)
}
