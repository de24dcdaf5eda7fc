package protect

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// owned returns a world in which p has a guest with several disks, mirrored on x. before prepares p and the guest's first image.
func owned(t *testing.T, before func(p *host, image string)) (*world, qemusim.Definition) {
	t.Helper()
	d := mirrorShapes["by vhost, several disks"]
	w := newWorld(t, d)
	before(w.hosts["p"], d.Disks[0].Image)
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w, d
}

func plainGuest(*host, string) {}

func withInternal(p *host, image string) { p.Internal = map[string][]string{image: {"old"}} }

func wantBusy(t *testing.T, err error) {
	t.Helper()
	if no := new(ft.Refusal); !errors.As(err, &no) || no.Code != ft.RefusedBusy {
		t.Fatalf("switch: %v, want a refusal because the guest is busy", err)
	}
}

// A switch is refused during a job of libvirt, before the replica is touched.
func TestNoSwitchDuringAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := owned(t, plainGuest)
		replica := w.hosts["x"].qemu()
		w.hosts["p"].dom().Job = "a dump of its memory"
		wantBusy(t, w.swap(t.Context(), t, "p", "x"))
		if w.hosts["x"].qemu() != replica {
			t.Error("the replica's process was restarted")
		}
		w.wantSwapped(t, "p", "x", len(d.Disks), "refused")
	})
}

// A backup that begins at any moment before the guest's memory is sent stays intact, and the guest stays.
func TestABackupThatBeginsDuringASwitch(t *testing.T) {
	for _, pull := range []bool{false, true} {
		for n, more := 0, true; more; n++ {
			synctest.Test(t, func(t *testing.T) {
				w, _ := owned(t, plainGuest)
				q, began, i, before := w.primary(), false, 0, ""
				q.Before = func(command string) {
					// Nothing can protect a backup that begins between our last question and the next command.
					if i++; i > n && before == "" && strings.HasPrefix(command, "query-") {
						more, before = q.Run == "running" && !sending(q.Migrate), command
						began = more && q.BeginBackup(pull)
					}
				}
				err := w.swap(t.Context(), t, "p", "x")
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
		before func(p *host, image string)
		kept   int // of the disks, from the first one on; -1: all
	}{
		{name: "none", before: plainGuest},
		{name: "only checkpoints", before: func(p *host, _ string) { p.dom().Checkpoints = []string{"monday"} }},
		{name: "known to libvirt", before: func(p *host, _ string) { p.dom().Snapshots = []string{"old"} }, kept: -1},
		{name: "only in one image", before: withInternal, kept: 1},
	}
	for _, tt := range tests {
		for what, to := range map[string]ft.HostID{"unprotect": "", "move": "y"} {
			t.Run(tt.name+", "+what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, d := owned(t, tt.before)
					p := w.hosts["p"]
					var told, left, want []string
					p.halves.o.Kept = func(image string) { told = append(told, image) }
					if err := w.swap(t.Context(), t, "p", "x"); err != nil {
						t.Fatal(err)
					}
					o := mirrorOrder("p", to)
					o.Pair.Primary.Host = "x"
					if _, err := w.carry(t.Context(), t, o, false); err != nil {
						t.Fatal(err)
					}
					for i, k := range d.Disks {
						if is, err := Unused(t.Context(), w.hosts["x"], k.Image); is || err != nil {
							t.Errorf("the guest's own %s counts as unused: %v", k.Image, err)
						}
						if is, _ := Unused(t.Context(), p, k.Image); is {
							left = append(left, k.Image)
						}
						if i < tt.kept || tt.kept < 0 {
							want = append(want, k.Image)
						}
					}
					if !slices.Equal(left, want) || !slices.Equal(told, want) || p.dom() != nil {
						t.Errorf("images %v, reported %v, definition left: %v; want %v, and none", left, told, p.dom() != nil, want)
					}
				})
			})
		}
	}
}

func TestReadOwned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := owned(t, func(p *host, _ string) { p.dom().Snapshots, p.dom().Checkpoints = []string{"old"}, []string{"monday"} })
		w.primary().BeginBackup(false)
		got, err := ReadOwned(t.Context(), w.hosts["p"], d.Guest(), ft.MechanismMirror)
		if diff := cmp.Diff(got.RestorePoints, ft.NewRestorePoints([]string{"old"}, []string{"monday"})); err != nil || diff != "" {
			t.Errorf("%v, -got +want:\n%s", err, diff)
		}
		if !strings.HasPrefix(got.Job, "block job backup") || len(got.Notes) != 1 || !strings.Contains(got.Notes[0], "ftctl backup") {
			t.Errorf("job %q, notes %q: want the backup, and how to take a snapshot", got.Job, got.Notes)
		}
	})
}

// A new replica on a host where the guest has left snapshots stays in their images, although the guest's disks have other paths now.
func TestANewReplicaKeepsTheSnapshotsOfItsHost(t *testing.T) {
	onReplicated(t, mirrorShapes["one disk"], nil, func(r replicated) {
		r.p.Snapshot(guestUUID, ".first")
		r.p.dom().Snapshots, r.p.halves.o.Agent = []string{"first"}, withCertificate(r.t, "p")
		if err := r.switchOver(); err != nil {
			r.t.Fatal(err)
		}
		r.x.Snapshot(guestUUID, ".second")
		for _, s := range []ft.Suspension{{Until: time.Now().Add(time.Hour)}, {}} { // this outdates the replica
			if err := r.engine(r.t, "x").Suspend(r.t.Context(), r.request(), s); err != nil {
				r.t.Fatal(err)
			}
		}
		r.protectFrom("x", "p")
		if d := r.p.dom(); !slices.Equal(d.Snapshots, []string{"first"}) || d.Live.Disks[0].Image != webImage+".first" {
			r.t.Errorf("snapshots %v, replica in %s: want both as they were", d.Snapshots, d.Live.Disks[0].Image)
		}
	})
}
