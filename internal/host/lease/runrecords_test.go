package lease

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

func openRunRecords(t *testing.T, store statefile.Store, bootID string) *RunRecords {
	t.Helper()
	b, err := OpenBoot(store, bootID)
	if err != nil {
		t.Fatal(err)
	}
	r, err := OpenRunRecords(b, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	if err := b.observe(nil, nil); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestWhichGuestsALossOfPowerInterrupts(t *testing.T) {
	metadata := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 1)
	in := func(state ft.GuestState, stop ft.Stop) ft.Guest {
		return ft.Guest{UUID: "u", Pair: &metadata, State: state, Stopped: stop}
	}
	runs := in(ft.GuestRunning, ft.StopNone)
	for name, tt := range map[string]struct {
		seen []ft.Guest
		then func(statefile.Store)
		want bool
	}{
		"it runs":                    {seen: []ft.Guest{runs}, want: true},
		"it has crashed":             {seen: []ft.Guest{runs, in(ft.GuestShutOff, ft.StopCrashed)}, want: true},
		"a disk error has paused it": {seen: []ft.Guest{runs, in(ft.GuestPaused, ft.StopNone)}, want: true},
		"it was shut down":           {seen: []ft.Guest{runs, in(ft.GuestShutOff, ft.StopShutOff)}},
		"it was saved":               {seen: []ft.Guest{runs, in(ft.GuestShutOff, ft.StopSaved)}},
		"it crashed in a pause":      {seen: []ft.Guest{runs, in(ft.GuestPaused, ft.StopPaused), in(ft.GuestShutOff, ft.StopCrashed)}},
		"it was started paused":      {seen: []ft.Guest{in(ft.GuestIncoming, ft.StopNone), in(ft.GuestPaused, ft.StopPaused)}},
		"it is no longer protected":  {seen: []ft.Guest{runs, {UUID: "u", State: ft.GuestRunning}}},
		"it was deleted":             {seen: []ft.Guest{runs, {UUID: "another"}}},
		"the hook has recorded a stop": {
			seen: []ft.Guest{runs}, then: func(s statefile.Store) { s.Overwrite(RunRecord("u"), nil) },
		},
		"an agent has ignored the record since the boot": {
			seen: []ft.Guest{runs}, then: func(s statefile.Store) { s.Write(bootFile, []byte("2\n")) },
		},
	} {
		store := statefile.Dir(t.TempDir())
		r := openRunRecords(t, store, "1")
		for _, g := range tt.seen {
			r.follow(time.Time{}, []ft.Guest{g}, nil)
			r.storeAll()
		}
		if openRunRecords(t, store, "1").isInterrupted("u") {
			t.Errorf("%s: a restart of the agent counts as a loss of power", name)
		}
		if tt.then != nil {
			tt.then(store)
		}
		for _, bootID := range []string{"2", "2", "3"} {
			r = openRunRecords(t, store, bootID)
			r.follow(time.Time{}, []ft.Guest{in(ft.GuestShutOff, ft.StopShutOff)}, nil)
			r.storeAll()
			if got := r.isInterrupted("u"); got != tt.want {
				t.Errorf("%s: in boot %s it is interrupted: %v, want %v", name, bootID, got, tt.want)
			}
		}
	}
}
