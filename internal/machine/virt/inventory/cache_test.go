package inventory

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/storage"
	. "ftagent/internal/machine/virt/virttest"
)

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon, sharedPaths ...string) *Cache {
	t.Helper()
	connection, err := daemon.New(daemon.Options{Socket: "/run/x", Dial: d.Dial})
	if err != nil {
		t.Fatal(err)
	}
	c := cacheOf(connection, sharedPaths...)
	d.Serve(t, func(ctx context.Context) error { return connection.Run(ctx, c.HandleEvent) })
	return c
}

// cacheOf returns an empty Cache. connection may be nil for a test that does not call libvirt.
func cacheOf(connection *daemon.Daemon, sharedPaths ...string) *Cache {
	files := hostfs.New("", time.Second)
	store := storage.New(storage.Options{Daemon: connection, Files: files, SharedPaths: sharedPaths})
	return New(Options{Daemon: connection, Files: files, Store: store})
}

// Ping lets the tests wait for the connection.
func (c *Cache) Ping(ctx context.Context) error { return c.daemon.Ping(ctx) }
