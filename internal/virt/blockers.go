package virt

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// reasonsSince is the first QEMU that lists why it cannot migrate. libvirt relies on that list, and checks a guest's
// devices itself only with older ones.
const reasonsSince = 6000000

// running adds what only the running guest can tell: its QEMU version, and what libvirt cannot migrate
// (virDomainSnapshotNum, and QMP's query-version, query-migrate and query-block-jobs). Without access to the QEMU
// monitor, only the XML counts.
func (c *Client) running(ctx context.Context, g ft.Guest, doc string, n *ft.GuestNeeds) error {
	m, err := c.OpenMonitor(ctx, g.UUID)
	if err != nil {
		return err
	}
	defer m.Close()
	snapshots, err := call(ctx, m.k, "snapshots of guest "+m.dom.Name, func(lv link) (int32, error) {
		return lv.DomainSnapshotNum(m.dom, 0)
	})
	if err != nil && !errors.As(err, new(*Error)) {
		return err
	}
	if snapshots > 0 {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerSnapshots, Name: strconv.Itoa(int(snapshots))})
	}
	starts, err := call(ctx, m.k, "autostart of guest "+m.dom.Name, func(lv link) (int32, error) {
		return lv.DomainGetAutostart(m.dom)
	})
	if err != nil && !errors.As(err, new(*Error)) {
		return err
	}
	n.Autostart = starts > 0
	var is ft.QEMUVersion
	var migrate struct {
		Reasons []string `json:"blocked-reasons"`
	}
	var jobs []struct{ Device, Type string }
	for _, q := range []struct {
		command string
		reply   any
	}{{"query-version", &is}, {"query-migrate", &migrate}, {"query-block-jobs", &jobs}} {
		err := m.QMP(ctx, q.command, nil, q.reply)
		if errors.As(err, new(*Error)) || errors.As(err, new(*qmp.Error)) {
			return nil // it does not run, or its hypervisor has no monitor
		}
		if err != nil {
			return err
		}
	}
	n.Versions.QEMU = is.Number()
	if n.Versions.QEMU >= reasonsSince {
		n.Devices, n.HostDevices = append(n.Devices, n.HostDevices...), nil
	}
	for _, r := range migrate.Reasons {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerQEMU, Name: r})
	}
	for _, j := range jobs {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerBlockJob, Name: fmt.Sprintf("%s %s", j.Type, j.Device)})
	}
	if n.LongQueues, err = longQueues(ctx, m); err != nil {
		return err
	}
	if g.Pair != nil && g.Pair.Mechanism.OneGuest() {
		return nil // libvirt never migrates it
	}
	return m.mayLeave(ctx, n, doc)
}
