package qemu

import (
	"errors"
	"testing"
	"testing/synctest"

	"ftagent/internal/machine/qmp"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

// Only virDomainResume brings a guest's macvtap up and takes its leases again, so cont goes to QEMU only if libvirt cannot do it.
func TestLibvirtResumesAGuest(t *testing.T) {
	const procResume, procMonitorCommand = 28, ProcOfQEMU + 1
	for _, tt := range []struct {
		name    string
		resume  Reply
		toQEMU  int
		refused bool
	}{
		{name: "it is paused"},
		{name: "another process has its lease", resume: Reply{Code: uint32(libvirt.ErrResourceBusy), Message: "lockspace resource is locked"}, refused: true},
		{name: "libvirt thinks that it runs", resume: Reply{Code: uint32(libvirt.ErrOperationInvalid), Message: "domain is already running"}, toQEMU: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, toLibvirt, toQEMU := Migrating(nil), 0, 0
				d.Set(procResume, func([]byte) Reply { toLibvirt++; return tt.resume })
				d.Set(procMonitorCommand, func([]byte) Reply { toQEMU++; return Reply{Payload: Str(nil, `{"return":{}}`)} })
				m, err := start(t, d).OpenMonitor(t.Context(), UUIDN(1))
				if err != nil {
					t.Fatal(err)
				}
				defer m.Close()
				err = m.QMP(t.Context(), "cont", nil, nil)
				synctest.Wait()
				if _, refused := errors.AsType[*qmp.Error](err); refused != tt.refused || err != nil && !refused {
					t.Errorf("got %v, want a refusal: %v", err, tt.refused)
				}
				if toLibvirt != 1 || toQEMU != tt.toQEMU {
					t.Errorf("libvirt was asked %d times and QEMU %d times, want 1 and %d", toLibvirt, toQEMU, tt.toQEMU)
				}
			})
		})
	}
}
