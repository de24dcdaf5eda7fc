package mirror_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// owned returns a world in which p has a guest with several disks, mirrored on x. before prepares p and the guest's first image.
func owned(t *testing.T, before func(p *protecttest.Host, image string)) (*protecttest.World, qemusim.Definition) {
	t.Helper()
	d := protecttest.MirrorShapes["by vhost, several disks"]
	w := protecttest.NewWorld(t, d)
	before(w.Hosts["p"], d.Disks[0].Image)
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w, d
}

func plainGuest(*protecttest.Host, string) {}

func withInternal(p *protecttest.Host, image string) {
	p.Internal = map[string][]string{image: {"old"}}
}

func wantBusy(t *testing.T, err error) {
	t.Helper()
	if no := new(ft.Refusal); !errors.As(err, &no) || no.Code != ft.RefusedBusy {
		t.Fatalf("switch: %v, want a refusal because the guest is busy", err)
	}
}

// A switchover is refused during a job of libvirt, before the replica is touched.
func TestNoSwitchoverDuringAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := owned(t, plainGuest)
		replica := w.Hosts["x"].QEMU()
		w.Hosts["p"].Dom().Job = "a dump of its memory"
		wantBusy(t, switchOver(t.Context(), t, w, "p", "x"))
		if w.Hosts["x"].QEMU() != replica {
			t.Error("the replica's process was restarted")
		}
		wantSwapped(t, w, "p", "x", len(d.Disks), "refused")
	})
}

// A backup that begins at any moment before the guest's memory is sent stays intact, and the guest stays.
func TestABackupThatBeginsDuringASwitchover(t *testing.T) {
	tier.Check(t)
	for _, pull := range []bool{false, true} {
		for n, more := 0, true; more; n++ {
			synctest.Test(t, func(t *testing.T) {
				w, _ := owned(t, plainGuest)
				q, began, i, before := w.Primary(), false, 0, ""
				q.Before = func(command string) {
					// Nothing can protect a backup that begins between our last question and the next command.
					if i++; i > n && before == "" && strings.HasPrefix(command, "query-") {
						more, before = q.Run == "running" && !qmp.Sending(q.Migrate), command
						began = more && q.BeginBackup(pull)
					}
				}
				err := switchOver(t.Context(), t, w, "p", "x")
				if q.Before = nil; !began {
					return
				}
				wantBusy(t, err)
				if intact := q.EndBackup(pull); !intact || q.Run != "running" {
					t.Errorf("pull %v, before command %d (%s): backup intact: %v, the guest is %s", pull, n, before, intact, q.Run)
				}
			})
		}
	}
}

// The images that a guest has left are its replica. Whatever removes that replica keeps those that belong to a snapshot.
func TestImagesWithSnapshotsAreKept(t *testing.T) {
	tests := []struct {
		name   string
		before func(p *protecttest.Host, image string)
		kept   int // of the disks, from the first one on; -1: all
	}{
		{name: "none", before: plainGuest},
		{name: "only checkpoints", before: func(p *protecttest.Host, _ string) { p.Dom().Checkpoints = []string{"monday"} }},
		{name: "known to libvirt", before: func(p *protecttest.Host, _ string) { p.Dom().Snapshots = []string{"old"} }, kept: -1},
		{name: "only in one image", before: withInternal, kept: 1},
	}
	for _, tt := range tests {
		for what, to := range map[string]ft.HostID{"unprotect": "", "move": "y"} {
			t.Run(tt.name+", "+what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, d := owned(t, tt.before)
					p := w.Hosts["p"]
					var told, left, want []string
					p.Secondaries.Kept = func(image string) { told = append(told, image) }
					if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
						t.Fatal(err)
					}
					o := protecttest.MirrorOrder("p", to)
					o.Pair.Primary.Host = "x"
					if _, err := w.Execute(t.Context(), t, o, false); err != nil {
						t.Fatal(err)
					}
					for i, k := range d.Disks {
						if is, err := protect.Unused(t.Context(), w.Hosts["x"], k.Image); is || err != nil {
							t.Errorf("the guest's own %s counts as unused: %v", k.Image, err)
						}
						if is, _ := protect.Unused(t.Context(), p, k.Image); is {
							left = append(left, k.Image)
						}
						if i < tt.kept || tt.kept < 0 {
							want = append(want, k.Image)
						}
					}
					if !slices.Equal(left, want) || !slices.Equal(told, want) || p.Dom() != nil {
						t.Errorf("images %v, reported %v, definition left: %v; want %v, and none", left, told, p.Dom() != nil, want)
					}
				})
			})
		}
	}
}

func TestReadOwned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := owned(t, func(p *protecttest.Host, _ string) {
			p.Dom().Snapshots, p.Dom().Checkpoints = []string{"old"}, []string{"monday"}
		})
		w.Primary().BeginBackup(false)
		got, err := w.Engine(t, "p").Drivers.ReadOwned(t.Context(), w.Hosts["p"], d.Guest(), ft.MechanismMirror)
		if diff := cmp.Diff(got.LibvirtSnapshots, ft.NewLibvirtSnapshots([]string{"old"}, []string{"monday"})); err != nil || diff != "" {
			t.Errorf("%v, -got +want:\n%s", err, diff)
		}
		if !strings.HasPrefix(got.Job, "block job backup") || len(got.Notes) != 1 || !strings.Contains(got.Notes[0], "ftctl suspend-mirror") {
			t.Errorf("job %q, notes %q: want the backup, and how to take a snapshot", got.Job, got.Notes)
		}
	})
}

// A new replica on a host where the guest has left snapshots stays in their images, although the guest's disks have other paths now.
func TestANewReplicaKeepsTheSnapshotsOfItsHost(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		r.p.Snapshot(protecttest.GuestUUID, ".first")
		r.p.Dom().Snapshots, r.p.Secondaries.Agent = []string{"first"}, withCertificate(r.t, "p")
		if err := r.switchOver(); err != nil {
			r.t.Fatal(err)
		}
		r.x.Snapshot(protecttest.GuestUUID, ".second")
		for _, s := range []ft.Suspension{{Until: time.Now().Add(time.Hour)}, {}} { // this outdates the replica
			if err := r.Engine(r.t, "x").Suspend(r.t.Context(), protecttest.Lease(), r.request(), s); err != nil {
				r.t.Fatal(err)
			}
		}
		r.protectFrom("x", "p")
		if d := r.p.Dom(); !slices.Equal(d.Snapshots, []string{"first"}) || d.Live.Disks[0].Image != protecttest.WebImage+".first" {
			r.t.Errorf("snapshots %v, replica in %s: want both as they were", d.Snapshots, d.Live.Disks[0].Image)
		}
	})
}

// slowDeletion is a hypervisor that needs 12 seconds to delete an image.
type slowDeletion struct{ protect.Hypervisor }

func (s slowDeletion) DeleteImage(ctx context.Context, image string) error {
	time.Sleep(12 * time.Second)
	return s.Hypervisor.DeleteImage(ctx, image)
}

// The host stops reporting a kept image if a definition still names the image some seconds later. A slow deletion of the replica's
// other images must not have that effect.
func TestAKeptImageIsReportedAfterTheOtherImagesAreDeleted(t *testing.T) {
	for name, keep := range map[string]func(*protecttest.Host){
		"it has snapshots": func(h *protecttest.Host) { withInternal(h, h.Dom().Config.Disks[0].Image) },
		"it was not mirrored": func(h *protecttest.Host) {
			extra := ft.DiskSpec{Target: "vdx", Device: "virtio-disk9", Image: "/images/extra.raw", Format: "raw"}
			h.Images[extra.Image] = true
			h.Dom().Config.Disks = append(slices.Clone(h.Dom().Config.Disks), extra)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1)).Hosts["x"]
				keep(x)
				var reportedAt []time.Time
				x.Secondaries.Kept = func(string) { reportedAt = append(reportedAt, time.Now()) }
				x.Secondaries.Hypervisor = slowDeletion{x.Secondaries.Hypervisor}
				err := x.Secondaries.DropStaleCopy(t.Context(), wire.SecondaryRef{Pair: "web", UUID: protecttest.GuestUUID, Generation: 1})
				if err != nil || x.Dom() != nil || len(reportedAt) != 1 {
					t.Fatalf("got %v and %d reports, want the replica removed and one image reported", err, len(reportedAt))
				}
				if early := time.Since(reportedAt[0]); early > time.Second {
					t.Errorf("the image was reported %v before its definition was removed", early)
				}
			})
		})
	}
}
