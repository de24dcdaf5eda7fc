package ctl

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// An interrupted round is stopped, and ftctl maintain resume continues it. If the cluster could not be told, --here does.
func TestResumeAfterAnInterrupt(t *testing.T) {
	for _, tt := range []struct {
		name   string
		away   time.Duration // no leader answers for this long after the interrupt
		phase  ft.MaintenancePhase
		resume string
	}{
		{name: "the cluster is told", phase: ft.MaintenanceStopped, resume: "resume"},
		{name: "there is no leader", away: time.Hour, phase: ft.MaintenanceWorking, resume: "resume --here"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				program, ran := logged(t, "")
				ctx, cancel := context.WithCancel(t.Context())
				f := newFleet(numbered(3, 3, 0))
				f.before = func(f *fleet, o wire.Operation) {
					if o.Do == ledger.EntryMaintain && len(o.Maintenance.Worked) > 0 {
						cancel()
						f.LeaderlessUntil, f.before = time.Now().Add(tt.away), nil
					}
				}
				got := ftctl(ctx, f, "maintain", "--all", "--each", program, "--yes")
				if is := f.Ledger.Controls.Maintenance; got.code != exit.Interrupted || is.Phase != tt.phase || !strings.Contains(got.stderr, "ftctl maintain "+tt.resume+" to continue the round") {
					t.Fatalf("exit %d, %v, want %v, %s\n%s", got.code, is, tt.phase, tt.resume, got.stderr)
				}
				time.Sleep(tt.away)
				got = ftctl(t.Context(), f, append([]string{"maintain"}, strings.Fields(tt.resume)...)...)
				if is := f.Ledger.Controls.Maintenance; got.code != 0 || is.Phase != ft.MaintenanceDone || ran() != "host-2 host-3 host-1" {
					t.Errorf("exit %d, %v, it ran for %s\n%s%s", got.code, is, ran(), got.stdout, got.stderr)
				}
			})
		})
	}
}

// A round is paused, continued and ended from another terminal.
func TestRoundIsControlledFromElsewhere(t *testing.T) {
	for _, tt := range []struct {
		name, words, ran string
		phase            ft.MaintenancePhase
	}{
		{name: "paused, and continued", words: "pause resume", ran: "host-2 host-3 host-1", phase: ft.MaintenanceDone},
		{name: "paused, and ended", words: "pause abort", ran: "host-2", phase: ft.MaintenanceAborted},
		{name: "ended", words: "abort", ran: "host-2", phase: ft.MaintenanceAborted},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				program, ran := logged(t, "")
				f := newFleet(numbered(3, 3, 0))
				var elsewhere sync.WaitGroup
				f.before = func(f *fleet, o wire.Operation) {
					if o.Do != ledger.EntryMaintain || o.Maintenance.Phase != ft.MaintenanceReturning {
						return
					}
					f.before = nil
					elsewhere.Go(func() {
						for _, word := range strings.Fields(tt.words) {
							time.Sleep(5 * time.Second)
							if got := ftctl(t.Context(), f, "maintain", word); got.code != 0 || !strings.Contains(got.stdout, "host") {
								t.Errorf("%s: %+v", word, got)
							}
						}
					})
				}
				got := ftctl(t.Context(), f, "maintain", "--all", "--each", program, "--yes")
				elsewhere.Wait() // abort ends the round first, and then its drains
				if is := f.Ledger.Controls; got.code != 0 || is.Maintenance.Phase != tt.phase || len(is.Drains) > 0 || ran() != tt.ran {
					t.Errorf("exit %d, %v, drains %v, it ran for %s, want %v, %s\n%s%s", got.code, is.Maintenance, is.Drains, ran(), tt.phase, tt.ran, got.stdout, got.stderr)
				}
			})
		})
	}
}

// What was harmless when a host was emptied may not be when the round is resumed.
func TestResumeKeepsTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		program, ran := logged(t, "exit 1")
		f := newFleet(numbered(3, 3, 0))
		f.VoterHosts = []ft.HostID{"host-1", "host-2", "host-3"}
		if got := ftctl(t.Context(), f, "maintain", "host-2", "--each", program, "--yes"); got.code != exit.Failed {
			t.Fatalf("%+v", got)
		}
		f.Host("host-3").State = ft.StateDead
		got := ftctl(t.Context(), f, "maintain", "resume")
		if is := f.Ledger.Controls.Maintenance; got.code != exit.Failed || ran() != "host-2" || !strings.Contains(is.Detail, "1 of 3 voters would be stopped") {
			t.Errorf("exit %d, %v, it ran for %s: want it refused", got.code, is, ran())
		}
	})
}

// If the machine of a paused round is lost, resume says so instead of waiting for it.
func TestResumeWithoutItsMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(numbered(3, 3, 0))
		if err := f.Write(t.Context(), ledger.Entry{Kind: ledger.EntryMaintain, Maintenance: &ft.Maintenance{
			Count: 1, Each: "true", On: "adm9, process 7", Batches: [][]ft.HostID{{"host-2"}}, Phase: ft.MaintenancePaused,
		}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		for _, tt := range []struct {
			word, says string
			code       int
		}{
			{word: "status", says: "that machine has not reported since 00:00 (1 Jan)"},
			{word: "resume", says: "adm9, process 7 has not reported since 00:00", code: exit.Refused},
			{word: "resume --here", says: "is done"},
		} {
			got := ftctl(t.Context(), f, append([]string{"maintain"}, strings.Fields(tt.word)...)...)
			if text := strings.Join(strings.Fields(got.stdout+got.stderr), " "); got.code != tt.code || !strings.Contains(text, tt.says) {
				t.Errorf("%s: %+v, want exit %d, %q", tt.word, got, tt.code, tt.says)
			}
		}
	})
}
