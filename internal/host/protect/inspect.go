package protect

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
)

// Before a guest is protected, the leader asks its host to inspect it. This file builds the answer, an ft.GuestSpec, or refuses if
// the chosen mechanism (disk mirroring or COLO) cannot protect the guest. Nothing here changes the guest.

// Read describes a guest that runs on this host, as the driver of the given mechanism needs it. It changes nothing. If the
// guest cannot be protected, it returns a *ft.Refusal that lists every obstacle.
func (d Drivers) Read(ctx context.Context, hv Hypervisor, uuid string, kind ft.Mechanism) (g ft.GuestSpec, err error) {
	driver, err := d.For(kind)
	if err != nil {
		return g, err
	}
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return g, err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return g, Refuse(ft.RefusedMechanism, "%v", err)
	}
	g = def.Guest()
	if def.InArguments() { // The first release has already protected this guest.
		return g, nil
	}
	if err := checkFits(g, kind); err != nil {
		return g, err
	}
	s, err := hv.OpenSession(ctx, uuid)
	if err != nil {
		return g, err
	}
	defer s.Close()
	if g, err = driver.Check(ctx, hv, s, g); err != nil {
		return g, err
	}
	_, err = On(s).DisksOf(ctx, g.Disks) // Checks that QEMU has each disk.
	return g, err
}

// ReadOff combines Read and ReadOwned for a guest that is shut off.
func (d Drivers) ReadOff(ctx context.Context, hv Hypervisor, guest ft.Guest, kind ft.Mechanism) (g ft.GuestSpec, err error) {
	driver, ok := d[kind].(OffCopier)
	if !ok {
		return g, Refuse(ft.RefusedMechanism, "%s is shut off, and only a running guest can be protected with %v", guest.Name, kind)
	}
	doc, err := hv.DomainXML(ctx, guest.UUID)
	if err != nil {
		return g, err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return g, Refuse(ft.RefusedMechanism, "%v", err)
	}
	g = def.Guest()
	if err := checkFits(g, kind); err != nil {
		return g, err
	}
	if g.LibvirtSnapshots, err = hv.LibvirtSnapshots(ctx, g.UUID); err != nil {
		return g, err
	}
	return driver.CheckOff(ctx, doc, g)
}

// checkFits refuses a guest whose definition rules out new protection with the given mechanism.
func checkFits(g ft.GuestSpec, kind ft.Mechanism) error {
	if why := g.Unfit.Why(kind); why != "" {
		return Refuse(ft.RefusedMechanism, "guest %s cannot be protected: %s", g.Name, why)
	}
	return nil
}

// WhyUnfit returns why Read would refuse a guest because of the definition doc, or an empty string if it would not.
func WhyUnfit(hv Hypervisor, doc string, kind ft.Mechanism) string {
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err).Error() // The outer error only adds that the guest cannot be protected.
	}
	if def.InArguments() {
		return ""
	}
	g := def.Guest()
	if kind.Has(ft.LockStep) {
		return cmp.Or(g.Unfit.Why(kind), g.NoLockStep)
	}
	return g.Unfit.Why(kind)
}

// ReadOwned adds to the result of Read the guest's snapshots, any job that the operator is running on it, and remarks about
// what protection changes for the operator.
func (d Drivers) ReadOwned(ctx context.Context, hv Hypervisor, g ft.GuestSpec, kind ft.Mechanism) (_ ft.GuestSpec, err error) {
	driver, err := d.For(kind)
	if err != nil {
		return g, err
	}
	if g.LibvirtSnapshots, err = hv.LibvirtSnapshots(ctx, g.UUID); err != nil {
		return g, err
	}
	s, err := hv.OpenSession(ctx, g.UUID)
	if err != nil {
		return g, err
	}
	defer s.Close()
	if g.Job, err = OperatorJob(ctx, hv, NewPrimary(s), g.UUID); err != nil {
		return g, err
	}
	g.Notes, err = driver.Notes(ctx, hv, g)
	return g, err
}

// OperatorJob describes a libvirt job or block job that the operator has started on a guest. It returns an empty string if there
// is none.
func OperatorJob(ctx context.Context, hv Hypervisor, p *Primary, uuid string) (string, error) {
	if name, err := hv.RunningJob(ctx, uuid); name != "" || err != nil {
		return name, err
	}
	id, err := p.ForeignJob(ctx)
	if id == "" {
		return "", err
	}
	return "block job " + id, nil
}

// IdentifyShared returns a guest's disks on shared storage, each with its identity on this host (see Hypervisor.Identity).
// Another host uses the identities to check that it sees the same disks.
func IdentifyShared(ctx context.Context, hv Hypervisor, g ft.GuestSpec) ([]ft.SharedDisk, error) {
	all := slices.Clone(g.Shared)
	for i := range all {
		d := &all[i]
		if d.Path == "" {
			continue
		}
		var err error
		if d.Identity, err = hv.Identity(ctx, d.Path); err != nil {
			return nil, Refuse(ft.RefusedDisk, "disk %s of %s is on shared storage, but other hosts could not check whether they see the same one: %v", d.Target, g.Name, err)
		}
	}
	return all, nil
}

// MediaIn returns the media in one of a guest's definitions. definition selects which one, for example hv.RunningXML.
func MediaIn(ctx context.Context, hv Hypervisor, uuid string, definition func(context.Context, string) (string, error)) ([]ft.Medium, error) {
	doc, err := definition(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return hv.Media(doc)
}
