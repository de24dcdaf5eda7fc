package qmp

import (
	"context"
	"path"
)

// virtioBackend is the last element of the QOM path of a virtio device.
const virtioBackend = "virtio-backend"

// VirtioDeviceOf returns the QOM path of the virtio device whose queues carry the requests of a drive: the drive's own device, or its
// SCSI controller. It returns an empty string if the drive is on another bus. qdev is as in BlockStats.
func (c Client) VirtioDeviceOf(ctx context.Context, qdev string) (string, error) {
	if path.Base(qdev) == virtioBackend {
		return qdev, nil
	}
	bus, err := query[string](ctx, c, "qom-get", object{"path": qdev, "property": "parent_bus"})
	if controller := path.Dir(bus); path.Base(controller) == virtioBackend {
		return controller, err
	}
	return "", err
}

// QueryVirtioQueues returns the number of queues of a virtio device. It needs QEMU 7.2.
func (c Client) QueryVirtioQueues(ctx context.Context, device string) (int, error) {
	status, err := query[struct {
		Queues int `json:"num-vqs"`
	}](ctx, c, "x-query-virtio-status", object{"path": device})
	return status.Queues, err
}

// QueryVirtioInFlight returns how many requests a virtio device has taken from one of its queues and not completed. It needs
// QEMU 7.2. Do not use it for a device with vhost, whose queue it would stop.
func (c Client) QueryVirtioInFlight(ctx context.Context, device string, queue int) (int, error) {
	status, err := query[struct {
		InUse int `json:"inuse"`
	}](ctx, c, "x-query-virtio-queue-status", object{"path": device, "queue": queue})
	return status.InUse, err
}
