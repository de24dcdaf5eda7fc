package protect

import (
	"context"

	"ftagent/internal/ft"
)

// End ends the pair of a primary without an order, when a user removes its metadata.
func (e *Engine) End(ctx context.Context, g ft.Guest) error {
	if !g.State.Active() {
		return e.Unprotect(ctx, g.UUID, *g.Pair.Replication)
	}
	o := ft.Order{
		ID: "unset", Move: ft.Move{Pair: g.Pair.Name, Domain: g.Name, From: g.Pair.Replication.Peer.Host},
		Pair: ft.Pair{Name: g.Pair.Name, Mechanism: g.Pair.Mechanism, Primary: &ft.Half{Domain: g.Name, Host: e.Host, UUID: g.UUID}},
	}
	return e.Execute(ctx, o, false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
}

// Unprotect removes a primary's metadata, after restoring the guest's settings that the pair had changed.
func (e *Engine) Unprotect(ctx context.Context, uuid string, m ft.Replication) error {
	hv := e.Hypervisor
	if err := e.ordinary(ctx, uuid); err != nil {
		return err
	}
	if m.VHost {
		if err := allowVhost(ctx, hv, uuid); err != nil {
			return err
		}
	}
	if m.Autostart {
		if err := hv.SetAutostart(ctx, uuid, true); err != nil {
			return err
		}
	}
	return Store(ctx, hv, uuid, nil)
}

// ordinary defines the disk of a guest from a pair of the first release in the usual way. Its QEMU has the disk in its
// arguments until the guest is started again.
func (e *Engine) ordinary(ctx context.Context, uuid string) error {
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

// allowVhost lets a guest use vhost again from its next start.
func allowVhost(ctx context.Context, hv Hypervisor, uuid string) error {
	home, err := hv.Home(ctx, uuid)
	if err != nil || home.Transient {
		return err
	}
	doc, err := hv.SetVhost(home.Definition, true)
	if err != nil {
		return err
	}
	return hv.Define(ctx, doc)
}
