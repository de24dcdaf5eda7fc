package protect

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the requests that a Job on the primary's host sends to the hosts of its secondaries. Each secondary is identified
// by its generation, a number that grows with each new secondary of the guest.

// Ref returns the reference that identifies the secondary of a generation in a request to its host.
func (t *Job) Ref(generation int) wire.SecondaryRef {
	return wire.SecondaryRef{
		Term: t.Leader.Highest(), By: t.Host, Order: t.Order.ID, Pair: t.Metadata.Name, UUID: t.Order.GuestUUID(), Generation: generation,
	}
}

// CreateSecondary asks a host to create a secondary, by calling send until that host answers. A repeated request finds what an
// earlier one has already created.
//
// stillProtected says whether an old secondary still protects the guest. CreateSecondary normally retries for BuildTimeout. For
// a guest that has lost its secondary it gives up after ShortBuildTimeout, unless the host may still be working on the request.
func (t *Job) CreateSecondary(ctx context.Context, host ft.HostID, stillProtected bool, send func(context.Context) (wire.Endpoint, error)) (wire.Endpoint, error) {
	began := clock.Now(ctx)
	lostItsSecondary := !stillProtected && t.Metadata.Replication.Generation > 0 // Generation 0: the guest has never had a secondary.
	ctx, cancel := clock.WithTimeout(ctx, BuildTimeout)
	defer cancel()
	for {
		endpoint, err := send(ctx)
		if err == nil {
			return endpoint, nil
		}
		if refusal := new(ft.Refusal); errors.As(err, &refusal) {
			return endpoint, refusal
		}
		if f := new(ft.Fault); errors.As(err, &f) && f.Code != ft.FaultUnavailable {
			return endpoint, &ft.HostError{Host: host, Err: err}
		}
		if why := t.Cancelled(); why != nil {
			return endpoint, why
		}
		givesUpEarly := lostItsSecondary && clock.Now(ctx).Sub(began) >= ShortBuildTimeout && !t.StillBusy(ctx, host, err)
		if givesUpEarly || clock.Sleep(ctx, RetryDelay) != nil {
			return endpoint, ft.RefusalOn(host, ft.RefusedUnreachable, err.Error())
		}
	}
}

// StillBusy reports whether a host may still be working on a request that failed with err. That is the case if the request may
// have arrived and the host is reachable.
func (t *Job) StillBusy(ctx context.Context, host ft.HostID, err error) bool {
	f := new(ft.Fault)
	return errors.As(err, &f) && !f.NotApplied && !t.Peers.Silent(ctx, host)
}

// DescribeSecondary builds the request that describes the secondary of a generation to its host, either to create the secondary
// or to update it. state is ft.ProtectionProtected if the secondary is already in sync.
func (t *Job) DescribeSecondary(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	request, err := t.DescribeWithoutQEMU(ctx, generation, state)
	if err == nil {
		err = t.AddFromQEMU(ctx, &request, generation)
	}
	return request, err
}

// AddFromQEMU completes a request of DescribeWithoutQEMU with the sizes of the disks and the kind of names that their exports have.
func (t *Job) AddFromQEMU(ctx context.Context, request *wire.CreateSecondary, generation int) error {
	disks, err := t.primary.QEMU.DisksOf(ctx, t.Definition.Guest().Disks)
	if err != nil {
		return err
	}
	if t.Definition.InArguments() {
		request.ImageBytes = disks[0].Bytes
	} else {
		for _, d := range disks {
			request.Sizes = append(request.Sizes, d.Bytes)
		}
	}
	request.Named, err = t.primary.UsesOwnNames(ctx, t.Link(generation, wire.Endpoint{}))
	return err
}

// DescribeWithoutQEMU is the part of DescribeSecondary that sends no query to QEMU.
func (t *Job) DescribeWithoutQEMU(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	request, err := t.describeGuest(ctx)
	request.Order = t.Order
	request.Metadata = t.Metadata.NewReplica(t.Host, generation, state == ft.ProtectionProtected)
	for i, k := range t.Definition.Guest().Disks {
		// Query LVM only for images that have to be created, not at each update.
		needsImage := state != ft.ProtectionProtected || i >= t.Metadata.Replication.Copied()
		if needsImage && t.Hypervisor.IsThinVolume(ctx, k.Image) {
			request.Thin = append(request.Thin, k.Target)
		}
	}
	// The order was accepted when it began. Send the newest term, so that a change of leader since then does not leave the
	// guest unprotected.
	request.Order.Term = max(request.Order.Term, t.Leader.Highest())
	return request, err
}

// describeGuest fills in the parts of a wire.CreateSecondary that describe the guest: its definitions and shared disks.
func (t *Job) describeGuest(ctx context.Context) (request wire.CreateSecondary, err error) {
	hv, uuid := t.Hypervisor, t.Order.GuestUUID()
	if t.Definition.InArguments() {
		request.Definition, err = hv.DomainXML(ctx, uuid)
		return request, err
	}
	if request.Shared, err = IdentifyShared(ctx, hv, t.Definition.Guest()); err != nil {
		return request, err
	}
	if request.Definition, err = hv.PortableXML(ctx, uuid); err != nil {
		return request, err
	}
	if request.Locations, err = LocationsOf(hv, request.Definition, t.Definition.Guest().Disks); err != nil {
		return request, err
	}
	original, err := hv.OriginalDefinition(ctx, uuid)
	original.Autostart = original.Autostart || t.Metadata.Replication.Autostart
	request.Original = &original
	return request, err
}

// OutdateSecondary tells a host that its secondary of the given generation is outdated, and must never be promoted. It does
// nothing if host is empty.
func (t *Job) OutdateSecondary(ctx context.Context, host ft.HostID, generation int) error {
	if host == "" {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if err := t.CheckReachable(ctx, host); err != nil {
		return err
	}
	return t.Peers.OutdateSecondary(ctx, host, t.Ref(generation))
}

// DropSecondary asks a host to remove its secondary of the given generation. A failure is only logged, because the host may be
// gone, and the generation number shows that the secondary is outdated. It does nothing if host is empty.
func (t *Job) DropSecondary(ctx context.Context, host ft.HostID, generation int) {
	if host == "" {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, DropWithin)
	defer cancel()
	err := t.CheckReachable(ctx, host)
	if err == nil {
		err = t.Peers.DropSecondary(ctx, host, t.Ref(generation))
	}
	if err != nil {
		t.Log.Warn().Err(err).Str("host", string(host)).Int("generation", generation).Msg("a replica could not be removed, and remains as a stale copy")
	}
}

// CheckReachable returns an error if a host is known to be unreachable, so that the caller does not delay its next steps by
// waiting for it.
func (t *Job) CheckReachable(ctx context.Context, host ft.HostID) error {
	if t.Peers.Silent(ctx, host) {
		return fmt.Errorf("%s is unreachable", host)
	}
	return nil
}
