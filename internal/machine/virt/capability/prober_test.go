package capability

import (
	"context"
	"testing"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virt/qemu"
	"ftagent/internal/machine/virt/storage"
	. "ftagent/internal/machine/virt/virttest"
)

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon) *Prober {
	t.Helper()
	connection, err := daemon.New(daemon.Options{Socket: "/run/x", Dial: d.Dial})
	if err != nil {
		t.Fatal(err)
	}
	files := hostfs.New("", connection.CallTimeout())
	store := storage.New(storage.Options{Daemon: connection, Files: files})
	guests := inventory.New(inventory.Options{Daemon: connection, Files: files, Store: store})
	processes := qemu.New(qemu.Options{Daemon: connection, Files: files, Guests: guests})
	d.Serve(t, func(ctx context.Context) error { return connection.Run(ctx, guests.HandleEvent) })
	return New(Options{Daemon: connection, Files: files, Store: store, Guests: guests, QEMU: processes})
}
