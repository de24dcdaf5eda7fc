package storage

import (
	"context"
	"testing"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
)

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon) *Store {
	t.Helper()
	connection, err := daemon.New(daemon.Options{Socket: "/run/x", Dial: d.Dial})
	if err != nil {
		t.Fatal(err)
	}
	d.Serve(t, func(ctx context.Context) error { return connection.Run(ctx, func(string, driver.Change) {}) })
	return New(Options{Daemon: connection, Files: hostfs.New("", connection.CallTimeout())})
}
