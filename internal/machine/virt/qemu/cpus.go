package qemu

import (
	"context"
	"errors"
	"strings"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// When libvirt resumes a guest, it does more than QEMU's `cont` command. It brings macvtap devices up, adds the guest to the
// bridges whose forwarding table it manages, and reacquires the virtlockd or sanlock leases, which it releases whenever QEMU
// reports a pause. A Monitor therefore sends `cont` directly to QEMU only if libvirt cannot resume the guest.

// resume resumes the guest through libvirt (virDomainResume). If another process holds one of the guest's disk leases, the
// guest stays paused and the error is a *qmp.Error. If libvirt refuses for another reason, resume sends the command directly to
// QEMU.
func (m *Monitor) resume(ctx context.Context, command string) error {
	err := m.do(ctx, "resume", driver.Link.DomainResume)
	if refusal, ok := errors.AsType[*daemon.Error](err); ok && strings.Contains(refusal.Message, "fdb entry") {
		// The old forwarding entry still exists, because libvirt removes it only if it has paused the guest itself.
		if m.eachInterface(ctx, hostInterface.removeFDBEntry) == nil {
			err = m.do(ctx, "resume", driver.Link.DomainResume)
		}
	}
	refusal, refused := errors.AsType[*daemon.Error](err)
	switch {
	case !refused:
		return err
	case daemon.IsCode(err, libvirt.ErrResourceBusy):
		return &qmp.Error{Command: command, Class: "GenericError", Desc: shorten(refusal.Message)}
	case !daemon.IsCode(err, libvirt.ErrOperationInvalid): // ErrOperationInvalid means that libvirt believes the guest is running, and has released no leases.
		m.processes.log.Warn().Err(err).Str("guest", m.dom.Name).Msg("libvirt refused to resume the guest; resuming it directly in QEMU, possibly without its disk leases")
	}
	return m.send(ctx, command, nil, nil)
}

// Suspend pauses a running guest as virsh suspend does (virDomainSuspend).
func (m *Monitor) Suspend(ctx context.Context) error {
	return m.do(ctx, "suspend", driver.Link.DomainSuspend)
}

// Suspended reports whether the guest was paused by a user or by libvirt, has suspended itself, or has crashed. A process that
// was started in the paused state also counts. A pause caused by QEMU's `stop` command or by a failed write does not.
func (m *Monitor) Suspended(ctx context.Context) (bool, error) {
	return daemon.Call(ctx, m.conn, "state of guest "+m.uuid, func(lv driver.Link) (bool, error) {
		state, reason, err := lv.DomainGetState(m.dom, 0)
		return err == nil && isSuspended(libvirt.DomainState(state), libvirt.DomainPausedReason(reason)), err
	})
}

func isSuspended(state libvirt.DomainState, reason libvirt.DomainPausedReason) bool {
	if state != libvirt.DomainPaused {
		return state == libvirt.DomainPmsuspended || state == libvirt.DomainCrashed
	}
	// A libvirtd that starts after QEMU has sent the guest's memory gives "migration" as the reason.
	return reason != libvirt.DomainPausedUnknown && reason != libvirt.DomainPausedIoerror && reason != libvirt.DomainPausedMigration
}

// do makes a libvirt call for the monitor's guest. what describes the call in error messages.
func (m *Monitor) do(ctx context.Context, what string, do func(driver.Link, libvirt.Domain) error) error {
	_, err := daemon.Call(ctx, m.conn, what+" "+m.dom.Name, func(lv driver.Link) (struct{}, error) { return struct{}{}, do(lv, m.dom) })
	return err
}
