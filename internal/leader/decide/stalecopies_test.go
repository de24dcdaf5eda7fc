package decide

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/stale"
)

func TestWhatBecomesOfAStaleReplica(t *testing.T) {
	const (
		removeReplaced    = "the leader will remove it, because it was replaced"
		keepSnapshots     = "it has snapshots that the guest does not have"
		keepFailedDisk    = "its disk has failed, so first repair that disk"
		awaitReplacement  = "it is removed when the guest runs with all of its replicas"
		awaitPrimaryHost  = "it may be the last copy, and is removed when the guest's host has responded"
		removeUnprotected = "the leader will remove it, because its guest is no longer protected"
		keepLastCopy      = "it may be the guest's last copy, because no host that responds has a current one"
	)
	unprotect := func(w *world) {
		entries, err := records.Unprotect(w.now, &w.ledger, new(w.view()), "web")
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range entries {
			w.commit(e)
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*world)
		want   string
	}{
		{"it was replaced", func(*world) {}, removeReplaced},
		{"it has snapshots", func(w *world) {
			w.webOn("host-c").LibvirtSnapshots = &ft.LibvirtSnapshots{Snapshots: ft.ListOf("old")}
		}, keepSnapshots},
		{"its disk has failed", func(w *world) { withoutDisks(w.webOn("host-c")) }, keepFailedDisk},
		{"its guest is off", func(w *world) { w.webOn("host-b").State = ft.GuestShutOff }, awaitReplacement},
		{"the protection is being ended", unprotect, awaitPrimaryHost},
		{"the protection has ended", func(w *world) {
			unprotect(w)
			w.webOn("host-b").Pair = nil
		}, removeUnprotected},
		{"the ordinary guest's host is lost", func(w *world) {
			unprotect(w)
			w.webOn("host-b").Pair, w.hosts["host-b"].state = nil, ft.StateDead
		}, awaitPrimaryHost},
		{"the host is back without the guest", func(w *world) {
			unprotect(w)
			w.hosts["host-b"].guests = nil
		}, keepLastCopy},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			w.putInstance("host-c", ft.RoleSecondary, 2, viaRelay, withPeer("host-b"), func(g *ft.Guest) { g.DataGiB = 1.5 })
			tt.change(w)
			got, _, err := stale.Discard(&w.ledger, new(w.view()), wire.DiscardRequest{UUID: uuidOf("web"), Host: "host-c"})
			wantReason := tt.want
			if tt.want == keepSnapshots {
				wantReason += ` ("old")`
			}
			isLast := tt.want == keepLastCopy || w.hosts["host-b"].state == ft.StateDead
			if isLast {
				wantReason += "; no command starts this replica, but a new guest can use its images"
			}
			if (got.Recover.Line != "") != isLast {
				t.Errorf("got the command %+v, want one: %v", got.Recover, isLast)
			}
			if err != nil || got.Reason != wantReason || got.DataGiB != 1.5 {
				t.Errorf("got %+v, %v, want 1.5 GiB and %q", got, err, wantReason)
			}
			wantSafe := tt.want == removeReplaced || tt.want == removeUnprotected || tt.want == awaitReplacement
			_, _, err = stale.Discard(&w.ledger, new(w.view()), wire.DiscardRequest{UUID: uuidOf("web"), Host: "host-c", OnlySafe: true})
			if got.Safe != wantSafe || (err == nil) != wantSafe {
				t.Errorf("got safe %v and %v, want safe %v", got.Safe, err, wantSafe)
			}
			isDue := tt.want == removeReplaced || tt.want == removeUnprotected
			if did := w.step(); slices.Contains(did, "drop web at host-c") != isDue {
				t.Errorf("got %q, want it removed: %v", did, isDue)
			}
		})
	}
}

func TestAStaleCopyIsRemovedOnlyIfItsImagesAreItsOwn(t *testing.T) {
	for _, tt := range []struct {
		finding         ft.ImageFinding
		kept, isRefused bool
	}{
		{finding: ft.ImageOwn},
		{finding: ft.ImagePending},
		{finding: ft.ImageUnverified, kept: true},
		{finding: ft.ImageModified, kept: true},
		{finding: ft.ImageReplaced, kept: true},
		{finding: ft.ImageUnreadable, kept: true, isRefused: true},
		{finding: ft.ImageInUse, kept: true, isRefused: true},
		{finding: "of a newer agent", kept: true},
	} {
		w := twoReplicas(t)
		check := ft.ImageCheck{Finding: tt.finding, Image: "/images/web.qcow2", User: "other"}
		w.putInstance("host-c", ft.RoleSecondary, 2, viaRelay, withPeer("host-b"), func(g *ft.Guest) { g.ImageCheck = &check })
		got, _, err := stale.Discard(&w.ledger, new(w.view()), wire.DiscardRequest{UUID: uuidOf("web"), Host: "host-c"})
		isOwn := tt.finding == ft.ImageOwn
		if (err != nil) != tt.isRefused || got.Kept != tt.kept || got.Safe != isOwn || !isOwn && got.Reason != check.Reason("host-c") {
			t.Errorf("%+v: got %+v, %v", tt, got, err)
		}
		if did := w.step(); slices.Contains(did, "drop web at host-c") != isOwn {
			t.Errorf("%s: got %q, want it removed: %v", tt.finding, did, isOwn)
		}
	}
}

func TestNoCurrentCopyIsDiscarded(t *testing.T) {
	w := twoReplicas(t)
	for _, at := range []ft.HostID{"host-b", "host-d", "host-f", "host-z"} {
		if got, _, err := stale.Discard(&w.ledger, new(w.view()), wire.DiscardRequest{UUID: uuidOf("web"), Host: at}); err == nil {
			t.Errorf("got %+v, want a refusal", got)
		}
	}
}

// An unprotected guest can be migrated. Its old replica must not make it look down when its former host dies.
func TestAnOldReplicaIsNoLastResortForAGuestThatRunsElsewhere(t *testing.T) {
	w := twoReplicas(t)
	w.unprotects()
	migrated := *w.webOn("host-b")
	migrated.Pair = nil
	migrated.Health = nil
	w.hosts["host-b"].state = ft.StateDead
	w.hosts["host-b"].mute = true
	if v := w.view(); v.ProtectedPair("web") == nil {
		t.Error("the replicas are not offered, although no host reports the guest")
	}

	w.hosts["host-c"].guests = append(w.hosts["host-c"].guests, migrated)
	if v := w.view(); v.ProtectedPair("web") != nil {
		t.Error("the old replicas form a pair, so that ftctl protect refuses the guest")
	}
	if got := w.webLine(); got.State != overview.ServiceRunning || got.Host != "host-c" {
		t.Errorf("got %v on %s, want the guest running on host-c", got.State, got.Host)
	}
}
