package lease

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// starter is a host that has booted under a leader of this version. steps has what it has done, in order.
type starter struct {
	booted
	fenced bool
	steps  []string
}

func (h *starter) StartPaused(context.Context, string) error {
	if h.steps = append(h.steps, "start"); h.fails == nil {
		h.guest.State = ft.GuestPaused
	}
	return h.fails
}

func (h *starter) Resume(context.Context, string) error {
	h.steps, h.guest.State = append(h.steps, "resume"), ft.GuestRunning
	return nil
}

func (h *starter) ask(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	a := wire.LeaseAnswer{Decision: ft.LeaseGranted, Fenced: h.fenced, Record: ft.FailoverRecord{UUID: "u-1", Host: "host-a"}}
	switch {
	case q.Standalone:
		h.steps = append(h.steps, "outdate")
	case q.Down:
		a.Decision = ft.LeaseWait
	default:
		h.steps = append(h.steps, "lease")
	}
	return a, nil
}

func TestAStartOutdatesNothingBeforeTheGuestHasAProcess(t *testing.T) {
	refusal := errors.New("no bridge")
	tests := []struct {
		name      string
		kind      ft.Mechanism
		shared    []string
		fenced    bool
		fails     error
		want      []string
		withdrawn bool
	}{
		{name: "COLO", kind: ft.MechanismCOLO, want: []string{"start", "lease", "outdate", "resume"}},
		{name: "COLO, refused", kind: ft.MechanismCOLO, fails: refusal, want: []string{"start"}, withdrawn: true},
		{name: "no answer", kind: ft.MechanismCOLO, fails: context.DeadlineExceeded, want: []string{"start", "start", "start"}},
		{name: "shared disks", kind: ft.MechanismMirror, shared: []string{"vda"}, want: []string{"lease", "start", "lease", "outdate", "resume"}},
		{name: "shared disks, refused", kind: ft.MechanismMirror, shared: []string{"vda"}, fails: refusal, want: []string{"lease", "start"}, withdrawn: true},
		{name: "shared disks, and the host counts as off", kind: ft.MechanismMirror, shared: []string{"vda"}, fenced: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meta := ft.PairSettings{Mechanism: tt.kind, Autostart: true}.RecreatedMetadata("web", 2, "host-b")
				meta.Replication.State, meta.Replication.Shared = ft.ProtectionProtected, tt.shared
				h := &starter{fenced: tt.fenced}
				h.guest, h.fails = ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestShutOff, Pair: &meta}, tt.fails
				silent := func(context.Context, ft.HostID, string) (ft.Guest, error) { return ft.Guest{}, errors.New("no answer") }
				k := newEnforcer(Options{Host: h, Boot: openBoot(t, t.TempDir()), Ask: h.ask, Peer: silent})
				for range 3 {
					k.checkAndWait(t.Context())
					time.Sleep(CheckEvery)
				}
				if !slices.Equal(h.steps, tt.want) {
					t.Errorf("got %q, want %q", h.steps, tt.want)
				}
				if got := k.AsReported(h.guest).StartFailure; (got != nil) != tt.withdrawn {
					t.Errorf("it reports %+v; want a withdrawal: %t", got, tt.withdrawn)
				}
			})
		})
	}
}

// The image that is back may be half restored.
func TestAStartThatHasFailedIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta := ft.PairSettings{Mechanism: ft.MechanismMirror, Autostart: true}.RecreatedMetadata("web", 2, "host-b")
		meta.Replication.State = ft.ProtectionProtected
		h := &starter{}
		h.guest, h.fails = ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestShutOff, Pair: &meta}, errors.New("no image")
		k := newEnforcer(Options{
			Host: h, Boot: openBoot(t, t.TempDir()), Ask: h.ask,
			Peer: func(context.Context, ft.HostID, string) (ft.Guest, error) { return ft.Guest{}, errors.New("no answer") },
		})
		pass := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(CheckEvery) {
				k.contactAt = time.Now()
				k.checkAndWait(t.Context())
			}
		}
		pass(time.Minute)
		h.fails = nil
		pass(5 * time.Minute)
		if failure := k.AsReported(h.guest).StartFailure; failure == nil || !slices.Equal(h.steps, []string{"start"}) {
			t.Errorf("got %q and the failure %v, want one start that stays withdrawn", h.steps, failure)
		}
	})
}
