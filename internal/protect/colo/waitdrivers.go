package colo

import (
	"context"
	"errors"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// bootWithin is how long we wait for the guest's drivers. After that it is seeded anyway: one of its devices may have
// no driver.
const bootWithin = time.Minute

// booted waits until the guest has its drivers. Until the guest enables a virtio device as bus master, the device is
// "disabled" in QEMU. The device state says when that flag is set, but not when it is cleared (vmstate_virtio_disabled
// is a subsection). So if the first copy was made before the guest enabled its NIC, that NIC is dead after a failover,
// however many checkpoints follow.
func (t *job) booted(ctx context.Context) error {
	for began := clock.Now(ctx); ; {
		late, err := t.p.Undriven(ctx)
		if err != nil || late == "" {
			return err
		}
		t.Stage(ft.StageMirroring, "the guest boots: "+late+" has no driver yet")
		if why := t.Cancelled(); why != nil {
			return why
		}
		if clock.Now(ctx).Sub(began) >= bootWithin {
			t.Log.Warn().Str("device", late).Msg("a device of the guest has no driver: it will have none after a failover")
			return nil
		}
		if err := clock.Sleep(ctx, protect.LookAgain); err != nil {
			return err
		}
	}
}

// Undriven returns the name of a virtio device that no driver has enabled yet. It is empty if there is none, or if QEMU
// cannot tell (before 7.2).
func (p *Primary) Undriven(ctx context.Context) (string, error) {
	var all []struct {
		Path string `json:"path"`
		Name string `json:"name"`
	}
	err := p.QEMU.Monitor.QMP(ctx, "x-query-virtio", nil, &all)
	if no := new(qmp.Error); errors.As(err, &no) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for _, d := range all {
		var s struct {
			Disabled bool `json:"disabled"`
			Status   struct {
				Statuses []string `json:"statuses"`
			} `json:"status"`
		}
		err := p.QEMU.Monitor.QMP(ctx, "x-query-virtio-status", protect.Args{"path": d.Path}, &s)
		if no := new(qmp.Error); errors.As(err, &no) {
			continue // the device is gone by now
		}
		if err != nil {
			return "", err
		}
		if s.Disabled || !strings.Contains(strings.Join(s.Status.Statuses, " "), "_DRIVER_OK") {
			return d.Name, nil
		}
	}
	return "", nil
}
