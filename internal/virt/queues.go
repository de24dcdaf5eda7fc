package virt

import (
	"context"
	"errors"
	"strings"

	"ftagent/internal/qmp"
)

// longestQueue is the maximum number of entries in a virtio queue.
const longestQueue = 1024

// longQueues returns a virtio device whose queues are longer than configured; empty if there is none, or if QEMU cannot
// tell (x-query-virtio exists since 7.2).
//
// The later bug-fix releases of QEMU 10.0 and 11.0 (10.0.13, 11.0.4) make every queue as long as possible. QEMU 11.1
// and later make them as configured, and refuse an incoming guest with longer ones.
func longQueues(ctx context.Context, m *Monitor) (string, error) {
	var devices []struct{ Name, Path string }
	if known, err := m.tells(ctx, "x-query-virtio", nil, &devices); !known {
		return "", err
	}
	for _, d := range devices {
		if d.Name == "virtio-crypto" { // its queues are that long in every QEMU
			continue
		}
		queue := 0
		if d.Name == "virtio-net" {
			queue = 1 // the transmit queue, whose length users rarely set
		}
		var is struct {
			Entries int `json:"vring-num"`
		}
		known, err := m.tells(ctx, "x-query-virtio-queue-status", map[string]any{"path": d.Path, "queue": queue}, &is)
		if err != nil {
			return "", err
		}
		if !known || is.Entries < longestQueue {
			continue
		}
		asked, err := m.asksForLongest(ctx, d.Path)
		if err != nil {
			return "", err
		}
		if asked {
			continue
		}
		parts := strings.Split(strings.TrimSuffix(d.Path, "/virtio-backend"), "/")
		return parts[len(parts)-1], nil
	}
	return "", nil
}

// asksForLongest reports whether a virtio device is configured with queues of the maximum length.
func (m *Monitor) asksForLongest(ctx context.Context, path string) (bool, error) {
	for _, setting := range []string{"tx_queue_size", "queue-size", "virtqueue_size"} {
		var entries int
		known, err := m.tells(ctx, "qom-get", map[string]string{"path": path, "property": setting}, &entries)
		if err != nil || known && entries >= longestQueue {
			return true, err
		}
	}
	return false, nil
}

// tells is QMP for commands that QEMU may not know: then known is false, and there is no error.
func (m *Monitor) tells(ctx context.Context, command string, args, reply any) (known bool, err error) {
	err = m.QMP(ctx, command, args, reply)
	if errors.As(err, new(*Error)) || errors.As(err, new(*qmp.Error)) {
		return false, nil
	}
	return err == nil, err
}
