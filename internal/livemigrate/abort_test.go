package livemigrate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

func abortOf(id string, term ft.Term) wire.OrderAbort {
	return wire.OrderAbort{ID: id, Term: term, Leader: "lead"}
}

func TestAbort(t *testing.T) {
	t.Run("in mid-migration, asked twice", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{Stall: true})
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			for range 2 {
				if s, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil || s.Phase != ft.OrderMigrating {
					t.Errorf("abort: %+v, %v", s, err)
				}
			}
			s := r.ended("p-1/1.1")
			if s.Phase != ft.OrderFailed || s.Code != ft.RefusedAborted || s.Detail != "aborted: the move was cancelled" {
				t.Errorf("status %+v, want failed, aborted", s)
			}
			r.wantAt(t, "src")
			if again, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil || again != s {
				t.Errorf("after its end: %+v, %v; want %+v", again, err, s)
			}
		})
	})
	t.Run("before it has begun", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			// The primary's host answers late, so the order is still being checked.
			r.slow("pri", 3*time.Second)
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			if _, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil {
				t.Fatal(err)
			}
			if s := r.ended("p-1/1.1"); s.Phase != ft.OrderFailed || s.Code != ft.RefusedAborted {
				t.Errorf("status %+v, want failed, aborted", s)
			}
			if n := r.hosts["src"].Starts(); n != 0 {
				t.Errorf("%d migrations were started, want none", n)
			}
		})
	})
	t.Run("too late", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			if s := r.take(t, order()); s.Phase != ft.OrderDone {
				t.Fatalf("status %+v", s)
			}
			if s, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil || s.Phase != ft.OrderDone {
				t.Errorf("abort: %+v, %v; want done, as it ended", s, err)
			}
			r.wantAt(t, "dst")
		})
	})
	t.Run("a restart does not forget it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.hosts["dst"].Next(virtsim.Script{Stall: true})
			stop := r.run()
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			if _, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil {
				t.Fatal(err)
			}
			stop() // before the next look at the job
			r.restart(t)
			defer r.run()()
			if s := r.ended("p-1/1.1"); s.Code != ft.RefusedAborted {
				t.Errorf("status %+v, want aborted", s)
			}
			r.wantAt(t, "src")
		})
	})
	t.Run("refused", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			for code, a := range map[string]wire.OrderAbort{ft.RefusedStaleTerm: abortOf("p-1/1.1", 2), ft.RefusedUnknownOrder: abortOf("p-9/1.1", 3)} {
				if err := r.terms.Admit(3); err != nil {
					t.Fatal(err)
				}
				_, err := r.executor.Abort(t.Context(), a)
				var no *ft.Refusal
				if !errors.As(err, &no) || no.Code != code {
					t.Errorf("abort of %+v: %v, want %s", a, err, code)
				}
			}
		})
	})
	t.Run("libvirt takes it at the second time", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{Stall: true})
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			r.hosts["src"].RefuseAborts(3)
			if _, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil {
				t.Fatal(err)
			}
			if s := r.ended("p-1/1.1"); s.Code != ft.RefusedAborted || strings.Contains(s.Detail, "refuse") {
				t.Errorf("status %+v, want aborted", s)
			}
		})
	})
}

// deaf is a hypervisor that accepts an abort, and goes on.
type deaf struct{ Hypervisor }

func (deaf) AbortJob(context.Context, string) error { return nil }

func TestAnAbortThatDoesNotEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.executor.o.Hypervisor = deaf{r.hosts["src"]}
		defer r.run()()
		r.hosts["dst"].Next(virtsim.Script{Stall: true})
		if _, err := r.executor.Take(t.Context(), order()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if _, err := r.executor.Abort(t.Context(), abortOf("p-1/1.1", 3)); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{false, true} {
			time.Sleep(40 * time.Second)
			synctest.Wait()
			if s := r.status("p-1/1.1"); s.Phase != ft.OrderMigrating || strings.Contains(s.Detail, "does not end the migration") != want {
				t.Errorf("status %+v, want it said that libvirt does not end it: %v", s, want)
			}
		}
		if err := r.hosts["src"].AbortJob(t.Context(), "uuid-vm-1s"); err != nil {
			t.Fatal(err)
		}
		if s := r.ended("p-1/1.1"); s.Code != ft.RefusedAborted || s.Detail != "aborted: the move was cancelled" {
			t.Errorf("status %+v, want aborted", s)
		}
	})
}
