package protect

import (
	"cmp"
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// Read returns what COLO needs to know about a guest that runs here. It changes nothing. A *ft.Refusal lists everything
// that prevents protection of this guest.
func Read(ctx context.Context, hv Hypervisor, uuid string, kind ft.Mechanism) (g ft.GuestSpec, err error) {
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return g, err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return g, refuse(ft.RefusedMechanism, "%v", err)
	}
	g = def.Guest()
	if def.InArguments() {
		return g, nil
	}
	if err := cmp.Or(fits(g, kind), canKeepStep(g, kind)); err != nil {
		return g, err
	}
	if _, err := identified(ctx, hv, g); err != nil {
		return g, err
	}
	s, err := hv.OpenSession(ctx, uuid)
	if err != nil {
		return g, err
	}
	defer s.Close()
	p := NewPrimary(s)
	if _, err := p.q.disksOf(ctx, g.Disks); err != nil || kind == ft.MechanismMirror {
		return g, err
	}
	if err := canCOLO(ctx, s); err != nil {
		return g, err
	}
	g.Why, err = p.Bypassed(ctx, g.NICs)
	g.Restart = g.Why != ""
	return g, err
}

// fits refuses a guest that gets no new pair of this kind.
func fits(g ft.GuestSpec, kind ft.Mechanism) error {
	if why := g.Unfit.Why(kind); why != "" {
		return refuse(ft.RefusedMechanism, "guest %s cannot be protected: %s", g.Name, why)
	}
	return nil
}

// isUnknownCommand reports whether QEMU does not have a command.
func isUnknownCommand(err error) bool {
	no, refused := errors.AsType[*qmp.Error](err)
	return refused && no.Class == "CommandNotFound"
}

// canKeepStep refuses COLO for a guest that cannot run on two hosts at once.
func canKeepStep(g ft.GuestSpec, kind ft.Mechanism) error {
	if g.NoLockStep == "" || kind == ft.MechanismMirror {
		return nil
	}
	return refuse(ft.RefusedMechanism, "guest %s cannot be protected: %s; or have its disks mirrored: ftctl protect --kind mirror", g.Name, g.NoLockStep)
}

// canCOLO refuses a QEMU without COLO, and a version whose COLO is known to be broken.
func canCOLO(ctx context.Context, m Monitor) error {
	if err := m.QMP(ctx, "query-colo-status", nil, nil); isUnknownCommand(err) {
		return refuse(ft.RefusedMechanism, "its QEMU was built without COLO: have its disks mirrored instead, with ftctl protect --kind mirror")
	} else if err != nil {
		return err
	}
	var is ft.QEMUVersion
	if err := m.QMP(ctx, "query-version", nil, &is); err != nil {
		return err
	}
	if why := ft.COLOFlaw(is.Number()); why != "" {
		return refuse(ft.RefusedVersion, "%s", why)
	}
	return nil
}
