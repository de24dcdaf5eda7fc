package qemu

import (
	"context"
	"errors"
	"strings"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
)

// longestQueue is the maximum number of entries in a virtio queue.
const longestQueue = 1024

// deviceWithLongQueues returns the name of a virtio device whose queues are longer than configured. It returns an empty string if there
// is none, or if QEMU cannot tell (x-query-virtio exists since 7.2).
//
// The later bug-fix releases of QEMU 10.0 and 11.0 (10.0.13, 11.0.4) make every queue as long as possible. QEMU 11.1 and later
// use the configured length, and refuse an incoming guest with longer queues.
func deviceWithLongQueues(ctx context.Context, q qmp.Client) (string, error) {
	devices, err := q.QueryVirtio(ctx)
	if err != nil {
		return "", ignoreRefusal(err)
	}
	for _, d := range devices {
		if d.Name == "virtio-crypto" { // its queues are that long in every QEMU
			continue
		}
		queue := 0
		if d.Name == "virtio-net" {
			queue = 1 // the transmit queue, whose length users rarely set
		}
		status, err := q.QueryVirtioQueueStatus(ctx, d.Path, queue)
		if ignoreRefusal(err) != nil {
			return "", err
		}
		if status.Entries < longestQueue {
			continue
		}
		isConfigured, err := asksForLongest(ctx, q, d.Path)
		if err != nil {
			return "", err
		}
		if isConfigured {
			continue
		}
		parts := strings.Split(strings.TrimSuffix(d.Path, "/virtio-backend"), "/")
		return parts[len(parts)-1], nil
	}
	return "", nil
}

// asksForLongest reports whether a virtio device is configured with queues of the maximum length.
func asksForLongest(ctx context.Context, q qmp.Client, path string) (bool, error) {
	for _, setting := range []string{"tx_queue_size", "queue-size", "virtqueue_size"} {
		var entries int
		if err := ignoreRefusal(q.QOMGet(ctx, path, setting, &entries)); err != nil || entries >= longestQueue {
			return true, err
		}
	}
	return false, nil
}

// ignoreRefusal returns nil if err is a refusal by libvirt or QEMU, and otherwise err.
func ignoreRefusal(err error) error {
	if errors.As(err, new(*daemon.Error)) {
		return nil
	}
	return qmp.IgnoreRefusal(err)
}
