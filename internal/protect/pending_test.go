package protect

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// wantPending checks that the pair is degraded because of a disk's image, and that no switchover loses that image.
func (r replicated) wantPending(k ft.DiskSpec) {
	r.t.Helper()
	h := r.updated(r.t, r.e)
	if h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, k.Target) || !strings.Contains(h.Reason, k.Image+", which has no replica until the guest is restarted") {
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
			d := r.p.dom().Config
			d.Disks = d.Disks[:1]
			r.p.Attach(guestUUID, added, 1)
			r.update()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onReplicated(t, mirrorShapes["one disk"], nil, func(r replicated) {
				d := r.p.dom().Config
				d.Disks = append(slices.Clone(d.Disks), added)
				r.wantPending(added)
				then(r)
				var log strings.Builder
				r.x.halves.o.Log = zerolog.New(&log)
				if err := r.failOver(); err != nil {
					r.t.Fatal(err)
				}
				if got := r.x.dom().Live.Disks; len(got) != 1 || got[0].Image != webImage || !strings.Contains(log.String(), added.Image) {
					r.t.Errorf("it has %+v, and the log says %s: want only its first disk, and the other in the log", got, &log)
				}
			})
		})
	}
}

// virsh detach-disk --config, and attach-disk --config under the same name
func TestAnotherImageForTheNextStart(t *testing.T) {
	onReplicated(t, qemusim.Ordinary(guestUUID, "web", 2, 1), nil, func(r replicated) {
		d, was := r.p.dom().Config, r.p.dom().Live.Disks[1]
		d.Disks = slices.Clone(d.Disks)
		d.Disks[1].Image = added.Image
		r.wantPending(d.Disks[1])
		d.Disks[1] = was
		r.p.Snapshot(guestUUID, ".night")
		if h := r.updated(r.t, r.e); h.Protection != ft.ProtectionProtected {
			r.t.Errorf("after a snapshot: %v, %q", h.Protection, h.Reason)
		}
		r.p.dom().Config.Disks = []ft.DiskSpec{r.p.dom().Live.Disks[0], {Target: was.Target, Device: was.Device, Image: added.Image}}
		r.updated(r.t, r.e)
		if err := r.failOver(); err != nil || r.x.dom().Live.Disks[1] != was {
			r.t.Errorf("%v, %+v: want the disk that it ran with", err, r.x.dom().Live)
		}
	})
}

// The process of a replica keeps the media that it was started with.
func TestAReplicaReportsTheMediaOfItsDefinition(t *testing.T) {
	before := func(p, _ *host) { p.Files[seedImage], p.Files["/images/large.iso"] = "seed", qemusim.Large }
	onReplicated(t, withMedia(ft.Medium{Target: "hdc", Drive: true}), before, func(r replicated) {
		for _, step := range []struct{ path, want string }{{seedImage, "hdc"}, {"/images/large.iso", ""}} {
			media := []ft.Medium{{Target: "hdc", Path: step.path, Drive: true}}
			r.p.dom().Live.Media, r.p.dom().Config.Media = media, media
			r.update()
			r.unready()
			if got, known := r.x.halves.Loaded(guestUUID); !known || strings.Join(got, " ") != step.want {
				r.t.Errorf("with %s: loaded %q, known %v; want %q", step.path, got, known, step.want)
			}
		}
	})
}
