package colo

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// endPair ends the pair. Its guest continues as an ordinary one.
func (t *job) endPair(ctx context.Context) error {
	f, err := t.look(ctx, t.Metadata.Replication.Generation)
	if err != nil {
		return err
	}
	t.Stage(ft.StageCleaning, "the pair is ended")
	if isPrimaryInCOLO(f.State) {
		if err := t.Leases.ConfirmForOrder(ctx, t.Order.GuestUUID(), t.Metadata, false); err != nil {
			return err
		}
		if err := t.leave(ctx, t.linkOf(f.Old)); err != nil {
			return err
		}
	}
	if err := t.reset(ctx, f.Old, f.New); err != nil {
		return err
	}
	peer := t.Metadata.Replication.Peer.Host
	if err := t.Apply(ctx, ft.GoStandalone{}); err != nil {
		return err
	}
	if err := t.OutdateSecondary(ctx, peer, f.Old); err != nil {
		t.Log.Warn().Err(err).Msg("the old secondary is not outdated on its host")
	}
	t.DropSecondary(ctx, peer, f.Old)
	if !t.Definition.InArguments() {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	return t.Unprotect(ctx, t.Order.GuestUUID(), t.Metadata)
}

// Restore gives a guest back the definition that it had before the pair.
func (*Driver) Restore(ctx context.Context, e *protect.Engine, uuid string, m ft.Replication) error {
	if err := ordinary(ctx, e, uuid); err != nil || !m.VHost {
		return err
	}
	return allowVhost(ctx, e.Hypervisor, uuid)
}

// ordinary defines the disk of a guest from a pair of the first release in the usual way. Its QEMU has the disk in its
// arguments until the guest is started again.
func ordinary(ctx context.Context, e *protect.Engine, uuid string) error {
	hv := e.Hypervisor
	doc, err := hv.DomainXML(ctx, uuid)
	if err != nil {
		return err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil || !def.InArguments() {
		return nil //nolint:nilerr // what cannot be protected has no such disk
	}
	if doc, err = def.Ordinary(); err != nil {
		return err
	}
	if err := hv.Define(ctx, doc); err != nil {
		return err
	}
	e.Log.Warn().Str("guest", def.Guest().Name).Msg("shut the guest down and start it: until then libvirt does not know its disk")
	return nil
}
