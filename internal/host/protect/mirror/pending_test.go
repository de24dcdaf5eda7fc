package mirror_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// wantPending checks that the pair is degraded because of a disk's image, and that no switchover loses that image.
func (r replicated) wantPending(k ft.DiskSpec) {
	r.t.Helper()
	h := healthAfterUpdates(r.t, r.World, r.e)
	if h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, k.Target) || !strings.Contains(h.Reason, k.Image+", which has no replica until then") {
		r.t.Errorf("%v, %q: want it degraded because of %s", h.Protection, h.Reason, k.Image)
	}
	if why := r.unready(); why != "" {
		r.t.Errorf("unready: %s", why)
	}
	if no, ok := errors.AsType[*ft.Refusal](r.switchOver()); !ok || !strings.Contains(no.Detail, k.Image) {
		r.t.Fatalf("switchover: %v, want a refusal", no)
	}
}

// virsh attach-disk --config
func TestADiskForTheNextStartIsLeftOut(t *testing.T) {
	for name, then := range map[string]func(replicated){
		"no such file":      func(replicated) {},
		"an unrelated file": func(r replicated) { r.x.Images[added.Image] = true },
		"half copied": func(r replicated) {
			d := r.p.Dom().Config
			d.Disks = d.Disks[:1]
			r.p.Attach(protecttest.GuestUUID, added, 1)
			r.update()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
				d := r.p.Dom().Config
				d.Disks = append(slices.Clone(d.Disks), added)
				r.wantPending(added)
				then(r)
				var log strings.Builder
				r.x.Secondaries.Log = zerolog.New(&log)
				if err := r.failOver(); err != nil {
					r.t.Fatal(err)
				}
				if got := r.x.Dom().Live.Disks; len(got) != 1 || got[0].Image != protecttest.WebImage || !strings.Contains(log.String(), added.Image) {
					r.t.Errorf("it has %+v, and the log says %s: want only its first disk, and the other in the log", got, &log)
				}
			})
		})
	}
}

// virsh detach-disk --config, and attach-disk --config under the same name
func TestAnotherImageForTheNextStart(t *testing.T) {
	onReplicated(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1), nil, func(r replicated) {
		d, was := r.p.Dom().Config, r.p.Dom().Live.Disks[1]
		d.Disks = slices.Clone(d.Disks)
		d.Disks[1].Image = added.Image
		r.wantPending(d.Disks[1])
		d.Disks[1] = was
		r.p.Snapshot(protecttest.GuestUUID, ".night")
		if h := healthAfterUpdates(r.t, r.World, r.e); h.Protection != ft.ProtectionProtected {
			r.t.Errorf("after a snapshot: %v, %q", h.Protection, h.Reason)
		}
		r.p.Dom().Config.Disks = []ft.DiskSpec{r.p.Dom().Live.Disks[0], {Target: was.Target, Device: was.Device, Image: added.Image}}
		healthAfterUpdates(r.t, r.World, r.e)
		if err := r.failOver(); err != nil || r.x.Dom().Live.Disks[1] != was {
			r.t.Errorf("%v, %+v: want the disk that it ran with", err, r.x.Dom().Live)
		}
	})
}

// The process of a replica keeps the media that it was started with.
func TestAReplicaReportsTheMediaOfItsDefinition(t *testing.T) {
	before := func(p, _ *protecttest.Host) { p.Files[seedImage], p.Files["/images/large.iso"] = "seed", qemusim.Large }
	onReplicated(t, withMedia(ft.Medium{Target: "hdc", Drive: true}), before, func(r replicated) {
		for _, step := range []struct{ path, want string }{{seedImage, "hdc"}, {"/images/large.iso", ""}} {
			media := []ft.Medium{{Target: "hdc", Path: step.path, Drive: true}}
			r.p.Dom().Live.Media, r.p.Dom().Config.Media = media, media
			r.update()
			r.unready()
			if got := r.x.World.Engine(r.t, "x").WithReadiness(ft.Guest{UUID: protecttest.GuestUUID}).LoadedDrives; got == nil || strings.Join(got, " ") != step.want {
				r.t.Errorf("with %s: loaded %q, known %v; want %q", step.path, got, got != nil, step.want)
			}
		}
	})
}

// virsh attach-disk --live, as Cockpit sends it unless "Always attach" is checked
func TestAFailoverKeepsADiskThatOnlyTheRunningGuestHas(t *testing.T) {
	for name, d := range map[string]qemusim.Definition{"local disks": qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1), "shared disks": onShared(2)} {
		t.Run(name, func(t *testing.T) {
			before := func(p, _ *protecttest.Host) { p.World.Shared = map[string]bool{lunImage: true} }
			onReplicated(t, d, before, func(r replicated) {
				r.p.Dom().Config.Disks = r.p.Dom().Config.Disks[:1]
				r.p.Dom().Config.Shared = nil
				r.update()
				r.unready()
				if got := r.x.World.Engine(r.t, "x").WithReadiness(ft.Guest{UUID: protecttest.GuestUUID}).LeftOut; len(got) > 0 {
					r.t.Errorf("the replica would leave out %q", got)
				}
				if err := r.failOver(); err != nil {
					r.t.Fatal(err)
				}
				if live := r.x.Dom().Live; !slices.Equal(live.Disks, d.Disks) || !slices.Equal(live.Shared, d.Shared) {
					r.t.Errorf("it has %+v and %+v: want the disks that it ran with", live.Disks, live.Shared)
				}
			})
		})
	}
}

// virsh edit gives a disk on shared storage a local file.
func TestALocalImageForASharedDisk(t *testing.T) {
	d, local := onShared(1), ft.DiskSpec{Target: "vdz", Image: "/images/local.raw", Format: "raw"}
	before := func(p, x *protecttest.Host) {
		p.World.Shared, x.Images[local.Image] = map[string]bool{lunImage: true}, true
	}
	onReplicated(t, d, before, func(r replicated) {
		c := r.p.Dom().Config
		c.Disks, c.Shared = append(slices.Clone(c.Disks), local), c.Shared[1:]
		r.wantPending(local)
		if err := r.failOver(); err != nil {
			r.t.Fatal(err)
		}
		if live := r.x.Dom().Live; len(live.Disks) != 1 || !slices.Equal(live.Shared, d.Shared) {
			r.t.Errorf("it has %+v and %+v: want the disks that it ran with", live.Disks, live.Shared)
		}
	})
}

// virsh attach-disk --config --mode readonly, with an image that is too large to be copied
func TestALargeReadOnlyDiskForTheNextStart(t *testing.T) {
	const large = "/images/large.raw"
	seed := []ft.Medium{{Target: "vdr", Path: seedImage}}
	for name, tt := range map[string]struct {
		live, want []ft.Medium
		there      bool // the replica's host has the image
	}{
		"a new disk":         {},
		"another image":      {live: seed, want: seed},
		"both hosts have it": {there: true, want: []ft.Medium{{Target: "vdr", Path: large}}},
	} {
		t.Run(name, func(t *testing.T) {
			before := func(p, x *protecttest.Host) {
				if p.Files[seedImage], p.Files[large] = "seed", qemusim.Large; tt.there {
					x.Files[large] = qemusim.Large
				}
			}
			onReplicated(t, withMedia(tt.live...), before, func(r replicated) {
				r.p.Dom().Config.Media = []ft.Medium{{Target: "vdr", Path: large}}
				r.update()
				if why := r.unready(); strings.Contains(why, large) == tt.there {
					r.t.Errorf("unready: %q", why)
				}
				if err := r.failOver(); err != nil || !slices.Equal(r.x.Dom().Live.Media, tt.want) {
					r.t.Errorf("%v, started with %+v, want %+v", err, r.x.Dom().Live.Media, tt.want)
				}
			})
		})
	}
}

// After virsh change-media --live, a switchover needs one medium and a failover another.
func TestNotesAboutADriveWithTwoMedia(t *testing.T) {
	const large = "/images/large.iso"
	for _, tt := range []struct{ live, config, want string }{
		{large, large, `its drive hdc will be empty on a host that does not have "/images/large.iso"`},
		{large, seedImage, `after a switchover its drive hdc will be empty on a host that does not have "/images/large.iso"`},
		{seedImage, large, `after a failover its drive hdc will be empty on a host that does not have "/images/large.iso"`},
		{seedImage, "", "after a failover its drive hdc will be empty, because its persistent definition has no medium"},
		{"", seedImage, ""},
	} {
		w := protecttest.NewWorld(t, withMedia(ft.Medium{Target: "hdc", Path: tt.live, Drive: true}))
		p := w.Hosts["p"]
		p.Files[seedImage], p.Files[large] = "seed", qemusim.Large
		p.Dom().Config.Media = []ft.Medium{{Target: "hdc", Path: tt.config, Drive: true}}
		notes, err := mirror.MediaNotes(t.Context(), p, protecttest.GuestUUID)
		if got := strings.Join(notes, "\n"); err != nil || !strings.HasPrefix(got, tt.want) || len(notes) != min(1, len(tt.want)) {
			t.Errorf("live %q, persistent %q: %v, %q; want %q", tt.live, tt.config, err, got, tt.want)
		}
	}
}
