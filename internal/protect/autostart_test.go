package protect

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// libvirt does not start the halves of a pair with their hosts. Once the pair has ended, in whatever way, it starts the
// guest again.
func TestAutostartIsTakenAndGivenBack(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *world) error{
		"by an order": func(t *testing.T, w *world) error {
			_, err := w.carry(t.Context(), t, coloOrder("x", ""), false)
			return err
		},
		"by hand": func(t *testing.T, w *world) error {
			return w.engine(t, "p").End(t.Context(), w.hosts["p"].guest(t))
		},
		"by hand, shut off": func(t *testing.T, w *world) error {
			w.hosts["p"].End(guestUUID)
			return w.engine(t, "p").End(t.Context(), w.hosts["p"].guest(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, shapes["several of both"])
				p := w.hosts["p"].dom()
				p.Autostart = true
				if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				if p.Autostart || !p.Mark().Replication.Autostart {
					t.Errorf("in the pair: libvirt starts it %v, mark %+v: want the agent to", p.Autostart, p.Mark().Replication)
				}
				if err := end(t, w); err != nil {
					t.Fatal(err)
				}
				if !p.Autostart || p.Mark() != nil {
					t.Errorf("after the pair: libvirt starts it %v, mark %+v", p.Autostart, p.Mark())
				}
			})
		})
	}
}

// A transient guest has no definition that would outlive it: neither after its pair has ended, nor where it takes over.
func TestATransientGuestStaysTransient(t *testing.T) {
	tests := []struct {
		kind  string
		shape qemusim.Definition
		order func(from, to ft.HostID) ft.Order
	}{{"COLO", shapes["several of both"], coloOrder}, {"mirrored", mirrorShapes["one disk"], mirrorOrder}}
	for _, tt := range tests {
		for _, over := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, takes over: %v", tt.kind, over), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, tt.shape)
					at := w.hosts["p"]
					at.dom().Config = nil
					if _, err := w.carry(t.Context(), t, tt.order("", "x"), false); err != nil {
						t.Fatal(err)
					}
					end := tt.order("x", "")
					if over {
						at.End(guestUUID)
						if at = w.hosts["x"]; at.halves.Promote(t.Context(), request(1)) != nil {
							t.Fatal("not promoted")
						}
						end = tt.order("", "")
						end.Pair.Primary.Host = "x"
					}
					for _, when := range []string{"in the pair", "after it"} {
						if d := at.dom(); d.QEMU == nil || d.Config != nil {
							t.Errorf("%s: runs: %v, has a definition for its next start: %+v", when, d.QEMU != nil, d.Config)
						}
						if when == "in the pair" {
							if _, err := w.carry(t.Context(), t, end, false); err != nil {
								t.Fatal(err)
							}
						}
					}
					if at.dom().Mark() != nil {
						t.Errorf("it is still marked: %+v", at.dom().Mark())
					}
				})
			})
		}
	}
}

// A guest that has taken over, and was given up, is not started with its host any more.
func TestAGuestThatIsOverDoesNotStartWithItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		w.hosts["p"].dom().Autostart = true
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.hosts["p"].End(guestUUID)
		x := w.hosts["x"]
		if err := x.halves.Promote(t.Context(), request(1)); err != nil {
			t.Fatal(err)
		}
		if x.dom().Autostart || !x.mark().Replication.Autostart {
			t.Errorf("libvirt starts it with its host: %v, its mark says %v: want the agent to ask first", x.dom().Autostart, x.mark().Replication.Autostart)
		}
		for range 2 { // it may be repeated
			if err := Retire(t.Context(), x, guestUUID); err != nil {
				t.Fatal(err)
			}
		}
		if x.dom().QEMU != nil || x.dom().Autostart {
			t.Errorf("runs: %v, starts with its host: %v", x.dom().QEMU != nil, x.dom().Autostart)
		}
	})
}

// A promoted secondary does not keep the overlays from its time as a secondary.
func TestOverlaysGoAfterAPromotion(t *testing.T) {
	for name, next := range map[string]ft.HostID{"protected again": "y", "ended": ""} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protectedAs(t, qemusim.Ordinary(guestUUID, "web", 2, 1))
				x := w.hosts["x"]
				w.hosts["p"].End(guestUUID)
				if err := x.halves.Promote(t.Context(), request(1)); err != nil {
					t.Fatal(err)
				}
				o := coloOrder("", next)
				o.Pair.Primary.Host = "x"
				if _, err := w.carry(t.Context(), t, o, false); err != nil {
					t.Fatal(err)
				}
				for image := range x.Images {
					if strings.HasSuffix(image, ".active") || strings.HasSuffix(image, ".hidden") {
						t.Errorf("%s is left", image)
					}
				}
			})
		})
	}
}
