package protect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// A guest that its application wants to stay does not switch to its copy. Nothing changes on either host.
func TestSwitchAsksTheApplication(t *testing.T) {
	for name, d := range mirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := newWorld(t, d), len(d.Disks)
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				e, asked := w.engine(t, "p"), 0
				stay := &ft.Refusal{Code: ft.RefusedMember, Detail: "it leads"}
				e.o.MayLeave = func(_ context.Context, uuid string, to ft.HostID) error {
					if asked++; uuid != guestUUID || to != "x" {
						t.Errorf("asked for %s, to %s", uuid, to)
					}
					if asked == 1 {
						return stay
					}
					return nil
				}
				r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation, To: "x"}
				if err := e.Switch(t.Context(), r); !errors.Is(err, stay) {
					t.Errorf("%v, want %v", err, stay)
				}
				w.wantSwapped(t, "p", "x", disks, "it leads")
				if err := e.Switch(t.Context(), r); err != nil || asked != 2 {
					t.Errorf("asked %d times, %v", asked, err)
				}
				w.wantSwapped(t, "x", "p", disks, "it does not lead any more")
			})
		})
	}
}
