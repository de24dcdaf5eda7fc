package qemu

import (
	"context"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// MonitorBusyFor returns how long a guest's QEMU has been executing a monitor command without answering, or 0 if no command is
// pending. It does not contact QEMU (virDomainGetControlInfo).
//
// During a long job, such as a backup, libvirt reports only that it is busy with the guest, and not for how long. The result is
// then the time since QEMU was last seen idle.
func (ps *Processes) MonitorBusyFor(ctx context.Context, uuid string) (time.Duration, error) {
	switch control, lasted, err := ps.controlState(ctx, uuid); {
	case err != nil:
		return 0, err
	case control == libvirt.DomainControlOccupied:
		return lasted, nil
	case control == libvirt.DomainControlJob:
		return ps.guests.SinceIdle(uuid), nil
	}
	ps.guests.RecordMonitorIdle(uuid)
	return 0, nil
}

// WaitsForQEMU reports whether libvirt is waiting for a guest's QEMU to answer a command (virDomainGetControlInfo). inJob is true if
// it does so during a long job, such as a dump, a save, a snapshot or a migration, in which QEMU may have good reason to be slow.
//
// libvirt reports the state "job" only while a call is in progress, and names the job only once QEMU has answered. The exception is a
// backup that has begun. It does not count as a job, because QEMU runs it in the background.
func (ps *Processes) WaitsForQEMU(ctx context.Context, uuid string) (waits, inJob bool, err error) {
	control, _, err := ps.controlState(ctx, uuid)
	if err != nil || control != libvirt.DomainControlJob {
		return err == nil && control == libvirt.DomainControlOccupied, false, err
	}
	isBackup, err := ps.hasBackupJob(ctx, uuid)
	if err != nil {
		return false, false, err
	}
	return true, !isBackup, nil
}

// hasBackupJob reports whether libvirt is backing a guest up (virDomainBackupGetXMLDesc). Unlike the statistics of a job, that
// call does not wait for QEMU.
func (ps *Processes) hasBackupJob(ctx context.Context, uuid string) (bool, error) {
	err := ps.daemon.OnGuest(ctx, uuid, "read the backup job of", ps.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		_, err := lv.DomainBackupGetXMLDesc(dom, 0)
		return err
	})
	if daemon.IsCode(err, libvirt.ErrNoDomainBackup) {
		return false, nil
	}
	return err == nil, err
}

// controlState returns the state of libvirt's connection to a guest's monitor, and how long that state has lasted.
func (ps *Processes) controlState(ctx context.Context, uuid string) (libvirt.DomainControlState, time.Duration, error) {
	k, err := ps.daemon.MainConn(ctx)
	if err != nil {
		return 0, 0, err
	}
	dom, err := daemon.Lookup(ctx, k, uuid)
	if err != nil {
		return 0, 0, err
	}
	type info struct {
		state  uint32
		millis uint64
	}
	control, err := daemon.Call(ctx, k, "monitor of guest "+uuid, func(lv driver.Link) (control info, err error) {
		control.state, _, control.millis, err = lv.DomainGetControlInfo(dom, 0)
		return control, err
	})
	return libvirt.DomainControlState(control.state), time.Duration(control.millis) * time.Millisecond, err
}
