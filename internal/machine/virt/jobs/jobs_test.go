package jobs

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
)

// start connects to the fake until the test ends.
func start(t *testing.T, d *FakeDaemon) *Jobs {
	t.Helper()
	connection, err := daemon.New(daemon.Options{Socket: "/run/x", Dial: d.Dial})
	if err != nil {
		t.Fatal(err)
	}
	d.Serve(t, func(ctx context.Context) error { return connection.Run(ctx, func(string, driver.Change) {}) })
	return New(connection)
}

func TestJob(t *testing.T) {
	stats := func(kind uint32, op int32) []byte {
		b := U32(U32(nil, kind), 4)
		b = IntParam(b, "operation", op)
		b = UllongParam(b, "time_elapsed", 1500)
		b = UllongParam(b, "data_total", 1000)
		return UllongParam(b, "data_remaining", 250)
	}
	tests := []struct {
		name    string
		answer  Reply
		state   []uint32 // with its reason
		running bool
		broken  bool
		err     error
		abort   error
	}{
		{name: "leaves", answer: Reply{Payload: stats(2, 5)}, running: true},
		{name: "leaves, and waits for the switch-over", state: []uint32{3, 2}, answer: Reply{Payload: stats(2, 5)}, running: true},
		{name: "a post-copy that broke off", state: []uint32{3, 13}, answer: Reply{Payload: stats(2, 5)}, running: true, broken: true},
		{name: "the same before libvirt 8.5", state: []uint32{3, 13}, answer: Reply{Payload: U32(U32(nil, 0), 0)}, broken: true, abort: ErrNoJob},
		{name: "none", answer: Reply{Payload: U32(U32(nil, 0), 0)}, abort: ErrNoJob},
		{name: "a snapshot", answer: Reply{Payload: stats(2, 6)}, abort: ErrNoJob},
		{name: "comes", answer: Reply{Code: 55, Message: "migration statistics are available only on the source host"}, abort: ErrNoJob},
		{name: "comes, newer libvirt", answer: Reply{Code: 84, Message: "Operation not supported"}, abort: ErrNoJob},
		{name: "gone", answer: Reply{Code: 42, Message: "Domain not found"}, err: daemon.ErrNoGuest, abort: daemon.ErrNoGuest},
		{name: "hangs", answer: Reply{Hang: true}, err: driver.ErrNoAnswer, abort: driver.ErrNoAnswer},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				d.Set(ProcGetJobStats, func([]byte) Reply { return tt.answer })
				if tt.state != nil {
					d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, tt.state[0]), tt.state[1])} })
				}
				aborts, switches := 0, 0
				d.Set(164, func([]byte) Reply { aborts++; return Reply{} })
				d.Set(364, func([]byte) Reply { switches++; return Reply{} })
				c := start(t, d)
				p, running, err := c.Job(t.Context(), UUIDN(1))
				if running != tt.running || !errors.Is(err, tt.err) {
					t.Errorf("Job: running %v, %v; want %v, %v", running, err, tt.running, tt.err)
				}
				if p.Broken != tt.broken {
					t.Errorf("Job: broken %v, want %v", p.Broken, tt.broken)
				}
				p.Broken = false
				if want := (ft.Progress{Elapsed: 1500 * time.Millisecond, TotalBytes: 1000, RemainingBytes: 250}); running && p != want {
					t.Errorf("Job: got %+v, want %+v", p, want)
				}
				if err := c.AbortJob(t.Context(), UUIDN(1)); !errors.Is(err, tt.abort) {
					t.Errorf("AbortJob: %v, want %v", err, tt.abort)
				}
				if err := c.StartPostCopy(t.Context(), UUIDN(1)); !errors.Is(err, tt.abort) {
					t.Errorf("StartPostCopy: %v, want %v", err, tt.abort)
				}
				synctest.Wait()
				if want := map[bool]int{true: 1}[tt.running]; aborts != want || switches != want {
					t.Errorf("aborted %d jobs and switched %d, want %d", aborts, switches, want)
				}
				if err := c.daemon.Ping(t.Context()); err != nil {
					t.Errorf("the main connection suffers from it: %v", err)
				}
			})
		})
	}
}
