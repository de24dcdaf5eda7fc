package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// haltLeave is how long COLO may take to end when a primary is halted, before we break its connections.
const haltLeave = 2 * time.Second

// Halt pauses a primary's guest and ends COLO, because the next checkpoint would resume the guest. The guest is paused
// when Halt returns nil. Whoever resumes it must know that no other half serves. Calling Halt again is harmless.
func Halt(ctx context.Context, m Monitor) error {
	q := qemu{m}
	if err := q.do(ctx, "stop", nil); err != nil {
		return err
	}
	s, err := Ask(ctx, m)
	if err != nil {
		return err
	}
	if s.Mode == "primary" || s.Migrate == "colo" {
		if err := leaveNow(ctx, m); err != nil {
			return fmt.Errorf("halt: %w", err)
		}
	}
	// The end of COLO, or of a copy of memory, may resume the guest.
	return until(ctx, "halt", func(ctx context.Context) (bool, error) {
		s, err := Ask(ctx, m)
		if err != nil || !s.Running {
			return err == nil && s.Mode == "none", err
		}
		return false, q.do(ctx, "stop", nil)
	})
}

// leaveNow ends COLO. If that takes too long it breaks the connections to the secondary.
func leaveNow(ctx context.Context, m Monitor) error {
	q := qemu{m}
	gone := func(ctx context.Context) (bool, error) {
		s, err := Ask(ctx, m)
		return s.Mode == "none" && s.Migrate != "colo", err
	}
	if err := q.may(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	soon, cancel := clock.WithTimeout(ctx, haltLeave)
	defer cancel()
	err := until(soon, "end of COLO", gone)
	if err == nil || ctx.Err() != nil {
		return err
	}
	var all []args
	if err := m.QMP(ctx, "query-yank", nil, &all); err != nil {
		return err
	}
	ours := slices.DeleteFunc(all, func(i args) bool { return !isPairs(i) })
	if err := q.do(ctx, "yank", args{"instances": ours}); err != nil {
		return err
	}
	if err := q.may(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	return until(ctx, "end of COLO", gone)
}

// isPairs reports whether a connection goes to a secondary. QEMU has others, such as libvirt's to its monitor.
func isPairs(connection args) bool {
	id, _ := connection["id"].(string)
	node, _ := connection["node-name"].(string)
	return connection["type"] == "migration" || isCopy(node) || strings.HasPrefix(id, "mirror") || strings.HasPrefix(id, "secin")
}

// errNewerCopy says that a guest has a copy that the leader does not know of.
var errNewerCopy = errors.New("a newer copy of it may be started: it waits until the leader has ruled that out")

// GoOn resumes a primary that was halted, without any secondary. First it removes whatever held its packets back. It
// does nothing to a guest that runs. A mirrored guest may write to a copy that its metadata do not name, because it was halted in the
// middle of a move. Then it stays halted: the metadata name that copy from now on, and the leader must be asked again.
func GoOn(ctx context.Context, hv Hypervisor, uuid string) error {
	g, err := hv.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if g.Pair == nil || g.Pair.Replication == nil {
		return errors.New("the guest is not a half of a COLO pair")
	}
	m, err := hv.OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer m.Close()
	if c := g.Pair.Replication; g.Pair.Mechanism == ft.MechanismMirror && (c.State == ft.ProtectionProtected || c.State == ft.ProtectionMoving) {
		return NewPrimary(m).q.goOn(ctx) // with its copy
	}
	l := linkOf(uuid, *g.Pair.Replication)
	if g.Pair.Mechanism == ft.MechanismMirror {
		if mark, err := adopt(ctx, hv, m, uuid, *g.Pair); err != nil || mark.Replication.Generation > l.Generation {
			return cmp.Or(err, errNewerCopy)
		}
	}
	newest, err := goOn(ctx, m, l)
	if err != nil || newest <= l.Generation {
		return err
	}
	// It was halted in the middle of a move. The new secondary may have protected the guest, and is obsolete now.
	mark, c := *g.Pair, *g.Pair.Replication
	c.Generation, mark.Replication = newest, &c
	return hv.SetPair(ctx, uuid, &mark)
}

// goOn returns the newest generation that had objects in QEMU.
func goOn(ctx context.Context, m Monitor, l Link) (newest int, err error) {
	s, err := Ask(ctx, m)
	switch {
	case err != nil || s.Running:
		return 0, err
	case s.Run != "paused" && s.Run != "postmigrate":
		return 0, errors.New("the guest is not halted: it is " + s.Run)
	}
	f, err := look(ctx, m, l.Generation, l.Disks)
	if err != nil {
		return 0, err
	}
	p, all := NewPrimary(m), f.all()
	for _, l.Generation = range all {
		if err := p.bypass(ctx, l); err != nil {
			return 0, err
		}
	}
	if err := p.q.goOn(ctx); err != nil {
		return 0, err
	}
	return f.New, p.GoAlone(ctx, l, all...)
}
