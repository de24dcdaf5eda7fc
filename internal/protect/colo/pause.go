package colo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// haltLeave is how long COLO may take to end when a primary is halted, before we break its connections.
const haltLeave = 2 * time.Second

// Pause pauses a primary's guest and ends COLO, because the next checkpoint would resume the guest. The guest is paused
// when Pause returns nil. Whoever resumes it must know that no other half serves. Calling Pause again is harmless.
func (*Driver) Pause(ctx context.Context, _ string, m protect.Monitor) error {
	q := protect.QEMU{m}
	if err := q.Do(ctx, "stop", nil); err != nil {
		return err
	}
	s, err := protect.Ask(ctx, m)
	if err != nil {
		return err
	}
	if s.Mode == "primary" || s.Migrate == "colo" {
		if err := leaveNow(ctx, m); err != nil {
			return fmt.Errorf("halt: %w", err)
		}
	}
	return protect.KeepPaused(ctx, m) // the end of COLO may resume the guest
}

// leaveNow ends COLO. If that takes too long it breaks the connections to the secondary.
func leaveNow(ctx context.Context, m protect.Monitor) error {
	q := protect.QEMU{m}
	gone := func(ctx context.Context) (bool, error) {
		s, err := protect.Ask(ctx, m)
		return s.Mode == "none" && s.Migrate != "colo", err
	}
	if err := q.May(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	soon, cancel := clock.WithTimeout(ctx, haltLeave)
	defer cancel()
	err := protect.Until(soon, "end of COLO", gone)
	if err == nil || ctx.Err() != nil {
		return err
	}
	var all []protect.Args
	if err := m.QMP(ctx, "query-yank", nil, &all); err != nil {
		return err
	}
	ours := slices.DeleteFunc(all, func(i protect.Args) bool { return !isPairs(i) })
	if err := q.Do(ctx, "yank", protect.Args{"instances": ours}); err != nil {
		return err
	}
	if err := q.May(ctx, "x-colo-lost-heartbeat", nil); err != nil {
		return err
	}
	return protect.Until(ctx, "end of COLO", gone)
}

// isPairs reports whether a connection goes to a secondary. QEMU has others, such as libvirt's to its monitor.
func isPairs(connection protect.Args) bool {
	id, _ := connection["id"].(string)
	node, _ := connection["node-name"].(string)
	return connection["type"] == "migration" || protect.IsReplicaNode(node) || strings.HasPrefix(id, "mirror") || strings.HasPrefix(id, "secin")
}

// Resume continues a paused primary, without any secondary.
func (*Driver) Resume(ctx context.Context, g ft.Guest, m protect.Monitor) (newest int, err error) {
	return goOn(ctx, m, protect.LinkOf(g.UUID, *g.Pair.Replication))
}

// goOn first removes whatever held the guest's packets back. It returns the newest generation that had objects in QEMU.
func goOn(ctx context.Context, m protect.Monitor, l protect.Link) (newest int, err error) {
	if paused, err := protect.NeedsResume(ctx, m); err != nil || !paused {
		return 0, err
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
	if err := p.QEMU.Resume(ctx); err != nil {
		return 0, err
	}
	return f.New, p.GoAlone(ctx, l, all...)
}
