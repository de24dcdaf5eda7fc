package protect

import (
	"errors"
	"fmt"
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

// asReleased gives the guest on these hosts the metadata that a released agent writes: they list no images.
func asReleased(hosts ...*host) {
	for _, h := range hosts {
		for _, d := range []*qemusim.Definition{h.dom().Config, h.dom().Live} {
			d.Pair.Replication.Images = nil
		}
	}
}

const foreign = "/images/foreign.qcow2"

// swapImage gives the guest's first disk another image in its persistent definition, as virsh edit does.
func (h *host) swapImage() {
	c := h.dom().Config
	c.Disks = slices.Clone(c.Disks)
	c.Disks[0].Image, h.Images[foreign], h.Version2[foreign] = foreign, true, true
}

func (h *host) wantForeignUntouched(t *testing.T) {
	t.Helper()
	open := h.dom() != nil && h.dom().Live != nil && h.dom().Live.Disks[0].Image == foreign
	if !h.Images[foreign] || !h.Version2[foreign] || open {
		t.Errorf("exists: %v, header unchanged: %v, open: %v; want the image left alone", h.Images[foreign], h.Version2[foreign], open)
	}
}

// An image that somebody has put into a replica's definition is not deleted, not written to, and not taken for the guest's disk.
func TestAnImageSwappedIntoAReplica(t *testing.T) {
	for name, then := range map[string]func(replicated){
		"removed": func(r replicated) {
			r.x.End(guestUUID)
			r.order("x", "")
		},
		"asked to listen again": func(r replicated) {
			r.x.End(guestUUID)
			_ = r.e.Renew(r.t.Context(), guestUUID) // refused
		},
		"started by hand, and asked to listen": func(r replicated) {
			r.x.End(guestUUID)
			_ = r.x.Start(r.t.Context(), guestUUID)
			_ = r.e.Renew(r.t.Context(), guestUUID)
			if offers, _ := (qemu{r.x.qemu()}).offers(r.t.Context()); offers {
				r.t.Error("the image is exported")
			}
			r.x.End(guestUUID)
		},
		"failed over after a reboot": func(r replicated) {
			r.x.End(guestUUID)
			if err := r.failOver(); err == nil {
				r.t.Error("the guest was started")
			}
		},
		"failed over": func(r replicated) {
			if err := r.failOver(); err != nil {
				r.t.Fatal(err)
			}
			if got := r.x.mark().Replication.Images; !slices.Equal(got, digestsOf([]ft.DiskSpec{{Image: webImage}})) {
				r.t.Errorf("its metadata list %v, want the image that it runs with", got)
			}
		},
	} {
		for _, released := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, released %v", name, released), func(t *testing.T) {
				onReplicated(t, mirrorShapes["one disk"], nil, func(r replicated) {
					if released {
						asReleased(r.x)
						r.unready() // the first check after the upgrade
					}
					r.x.swapImage()
					then(r)
					r.x.wantForeignUntouched(r.t)
				})
			})
		}
	}
}

// The metadata of a released agent list no images.
func TestImagesOfAReleasedAgent(t *testing.T) {
	drop := func(r replicated, h *host) {
		if err := h.halves.Drop(r.t.Context(), request(9)); err != nil {
			r.t.Fatal(err)
		}
	}
	for name, test := range map[string]func(replicated){
		"swapped on the primary": func(r replicated) {
			r.p.swapImage()
			r.failedOver(r.t, r.p, r.x)
			drop(r, r.p)
			r.p.wantForeignUntouched(r.t)
		},
		"swapped on the primary, which is restarted": func(r replicated) {
			r.p.swapImage()
			r.p.End(guestUUID)
			_ = r.p.Start(r.t.Context(), guestUUID)
			_ = r.e.Update(r.t.Context(), guestUUID)
			r.failedOver(r.t, r.p, r.x)
			drop(r, r.p)
			r.p.wantForeignUntouched(r.t)
		},
		"swapped on the replica": func(r replicated) {
			r.x.swapImage()
			r.x.End(guestUUID)
			drop(r, r.x)
			r.x.wantForeignUntouched(r.t)
		},
		"the replica's own are deleted": func(r replicated) {
			r.x.End(guestUUID)
			if drop(r, r.x); len(r.x.Images) > 0 {
				r.t.Errorf("left: %v", r.x.Images)
			}
		},
		"the primary's own are listed after the upgrade": func(r replicated) {
			r.update()
			r.failedOver(r.t, r.p, r.x)
			if drop(r, r.p); len(r.p.Images) > 0 {
				r.t.Errorf("left: %v", r.p.Images)
			}
		},
		"the primary's own become the next replica": func(r replicated) {
			r.failedOver(r.t, r.p, r.x)
			r.protectFrom("x", "p")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onReplicated(t, mirrorShapes["one disk"], nil, func(r replicated) {
				asReleased(r.p, r.x)
				test(r)
			})
		})
	}
}

// protectFrom gives the guest, which runs on one host, a replica on another.
func (r replicated) protectFrom(from, to ft.HostID) {
	r.t.Helper()
	o := mirrorOrder("", to)
	o.Pair.Primary.Host = from
	if _, err := r.carry(r.t.Context(), r.t, o, false); err != nil {
		r.t.Fatal(err)
	}
}
