package mirror_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/protecttest"
)

func isYield(node string) bool { return strings.HasPrefix(node, "yield-") }

// Each pause of a guest with an I/O thread could lose an interrupt on QEMU 10.
func TestNoPauseHangsAGuest(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.MirroredByReleased(t, d)
				q := w.Primary()
				if mustOrder(t, w, "", "x"); q.Hung {
					t.Fatal("it hangs after it has left its quorums")
				}
				if has := slices.ContainsFunc(q.Nodes(), isYield); has != d.Batches {
					t.Errorf("it has the nodes %v: want a filter only where a pause needs it, because it makes no holes", q.Nodes())
				}
				e := w.Engine(t, "p")
				if err := errors.Join(e.PausePrimary(t.Context(), protecttest.GuestUUID), e.ResumePrimary(t.Context(), protecttest.GuestUUID)); err != nil || q.Hung {
					t.Fatalf("after a lost lease: %v, it hangs: %v", err, q.Hung)
				}
				if err := switchOver(t.Context(), t, w, "p", "x"); err != nil || q.Hung {
					t.Fatalf("after a switchover: %v, it hangs: %v", err, q.Hung)
				}
				q = w.Hosts["x"].QEMU()
				if err := switchOver(t.Context(), t, w, "x", "p"); err != nil || q.Hung {
					t.Errorf("after the way back: %v, it hangs: %v", err, q.Hung)
				}
			})
		})
	}
}

// The next agent goes on with a filter that the last one has made, or has given to the device.
func TestAGuestLeavesItsQuorumsAfterAnInterruptedUpgrade(t *testing.T) {
	for _, refused := range []string{"", "qom-set", "x-blockdev-change"} {
		for _, shape := range []string{"by an I/O thread of QEMU 10", "by the I/O thread of a SCSI controller of QEMU 10"} {
			t.Run(shape+"/"+refused, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := protecttest.MirroredByReleased(t, protecttest.MirrorShapes[shape])
					q := w.Primary()
					q.Fail[refused] = "not now"
					if refused != "" {
						if runAgent(t, w, 3*mirror.UpdateEvery, nil); !slices.ContainsFunc(q.Nodes(), isYield) {
							t.Fatalf("it has the nodes %v: want a filter", q.Nodes())
						}
					}
					delete(q.Fail, refused)
					mustOrder(t, w, "x", "")
					wantOrdinary(t, w, "ended")
					if q.Hung || slices.ContainsFunc(q.Nodes(), isYield) {
						t.Errorf("it has the nodes %v, and hangs: %v", q.Nodes(), q.Hung)
					}
				})
			})
		}
	}
}

func TestAQEMUWithoutTheFilterIsMirrored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["by an I/O thread of QEMU 10"])
		w.Primary().Lacks = "blkreplay"
		mustOrder(t, w, "", "x")
		wantMirror(t, w, "x", 1, "protected")
	})
}
