package mirror

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// The firmware of a guest that boots with UEFI keeps its variables in a small file. For a mirrored guest, a job that
// never ends copies this file: each change reaches the replica before the guest continues.

// variablesWithin limits the copy of these few MiB, and its end.
const variablesWithin = 20 * time.Second

// variablesNode returns QEMU's node of that file, or an empty string if there is none.
func variablesNode(g protect.Graph) string {
	for _, node := range []string{"libvirt-pflash1-format", "libvirt-pflash1-storage"} {
		if g.Has(node) {
			return node
		}
	}
	return ""
}

// KeepVariables copies the firmware's variables to the host of a link, and stops copying them anywhere else. The copy
// is current when it returns.
func (p *Primary) KeepVariables(ctx context.Context, l protect.Link) error {
	ctx, cancel := clock.WithTimeout(ctx, variablesWithin)
	defer cancel()
	g, err := p.QEMU.Graph(ctx)
	if err != nil || variablesNode(g) == "" {
		return err
	}
	if err := p.leaveVariables(ctx, g); err != nil {
		return err
	}
	if err := p.Connect(ctx, l, variablesOf(l), protect.VariablesExport); err != nil {
		return fmt.Errorf("the firmware's variables: %w", err)
	}
	if err := p.QEMU.BlockdevMirror(ctx, qmp.Copy{Job: variablesOf(l), Source: variablesNode(g), Target: variablesOf(l)}); err != nil {
		return err
	}
	return qmp.Until(ctx, "copy of the firmware's variables", func(ctx context.Context) (bool, error) {
		all, err := p.Jobs(ctx)
		if err != nil {
			return false, err
		}
		j := all[variablesOf(l)]
		if j == nil || j.Status == qmp.JobConcluded {
			return false, protect.Refuse(ft.RefusedMigration, "the copy of the firmware's variables has ended: %+v", j)
		}
		return j.Status == qmp.JobReady, nil
	})
}

// VariablesKept fails if a write to the copy of the firmware's variables has failed since KeepVariables.
func (p *Primary) VariablesKept(ctx context.Context, l protect.Link) error {
	all, err := p.Jobs(ctx)
	if j := all[variablesOf(l)]; j != nil && j.Status == qmp.JobConcluded {
		return protect.Refuse(ft.RefusedMigration, "the copy of the firmware's variables has ended: %s", j.Error)
	}
	return err
}

// LeaveVariables stops copying the firmware's variables.
func (p *Primary) LeaveVariables(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, variablesWithin)
	defer cancel()
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	return p.leaveVariables(ctx, g)
}

func (p *Primary) leaveVariables(ctx context.Context, g protect.Graph) error {
	for _, n := range g.Nodes {
		if !strings.HasPrefix(n.Name, protect.VariablesExport) {
			continue
		}
		if err := p.CancelJob(ctx, n.Name); err != nil {
			return err
		}
		if err := qmp.IgnoreRefusal(p.QEMU.BlockdevDel(ctx, n.Name)); err != nil {
			return err
		}
	}
	return nil
}
