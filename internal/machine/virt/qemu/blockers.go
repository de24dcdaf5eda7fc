package qemu

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
)

// firstQEMUWithBlockers is the first QEMU version that lists the reasons why it cannot migrate. libvirt relies on that list, and checks
// a guest's devices itself only with older versions.
const firstQEMUWithBlockers = 6000000

// AddRuntimeNeeds completes a guest's requirements for a live migration with what its XML does not show: autostart, the QEMU
// version, and blockers, which are obstacles to a migration (virDomainSnapshotNum, and QMP's query-version, query-migrate and
// query-block-jobs). If the QEMU monitor is not accessible, the parts that need it are left out. A query that libvirt refuses
// (an *Error) is skipped.
func (ps *Processes) AddRuntimeNeeds(ctx context.Context, guest ft.Guest, doc string, needs *ft.GuestNeeds) error {
	m, err := ps.OpenMonitor(ctx, guest.UUID)
	if err != nil {
		return err
	}
	defer m.Close()
	snapshots, err := daemon.Call(ctx, m.conn, "snapshots of guest "+m.dom.Name, func(lv driver.Link) (int32, error) {
		return lv.DomainSnapshotNum(m.dom, 0)
	})
	if err != nil && !errors.As(err, new(*daemon.Error)) {
		return err
	}
	if snapshots > 0 {
		needs.Blockers = append(needs.Blockers, ft.Blocker{Kind: ft.BlockerSnapshots, Name: strconv.Itoa(int(snapshots))})
	}
	autostart, err := daemon.Call(ctx, m.conn, "autostart of guest "+m.dom.Name, func(lv driver.Link) (int32, error) {
		return lv.DomainGetAutostart(m.dom)
	})
	if err != nil && !errors.As(err, new(*daemon.Error)) {
		return err
	}
	needs.Autostart = autostart > 0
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
		return ignoreRefusal(err) // The guest is not running, or its hypervisor has no monitor.
	}
	needs.Versions.QEMU = version
	// A newer QEMU reports itself which passed-through devices prevent a migration.
	if needs.Versions.QEMU >= firstQEMUWithBlockers {
		needs.Devices = append(needs.Devices, needs.HostDevices...)
		needs.HostDevices = nil
	}
	for _, r := range migration.Blockers {
		needs.Blockers = append(needs.Blockers, ft.Blocker{Kind: ft.BlockerQEMU, Name: r})
	}
	// Tee jobs are ftagent's own, and copy the guest's writes to its replicas.
	for _, j := range slices.DeleteFunc(jobs, func(j qmp.BlockJob) bool { return qmp.IsTee(j.ID) }) {
		needs.Blockers = append(needs.Blockers, ft.Blocker{Kind: ft.BlockerBlockJob, Name: fmt.Sprintf("%s %s", j.Type, j.ID)})
	}
	if needs.LongQueues, err = deviceWithLongQueues(ctx, q); err != nil {
		return err
	}
	if guest.Pair != nil && guest.Pair.Mechanism.IsMirroredOrCOLO() {
		return nil // libvirt never migrates a mirrored guest or a COLO pair.
	}
	return m.addMigrationRefusal(ctx, needs, doc)
}
