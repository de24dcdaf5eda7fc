package daemon

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "ftagent/internal/machine/virt/virttest"
)

// Tasks that follow each other use one connection. One that still waits for an answer is not used again, and neither is one
// to an earlier daemon.
func TestVisitsUseAConnectionAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		var last *Conn
		visit := func(ctx context.Context) (again bool, err error) {
			err = c.WithTaskConn(ctx, func(k *Conn) error {
				again, last = k == last, k
				return ping(ctx, k)
			})
			return again, err
		}
		wants := func(what string, want bool) {
			t.Helper()
			if again, err := visit(t.Context()); err != nil || again != want {
				t.Errorf("%s: %v, the same connection: %v, want %v", what, err, again, want)
			}
		}
		wants("first", false)
		wants("second", true)

		d.Freeze()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := visit(ctx); err == nil {
			t.Error("a frozen daemon has answered")
		}
		d.Unfreeze()
		wants("after one that was not answered in time", false)
		wants("after that", true)

		d.Kill(false)
		synctest.Wait()
		AwaitPing(t, c)
		wants("after a restart of libvirt", false)
	})
}

// Tasks side by side have a connection each, and few of these are kept.
func TestVisitsSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		var all func(n int) error
		all = func(n int) error {
			return c.WithTaskConn(t.Context(), func(k *Conn) error {
				if n == 0 {
					return nil
				}
				return all(n - 1)
			})
		}
		if err := all(3 * idleMax); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		d.Mu.Lock()
		defer d.Mu.Unlock()
		if n := len(c.idle); n != idleMax {
			t.Errorf("%d connections are kept, want %d", n, idleMax)
		}
	})
}
