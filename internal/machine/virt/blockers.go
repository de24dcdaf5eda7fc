package virt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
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
	q := qmp.On(m)
	var migration qmp.Migration
	var jobs []qmp.BlockJob
	version, err := q.QueryVersion(ctx)
	if err == nil {
		migration, err = q.QueryMigrate(ctx)
	}
	if err == nil {
		jobs, err = q.QueryBlockJobs(ctx)
	}
	if err != nil {
		return unlessUnknown(err) // it does not run, or its hypervisor has no monitor
	}
	n.Versions.QEMU = version
	if n.Versions.QEMU >= reasonsSince {
		n.Devices, n.HostDevices = append(n.Devices, n.HostDevices...), nil
	}
	for _, r := range migration.Blockers {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerQEMU, Name: r})
	}
	for _, j := range slices.DeleteFunc(jobs, func(j qmp.BlockJob) bool { return qmp.IsTee(j.ID) }) {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerBlockJob, Name: fmt.Sprintf("%s %s", j.Type, j.ID)})
	}
	if n.LongQueues, err = longQueues(ctx, q); err != nil {
		return err
	}
	if g.Pair != nil && g.Pair.Mechanism.OneGuest() {
		return nil // libvirt never migrates it
	}
	return m.mayLeave(ctx, n, doc)
}
