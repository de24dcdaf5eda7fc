package qemusim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the calls of a host's simulated libvirt.

// IsNoGuest reports whether an error means that there is no such guest.
func (h *Host) IsNoGuest(err error) bool { return errors.Is(err, ErrNoGuest) }

// call records a call that changes something, and returns the error to fail with.
func (h *Host) call(format string, a ...any) error {
	name := fmt.Sprintf(format, a...)
	h.Calls = append(h.Calls, name)
	return h.Fail[name]
}

// answers returns an error if libvirt does not answer.
func (h *Host) answers(ctx context.Context) error {
	if err := ctx.Err(); err != nil || h.Answers == nil {
		return err
	}
	return h.Answers(ctx)
}

// AnswersAbout waits while a guest is Hung. It fails only when ctx ends.
func (h *Host) AnswersAbout(ctx context.Context, uuid string) (err error) {
	for err == nil && h.Hung != nil && h.Hung(uuid) {
		err = clock.Sleep(ctx, time.Second)
	}
	return err
}

// on runs do on a guest, with the world locked.
func (h *Host) on(ctx context.Context, uuid string, do func(*Domain) error) error {
	if err := cmp.Or(h.answers(ctx), h.AnswersAbout(ctx, uuid)); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	d := h.domains[uuid]
	if d == nil {
		return ErrNoGuest
	}
	return do(d)
}

// Guest returns a guest as libvirt reports it.
func (h *Host) Guest(ctx context.Context, uuid string) (g ft.Guest, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error { g = h.report(d); return nil })
	return g, err
}

// Guests returns all guests.
func (h *Host) Guests(ctx context.Context) (all []ft.Guest, err error) {
	if err := cmp.Or(h.answers(ctx), h.awaitKills(ctx)); err != nil {
		return nil, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, uuid := range sorted(h.domains) {
		all = append(all, h.report(h.domains[uuid]))
	}
	return all, nil
}

// Inventory returns all guests, except those that are Hung.
func (h *Host) Inventory(ctx context.Context) (guests []ft.Guest, withheld []string, err error) {
	all, err := h.Guests(ctx)
	for _, g := range all {
		if h.Hung != nil && h.Hung(g.UUID) {
			withheld = append(withheld, g.UUID)
		} else {
			guests = append(guests, g)
		}
	}
	return guests, withheld, err
}

// AsStored returns a copy of the metadata as it would be read back after SetPair. Like the real XML, it cannot mark generation
// 0 as a required replica.
func (*Host) AsStored(p ft.PairMetadata) ft.PairMetadata {
	if p.Replication != nil {
		m := *p.Replication
		m.ReplicaRequired = m.ReplicaRequired && m.Generation > 0
		p.Replication = &m
	}
	return *asRead(p)
}

// SetPair writes a guest's metadata.
func (h *Host) SetPair(ctx context.Context, uuid string, p *ft.PairMetadata) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if q := d.QEMU; q != nil && q.blocked {
			q.settle()
			if q.blocked {
				return errors.New("timed out during operation: cannot acquire state change lock")
			}
		}
		if err := h.call("set-pair"); err != nil {
			return err
		}
		if d.Metadata().LosesReplication(p) {
			return errors.New("its metadata contains the state of its protection. Run ftctl unprotect first (libvirt error 55)")
		}
		if p != nil { // copy it, because the caller may change it later
			p = new(h.AsStored(*p))
		}
		if h.w.Written != nil {
			h.w.Written(h, d.Metadata(), p)
		}
		for _, def := range []*Definition{d.Config, d.Live} {
			if def != nil {
				def.Pair = p
			}
		}
		h.changed()
		return nil
	})
}

// Session opens a session with a guest's QEMU.
func (h *Host) Session(ctx context.Context, uuid string) (s *Session, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			return errors.New("the guest is not running")
		}
		s = &Session{QEMU: d.QEMU}
		return nil
	})
	return s, err
}

// MonitorBusyFor returns how long a guest's QEMU has been carrying out a command.
func (h *Host) MonitorBusyFor(ctx context.Context, uuid string) (busy time.Duration, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU != nil && (d.QEMU.drains || d.QEMU.blocked) {
			busy = h.w.now() - d.QEMU.since
		}
		return nil
	})
	return busy, err
}

func (h *Host) doc(ctx context.Context, uuid string, of func(*Domain) *Definition) (doc string, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		def := of(d)
		if def == nil {
			return errors.New("the guest has no such definition")
		}
		doc = def.Doc()
		return nil
	})
	return doc, err
}

// DomainXML returns the definition for the next start.
func (h *Host) DomainXML(ctx context.Context, uuid string) (string, error) {
	return h.doc(ctx, uuid, func(d *Domain) *Definition {
		if d.Config == nil {
			return d.Live
		}
		return d.Config
	})
}

// RunningXML returns the definition that a guest runs with, or will.
func (h *Host) RunningXML(ctx context.Context, uuid string) (string, error) {
	return h.doc(ctx, uuid, (*Domain).Definition)
}

// PortableXML is the same as RunningXML.
func (h *Host) PortableXML(ctx context.Context, uuid string) (string, error) {
	return h.RunningXML(ctx, uuid)
}

// OriginalDefinition returns the guest as its user defined it.
func (h *Host) OriginalDefinition(ctx context.Context, uuid string) (original wire.OriginalDomain, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil {
			original = wire.OriginalDomain{Definition: d.Live.Doc(), Transient: true}
			return nil
		}
		original = wire.OriginalDomain{Definition: d.Config.Doc(), Autostart: d.Autostart}
		return nil
	})
	return original, err
}

// DefinedAsSecondary reports whether the guest's persistent definition is that of a secondary, which carries an original
// definition.
func (h *Host) DefinedAsSecondary(ctx context.Context, uuid string) (secondary bool, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error { secondary = d.Config != nil && d.Config.Back != nil; return nil })
	return secondary, err
}

// RestoreDefinition gives a guest its original definition back, or undefines it if it was transient.
func (h *Host) RestoreDefinition(ctx context.Context, uuid string, original wire.OriginalDomain) error {
	if original.Transient {
		return h.Undefine(ctx, uuid)
	}
	def, err := Read(original.Definition)
	if err == nil {
		err = h.on(ctx, uuid, func(d *Domain) error { def.Name = d.Definition().Name; return nil })
	}
	if err == nil {
		err = h.Define(ctx, def.Doc())
	}
	if err != nil {
		return err
	}
	return h.on(ctx, uuid, func(d *Domain) error {
		d.Autostart = original.Autostart
		if d.Live != nil {
			d.Live.Back = nil
		}
		return nil
	})
}

// SetAutostart sets whether libvirt starts a guest with its host.
func (h *Host) SetAutostart(ctx context.Context, uuid string, on bool) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil && on {
			return errors.New("cannot set autostart for transient domain")
		}
		d.Autostart = on
		return nil
	})
}

// SetVhost sets whether the virtio interfaces of a definition may use vhost.
func (h *Host) SetVhost(doc string, on bool) (string, error) {
	d, err := Read(doc)
	return d.WithVhost(on).Doc(), err
}

// Define creates or replaces a definition.
func (h *Host) Define(ctx context.Context, doc string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.call("define"); err != nil {
		return err
	}
	def, err := Read(doc)
	if err != nil {
		return err
	}
	if err := h.CheckName(def.UUID, def.Name); err != nil {
		return err
	}
	d := h.domains[def.UUID]
	if d == nil {
		d = &Domain{data: map[string]Content{}}
		h.domains[def.UUID] = d
	}
	if d.Config != nil && d.Config.Name != def.Name {
		return fmt.Errorf("domain '%s' is already defined with uuid %s", d.Config.Name, def.UUID)
	}
	d.Config = &def
	h.changed()
	return nil
}

// Start starts a guest. It does nothing if the guest runs.
func (h *Host) Start(ctx context.Context, uuid string) error { return h.boot(ctx, uuid, startRunning) }

// StartPaused starts a guest that does not run until it is resumed.
func (h *Host) StartPaused(ctx context.Context, uuid string) error {
	return h.boot(ctx, uuid, startPaused)
}

// startMode stands for the flags of virDomainCreateWithFlags.
type startMode uint8

const (
	startRunning startMode = iota
	startPaused
	startWaiting
)

// boot starts a guest if the hook allows it.
func (h *Host) boot(ctx context.Context, uuid string, mode startMode) error {
	if h.Hook == nil {
		return h.launch(ctx, uuid, mode)
	}
	var next *Definition
	err := h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			next = new(d.nextDefinition())
		}
		return nil
	})
	if err != nil {
		return err
	}
	if next == nil {
		return h.launch(ctx, uuid, mode)
	}
	finished, err := h.Hook(ctx, *next)
	if err != nil {
		return errors.Join(err, h.on(ctx, uuid, func(d *Domain) error { h.forgetStop(d); return nil }))
	}
	err = h.launch(ctx, uuid, mode)
	finished(err == nil)
	return err
}

func (h *Host) launch(ctx context.Context, uuid string, mode startMode) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("start"); err != nil || d.QEMU != nil {
			return err
		}
		if h.hasBadHeader(d) {
			return errors.New("image is not in qcow2 format")
		}
		if err := h.prepare(d); err != nil {
			return err
		}
		h.start(d)
		if mode != startRunning && d.QEMU.Run == "running" {
			d.QEMU.ByOwner = true
			d.QEMU.become("paused") // Pause would let it write first
		}
		if mode == startWaiting && d.QEMU.Run == "paused" {
			for _, k := range d.Config.Disks { // QEMU marks the bitmap of a checkpoint as in use
				h.setTime(d, k.Target)
			}
		}
		if err := h.Fail["started-hook"]; err != nil { // libvirt calls this hook when the guest already runs, unless it is started paused.
			d.QEMU.write()
			h.ends(d)
			h.forgetStop(d)
			return err
		}
		return nil
	})
}

// Destroy stops a guest's process, like virsh destroy.
func (h *Host) Destroy(ctx context.Context, uuid string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	if err := h.killStuck(ctx, uuid); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	err := h.call("destroy")
	if err == nil {
		h.ends(h.domains[uuid])
	}
	return err
}

// Shutdown shuts a guest down cleanly, unless Host.Stubborn is set.
func (h *Host) Shutdown(ctx context.Context, uuid string) error {
	if h.Stubborn {
		return h.answers(ctx)
	}
	return h.Quit(ctx, uuid)
}

// Quit ends a guest in an orderly way.
func (h *Host) Quit(ctx context.Context, uuid string) error {
	var takes time.Duration
	err := h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("quit"); err != nil {
			return err
		}
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		if h.checkMedia(d.Live.Media...) != nil { // libvirt hangs when it restores the medium's label.
			h.ends(d)
			return errMonitor
		}
		takes = d.timeToEnd()
		h.ends(d)
		return nil
	})
	if takes > 0 {
		return clock.Sleep(ctx, takes)
	}
	return err
}

// Rename gives a guest that is shut off another name.
func (h *Host) Rename(ctx context.Context, uuid, name string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		defer h.changed()
		return h.RenameDomain(d, name)
	})
}

// RenameDomain is like Rename. The world must be locked.
func (h *Host) RenameDomain(d *Domain, name string) error {
	if d.QEMU != nil || d.Saved() {
		return errors.New("cannot rename a domain that is active or has a managed saved state")
	}
	if err := h.CheckName(d.Config.UUID, name); err != nil {
		return err
	}
	d.Config.Name = name
	return nil
}

// Undefine removes a definition. A running guest continues without one.
func (h *Host) Undefine(ctx context.Context, uuid string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.call("undefine"); err != nil {
		return err
	}
	if d := h.domains[uuid]; d != nil {
		d.Config, d.Autostart = nil, false
		if d.QEMU == nil {
			delete(h.domains, uuid)
			delete(h.TPMs, uuid)
			delete(h.KeptTPMs, uuid)
		}
		h.changed()
	}
	return nil
}

// ConnectInterfaces attaches the interfaces of a running guest to the bridges in a definition.
func (h *Host) ConnectInterfaces(ctx context.Context, uuid, doc string) error {
	to, err := Read(doc)
	if err != nil {
		return err
	}
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("connect"); err != nil {
			return err
		}
		for i := range d.Live.NICs {
			d.Live.NICs[i].Bridge = to.NICs[i].Bridge
		}
		return nil
	})
}
