package protect

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// The firmware of a guest that boots with UEFI keeps its variables in a small file. For a mirrored guest, a job that
// never ends copies this file: each change reaches the copy before the guest continues.

// variablesExport is the name of the NBD export for that file.
const variablesExport = "vars"

// variablesWithin limits the copy of these few MiB, and its end.
const variablesWithin = 20 * time.Second

// vars names both the node of the variables' copy and the job that updates it.
func (l Link) vars() string { return l.id("vars") }

// variables returns QEMU's node of that file, or an empty string if there is none.
func (g graph) variables() string {
	for _, node := range []string{"libvirt-pflash1-format", "libvirt-pflash1-storage"} {
		if g.has(node) {
			return node
		}
	}
	return ""
}

// KeepVariables copies the firmware's variables to the host of a link, and stops copying them anywhere else. The copy
// is current when it returns.
func (p *Primary) KeepVariables(ctx context.Context, l Link) error {
	ctx, cancel := clock.WithTimeout(ctx, variablesWithin)
	defer cancel()
	g, err := p.q.graph(ctx)
	if err != nil || g.variables() == "" {
		return err
	}
	if err := p.leaveVariables(ctx, g); err != nil {
		return err
	}
	if err := p.connect(ctx, l, l.vars(), variablesExport); err != nil {
		return fmt.Errorf("the firmware's variables: %w", err)
	}
	if err := p.keep(ctx, g.variables(), l.vars(), l.vars(), 0); err != nil {
		return err
	}
	return until(ctx, "copy of the firmware's variables", func(ctx context.Context) (bool, error) {
		all, err := p.jobs(ctx)
		if err != nil {
			return false, err
		}
		j := all[l.vars()]
		if j == nil || j.Status == "concluded" {
			return false, refuse(ft.RefusedMigration, "the copy of the firmware's variables has ended: %+v", j)
		}
		return j.Status == "ready", nil
	})
}

// VariablesKept fails if a write to the copy of the firmware's variables has failed since KeepVariables.
func (p *Primary) VariablesKept(ctx context.Context, l Link) error {
	all, err := p.jobs(ctx)
	if j := all[l.vars()]; j != nil && j.Status == "concluded" {
		return refuse(ft.RefusedMigration, "the copy of the firmware's variables has ended: %s", j.Error)
	}
	return err
}

// LeaveVariables stops copying the firmware's variables.
func (p *Primary) LeaveVariables(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, variablesWithin)
	defer cancel()
	g, err := p.q.graph(ctx)
	if err != nil {
		return err
	}
	return p.leaveVariables(ctx, g)
}

func (p *Primary) leaveVariables(ctx context.Context, g graph) error {
	for _, n := range g.Nodes {
		if !strings.HasPrefix(n.Name, variablesExport) {
			continue
		}
		if err := p.endMirror(ctx, n.Name); err != nil {
			return err
		}
		if err := p.q.may(ctx, "blockdev-del", args{"node-name": n.Name}); err != nil {
			return err
		}
	}
	return nil
}
