//go:build lab

package lab

import (
	"fmt"
	"testing"

	"ftagent/internal/ft"
)

// traffic is what the kernel has counted, in bytes.
type traffic struct {
	read, written  int // by a guest's QEMU, of files
	sent, received int // by its host, on all interfaces
}

func readTraffic(h ft.HostID, guest string) (is traffic, err error) {
	out, err := outputOf("./lab", "exec", string(h), "sh", "-ec", `awk '/^[rw]char/ {printf "%s ", $2}' /proc/$(cat /run/libvirt/qemu/$0.pid)/io
		awk '/:/ && !/lo:/ {sent += $10; received += $2} END {printf "%.0f %.0f", sent, received}' /proc/net/dev`, guest)
	if err == nil {
		_, err = fmt.Sscan(out, &is.read, &is.written, &is.sent, &is.received)
	}
	return is, err
}

func trafficOf(t *testing.T, h ft.HostID, guest string) traffic {
	t.Helper()
	is, err := readTraffic(h, guest)
	if err != nil {
		t.Fatal(err)
	}
	return is
}

func (now traffic) since(was traffic) traffic {
	return traffic{now.read - was.read, now.written - was.written, now.sent - was.sent, now.received - was.received}
}

// signalQEMU sends a signal to a guest's QEMU, and returns when libvirt has seen that end.
func signalQEMU(h ft.HostID, guest, signal string) error {
	_, err := outputOf("./lab", "exec", string(h), "sh", "-ec", `file=/run/libvirt/qemu/$0.pid; p=$(cat $file); kill -$1 $p
		while [ "$(cat $file 2>/dev/null)" = $p ]; do sleep 0.02; done`, guest, signal)
	return err
}
