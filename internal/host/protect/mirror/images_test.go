package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// failOver lets the host of the guest crash, starts the guest on the host of its replica, and fences the old primary as the
// agent's guard does.
func failOver(t *testing.T, w *protecttest.World, from, to *protecttest.Host) {
	t.Helper()
	from.End(protecttest.GuestUUID)
	r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: to.Metadata().Replication.Generation}
	if err := to.Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil {
		t.Fatal(err)
	}
	left, m := *from.Metadata(), *from.Metadata().Replication
	left.Role, m.State, m.Outdated, left.Replication = ft.RoleSecondary, ft.ProtectionUnprotected, true, &m
	if err := from.SetPair(t.Context(), protecttest.GuestUUID, &left); err != nil {
		t.Fatal(err)
	}
}

// An image that was never mirrored exists only once. Nothing deletes it or makes it a replica, whichever definition names it.
func TestImagesThatWereNotMirroredAreKept(t *testing.T) {
	only := ft.DiskSpec{Target: "vdx", Device: "virtio-disk9", Image: "/images/only.raw", Format: "raw"}
	add := func(h *protecttest.Host) { h.Dom().Config.Disks = append(slices.Clone(h.Dom().Config.Disks), only) }
	replace := func(h *protecttest.Host) {
		c := h.Dom().Config
		c.Disks = slices.Clone(c.Disks)
		c.Disks[1].Image = only.Image
	}
	for name, tt := range map[string]struct {
		change  func(*protecttest.Host)
		replica bool // the change is made there, and nothing crashes
		again   bool // the guest gets a disk with that path on its new host
	}{
		"added to the definition":    {change: add},
		"replaced in the definition": {change: replace},
		"attached before the crash":  {change: func(h *protecttest.Host) { h.Attach(protecttest.GuestUUID, only, 2) }},
		"its path is used again":     {change: add, again: true},
		"added to the replica":       {change: add, replica: true},
		"replaced in the replica":    {change: replace, replica: true},
	} {
		for _, then := range []string{"drop", "protect"} {
			if tt.replica && then == "protect" {
				continue
			}
			t.Run(name+", "+then, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
					old, x := w.Hosts["p"], w.Hosts["x"]
					if tt.replica {
						old = x
					}
					var told []string
					old.Secondaries.Kept = func(image string) { told = append(told, image) }
					old.Secondaries.Agent, old.Images[only.Image] = withCertificate(t, "p"), true
					if tt.change(old); !tt.replica {
						failOver(t, w, old, x)
					}
					if tt.again {
						x.Attach(protecttest.GuestUUID, only, 2)
					}
					old.Calls = nil
					var err error
					if then == "drop" {
						err = old.Secondaries.Drop(t.Context(), wire.SecondaryRef{Pair: "web", UUID: protecttest.GuestUUID, Generation: 1})
						if old.Images[protecttest.WebImage] {
							t.Error("the mirrored image is left")
						}
					} else {
						o := protecttest.MirrorOrder("", "p")
						o.Pair.Primary.Host = "x"
						_, err = w.Execute(t.Context(), t, o, false)
						for disk, want := range x.Dom().Contents() {
							if err == nil && old.Dom().Contents()[disk] != want {
								t.Errorf("%s of the new replica differs from the guest's", disk)
							}
						}
					}
					if err != nil {
						t.Errorf("%s: %v", then, err)
					}
					unused, _ := protect.Unused(t.Context(), old, only.Image)
					if !unused || strings.Contains(strings.Join(old.Calls, " "), only.Image) || !slices.Equal(slices.Compact(told), []string{only.Image}) {
						t.Errorf("left alone: %v, reported %v, after %v", unused, told, old.Calls)
					}
				})
			})
		}
	}
}

// modifiedAt is a hypervisor on which all files have the given modification time.
type modifiedAt struct {
	protect.Hypervisor
	time *int64
}

func (h modifiedAt) FileIdentity(ctx context.Context, file string) (ft.FileIdentity, error) {
	identity, err := h.Hypervisor.FileIdentity(ctx, file)
	identity.Bytes = 1
	identity.Modified = *h.time
	return identity, err
}

// The leader hears only of writes to the images in the old copy's definition, so the host itself must keep any other image.
func TestAnOldImageOutsideTheDefinitionIsReplacedUnlessItWasWritten(t *testing.T) {
	for _, written := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
			old, modified := w.Hosts["p"], int64(1)
			old.Secondaries.Hypervisor = modifiedAt{old.Secondaries.Hypervisor, &modified}
			watchImages := func() {
				g, err := old.Guest(t.Context(), protecttest.GuestUUID)
				if err != nil {
					t.Fatal(err)
				}
				old.Secondaries.Gate.CopyStates.Written(time.Now(), g.UUID, g.Pair)
				for _, routine := range old.Secondaries.ImageRoutines(func() {}) {
					if routine.Wanted(g) {
						routine.Do(t.Context(), g)
					}
				}
			}
			watchImages()
			config := old.Dom().Config
			image := config.Disks[1].Image
			config.Disks = config.Disks[:1]
			failOver(t, w, old, w.Hosts["x"])
			watchImages()
			if written {
				modified++
			}
			old.Calls = nil
			o := protecttest.MirrorOrder("", "p")
			o.Pair.Primary.Host = "x"
			_, err := w.Execute(t.Context(), t, o, false)
			if kept := !slices.Contains(old.Calls, "delete "+image); kept != written || err != nil {
				t.Errorf("written %v: got %v, after %v", written, err, old.Calls)
			}
		})
	}
}

// The images of a guest that came by a switchover, and of a disk that was mirrored later, are known to be mirrored.
func TestMirroredImagesOfAnOldPrimaryAreDeleted(t *testing.T) {
	for _, switched := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
			old, next := w.Hosts["p"], w.Hosts["x"]
			old.Attach(protecttest.GuestUUID, added, 1)
			healthAfterUpdates(t, w, w.Engine(t, "p"))
			if switched {
				if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
					t.Fatal(err)
				}
				old, next = next, old
			}
			failOver(t, w, old, next)
			if err := old.Secondaries.Drop(t.Context(), wire.SecondaryRef{Pair: "web", UUID: protecttest.GuestUUID, Generation: 9}); err != nil || len(old.Images) > 0 {
				t.Errorf("switched %v: %v, left: %v", switched, err, old.Images)
			}
		})
	}
}

func TestImagesOfAnOldCOLOPrimaryAreDeleted(t *testing.T) {
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.ProtectedAs(t, d)
			p := w.Hosts["p"]
			failOver(t, w, p, w.Hosts["x"])
			if err := p.Secondaries.Drop(t.Context(), protecttest.Request(1)); err != nil || len(p.Images) > 0 {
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
		w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
		p := w.Hosts["p"]
		failOver(t, w, p, w.Hosts["x"])
		p.Secondaries.Agent, p.Calls = withCertificate(t, "p"), nil
		o := protecttest.MirrorOrder("", "p")
		o.Pair.Primary.Host = "x"
		p.Fail = map[string]error{"start": errors.Join(&ft.Fault{Code: ft.FaultInput}, noAnswer{errors.New("no answer within 5s")})}
		if _, err := w.Execute(t.Context(), t, o, false); err == nil {
			t.Error("the attempt has succeeded")
		}
		p.Fail = nil
		if _, err := w.Execute(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		wantSwapped(t, w, "x", "p", 2, "the second attempt")
		if calls := strings.Join(p.Calls, " "); strings.Contains(calls, "delete") {
			t.Errorf("libvirt was told to %s: want the old images used", calls)
		}
	})
}

// asReleased gives the guest on these hosts the metadata that a released agent writes: they list no images.
func asReleased(hosts ...*protecttest.Host) {
	for _, h := range hosts {
		for _, d := range []*qemusim.Definition{h.Dom().Config, h.Dom().Live} {
			d.Pair.Replication.Images = nil
		}
	}
}

const foreign = "/images/foreign.qcow2"

// swapImage gives the guest's first disk another image in its persistent definition, as virsh edit does.
func swapImage(h *protecttest.Host) {
	c := h.Dom().Config
	c.Disks = slices.Clone(c.Disks)
	c.Disks[0].Image, h.Images[foreign], h.Version2[foreign] = foreign, true, true
}

func wantForeignUntouched(t *testing.T, h *protecttest.Host) {
	t.Helper()
	open := h.Dom() != nil && h.Dom().Live != nil && h.Dom().Live.Disks[0].Image == foreign
	if !h.Images[foreign] || !h.Version2[foreign] || open {
		t.Errorf("exists: %v, header unchanged: %v, open: %v; want the image left alone", h.Images[foreign], h.Version2[foreign], open)
	}
}

// An image that somebody has put into a replica's definition is not deleted, not written to, and not taken for the guest's disk.
func TestAnImageSwappedIntoAReplica(t *testing.T) {
	for name, then := range map[string]func(replicated){
		"removed": func(r replicated) {
			r.x.End(protecttest.GuestUUID)
			r.order("x", "")
		},
		"asked to listen again": func(r replicated) {
			r.x.End(protecttest.GuestUUID)
			_ = r.e.Reopen(r.t.Context(), protecttest.GuestUUID, 1) // refused
		},
		"started by hand, and asked to listen": func(r replicated) {
			r.x.End(protecttest.GuestUUID)
			_ = r.x.Start(r.t.Context(), protecttest.GuestUUID)
			_ = r.e.Reopen(r.t.Context(), protecttest.GuestUUID, 1)
			if r.x.QEMU() != nil {
				r.t.Error("the process that has the image still runs")
			}
		},
		"failed over after a reboot": func(r replicated) {
			r.x.End(protecttest.GuestUUID)
			if err := r.failOver(); err == nil {
				r.t.Error("the guest was started")
			}
		},
		"failed over": func(r replicated) {
			if err := r.failOver(); err != nil {
				r.t.Fatal(err)
			}
			if got := r.x.Metadata().Replication.Images; !slices.Equal(got, protect.DigestsOf([]ft.DiskSpec{{Image: protecttest.WebImage}})) {
				r.t.Errorf("its metadata list %v, want the image that it runs with", got)
			}
		},
	} {
		for _, released := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, released %v", name, released), func(t *testing.T) {
				onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
					if released {
						asReleased(r.x)
						r.unready() // the first check after the upgrade
					}
					swapImage(r.x)
					then(r)
					wantForeignUntouched(r.t, r.x)
				})
			})
		}
	}
}

// The metadata of a released agent list no images.
func TestImagesOfAReleasedAgent(t *testing.T) {
	drop := func(r replicated, h *protecttest.Host) {
		if err := h.Secondaries.Drop(r.t.Context(), protecttest.Request(9)); err != nil {
			r.t.Fatal(err)
		}
	}
	for name, test := range map[string]func(replicated){
		"swapped on the primary": func(r replicated) {
			swapImage(r.p)
			failOver(r.t, r.World, r.p, r.x)
			drop(r, r.p)
			wantForeignUntouched(r.t, r.p)
		},
		"swapped on the primary, which is restarted": func(r replicated) {
			swapImage(r.p)
			r.p.End(protecttest.GuestUUID)
			_ = r.p.Start(r.t.Context(), protecttest.GuestUUID)
			_ = r.e.Update(r.t.Context(), protecttest.Lease(), protecttest.GuestUUID)
			failOver(r.t, r.World, r.p, r.x)
			drop(r, r.p)
			wantForeignUntouched(r.t, r.p)
		},
		"swapped on the replica": func(r replicated) {
			swapImage(r.x)
			r.x.End(protecttest.GuestUUID)
			drop(r, r.x)
			wantForeignUntouched(r.t, r.x)
		},
		"the replica's own are deleted": func(r replicated) {
			r.x.End(protecttest.GuestUUID)
			if drop(r, r.x); len(r.x.Images) > 0 {
				r.t.Errorf("left: %v", r.x.Images)
			}
		},
		"the primary's own are listed after the upgrade": func(r replicated) {
			r.update()
			failOver(r.t, r.World, r.p, r.x)
			if drop(r, r.p); len(r.p.Images) > 0 {
				r.t.Errorf("left: %v", r.p.Images)
			}
		},
		"the primary's own become the next replica": func(r replicated) {
			failOver(r.t, r.World, r.p, r.x)
			r.protectFrom("x", "p")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
				asReleased(r.p, r.x)
				test(r)
			})
		})
	}
}

// protectFrom gives the guest, which runs on one host, a replica on another.
func (r replicated) protectFrom(from, to ft.HostID) {
	r.t.Helper()
	o := protecttest.MirrorOrder("", to)
	o.Pair.Primary.Host = from
	if _, err := r.Execute(r.t.Context(), r.t, o, false); err != nil {
		r.t.Fatal(err)
	}
}

func TestAReplicaSaysWhenItsImagesWereMade(t *testing.T) {
	for deleted, want := range map[bool]int{false: 1, true: 2} {
		onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
			if r.restartBoth(); deleted {
				delete(r.x.Images, protecttest.WebImage)
			}
			e := r.Engine(r.t, "p", func(o *mirror.Options) { o.Agent = withCertificate(r.t, "p") })
			if err := e.Execute(r.t.Context(), protecttest.Lease(), protecttest.MirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil }); err != nil {
				r.t.Fatal(err)
			}
			if m := r.x.Metadata().Replication; m.ImagesCreatedFor != want || m.Generation != 2 {
				r.t.Errorf("deleted %v: generation %d has the images of %d, want those of %d", deleted, m.Generation, m.ImagesCreatedFor, want)
			}
		})
	}
}

// restartBoth ends the replica's process and restarts the guest, which then needs a resync.
func (r replicated) restartBoth() {
	r.t.Helper()
	r.x.Secondaries.Agent = withCertificate(r.t, "x")
	r.x.End(protecttest.GuestUUID)
	r.p.End(protecttest.GuestUUID)
	if err := r.p.Start(r.t.Context(), protecttest.GuestUUID); err != nil {
		r.t.Fatal(err)
	}
}

// The image that was swapped out may be the backing file of the other one, so neither is touched.
func TestAGuestWhoseReplicaWasGivenAnotherImageGetsANewOne(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		swapImage(r.x)
		r.restartBoth()
		r.order("", "x")
		if image := r.x.Dom().Config.Disks[0].Image; image != "/images/web-u-1.qcow2" || !r.x.Images[protecttest.WebImage] {
			r.t.Errorf("the replica has %s, and its host %v; want a new image beside the old ones", image, r.x.Images)
		}
		wantForeignUntouched(r.t, r.x)
	})
}
