package protect

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// failedOver lets the host of the guest crash, starts the guest on the host of its replica, and fences the old primary as the
// agent's guard does.
func (w *world) failedOver(t *testing.T, from, to *host) {
	t.Helper()
	from.End(guestUUID)
	r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: to.mark().Replication.Generation}
	if err := to.halves.Promote(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	left, m := *from.mark(), *from.mark().Replication
	left.Role, m.State, m.Outdated, left.Replication = ft.RoleSecondary, ft.ProtectionUnprotected, true, &m
	if err := from.SetPair(t.Context(), guestUUID, &left); err != nil {
		t.Fatal(err)
	}
}

// An image that was never mirrored exists only once. Nothing deletes it or makes it a replica, whichever definition names it.
func TestImagesThatWereNotMirroredAreKept(t *testing.T) {
	only := ft.DiskSpec{Target: "vdx", Device: "virtio-disk9", Image: "/images/only.raw", Format: "raw"}
	add := func(h *host) { h.dom().Config.Disks = append(slices.Clone(h.dom().Config.Disks), only) }
	replace := func(h *host) {
		c := h.dom().Config
		c.Disks = slices.Clone(c.Disks)
		c.Disks[1].Image = only.Image
	}
	for name, tt := range map[string]struct {
		change  func(*host)
		replica bool // the change is made there, and nothing crashes
		again   bool // the guest gets a disk with that path on its new host
		refused bool // an image is in the way of a new replica
	}{
		"added to the definition":    {change: add},
		"replaced in the definition": {change: replace, refused: true},
		"attached before the crash":  {change: func(h *host) { h.Attach(guestUUID, only, 2) }},
		"its path is used again":     {change: add, again: true, refused: true},
		"added to the replica":       {change: add, replica: true},
		"replaced in the replica":    {change: replace, replica: true},
	} {
		for _, then := range []string{"drop", "protect"} {
			if tt.replica && then == "protect" {
				continue
			}
			t.Run(name+", "+then, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := withCopy(t, qemusim.Ordinary(guestUUID, "web", 2, 1))
					old, x := w.hosts["p"], w.hosts["x"]
					if tt.replica {
						old = x
					}
					var told []string
					old.halves.o.Kept = func(image string) { told = append(told, image) }
					old.halves.o.Agent, old.Images[only.Image] = withCertificate(t, "p"), true
					if tt.change(old); !tt.replica {
						w.failedOver(t, old, x)
					}
					if tt.again {
						x.Attach(guestUUID, only, 2)
					}
					old.Calls = nil
					var err error
					if then == "drop" {
						err = old.halves.Drop(t.Context(), wire.SecondaryRef{Pair: "web", UUID: guestUUID, Generation: 1})
						if old.Images[webImage] {
							t.Error("the mirrored image is left")
						}
					} else {
						o := mirrorOrder("", "p")
						o.Pair.Primary.Host = "x"
						_, err = w.carry(t.Context(), t, o, false)
					}
					if (err != nil) != (tt.refused && then == "protect") {
						t.Errorf("%s: %v", then, err)
					}
					unused, _ := Unused(t.Context(), old, only.Image)
					if !unused || strings.Contains(strings.Join(old.Calls, " "), only.Image) || !slices.Equal(told, []string{only.Image}) {
						t.Errorf("left alone: %v, reported %v, after %v", unused, told, old.Calls)
					}
				})
			})
		}
	}
}

// The images of a guest that came by a switchover, and of a disk that was mirrored later, are known to be mirrored.
func TestMirroredImagesOfAnOldPrimaryAreDeleted(t *testing.T) {
	for _, switched := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := withCopy(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
			old, next := w.hosts["p"], w.hosts["x"]
			old.Attach(guestUUID, added, 1)
			w.updated(t, w.engine(t, "p"))
			if switched {
				if err := w.swap(t.Context(), t, "p", "x"); err != nil {
					t.Fatal(err)
				}
				old, next = next, old
			}
			w.failedOver(t, old, next)
			if err := old.halves.Drop(t.Context(), wire.SecondaryRef{Pair: "web", UUID: guestUUID, Generation: 9}); err != nil || len(old.Images) > 0 {
				t.Errorf("switched %v: %v, left: %v", switched, err, old.Images)
			}
		})
	}
}

func TestImagesOfAnOldCOLOPrimaryAreDeleted(t *testing.T) {
	inEachShape(t, func(t *testing.T, d qemusim.Definition) {
		synctest.Test(t, func(t *testing.T) {
			w := protectedAs(t, d)
			p := w.hosts["p"]
			w.failedOver(t, p, w.hosts["x"])
			if err := p.halves.Drop(t.Context(), request(1)); err != nil || len(p.Images) > 0 {
				t.Errorf("%v, left: %v", err, p.Images)
			}
		})
	})
}

type noAnswer struct{ error }

func (noAnswer) Unanswered() bool { return true }

// A libvirt that does not answer in time says nothing about the old images: the attempt fails, and the next one uses them.
func TestOldImagesOutlastATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, qemusim.Ordinary(guestUUID, "web", 2, 1))
		p := w.hosts["p"]
		w.failedOver(t, p, w.hosts["x"])
		p.halves.o.Agent, p.Calls = withCertificate(t, "p"), nil
		o := mirrorOrder("", "p")
		o.Pair.Primary.Host = "x"
		p.Fail = map[string]error{"start": errors.Join(&ft.Fault{Code: ft.FaultInput}, noAnswer{errors.New("no answer within 5s")})}
		if _, err := w.carry(t.Context(), t, o, false); err == nil {
			t.Error("the attempt has succeeded")
		}
		p.Fail = nil
		if _, err := w.carry(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		w.wantSwapped(t, "x", "p", 2, "the second attempt")
		if calls := strings.Join(p.Calls, " "); strings.Contains(calls, "delete") {
			t.Errorf("libvirt was told to %s: want the old images used", calls)
		}
	})
}
