package resync

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

var errWritten = errors.New("an image was written")

func someExtents() Extents {
	return Extents{"vda": {{Offset: 4, Length: 2}, {Offset: 8, Length: 1}}}
}

// A change makes a case out of this one: host a asks for a replica, and claims nothing about its outdated replica 3. Any claim would hold.
type change func(e *Evidence, old *ft.Replication)

func evidence(changes ...change) Evidence {
	old := &ft.Replication{Generation: 3, State: ft.ProtectionProtected, Outdated: true, Peer: ft.Peer{Host: "a"}}
	e := Evidence{
		Request:  wire.CreateSecondary{Metadata: ft.PairMetadata{Replication: &ft.Replication{Peer: ft.Peer{Host: "a"}}}, ComparesLater: true},
		Old:      ft.Guest{State: ft.GuestShutOff, Pair: &ft.PairMetadata{Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: old}},
		Findings: map[Claim]Finding{},
	}
	for claim := OwnReplica; claim <= FormerPrimaryImages; claim++ {
		e.Findings[claim] = Found(someExtents(), nil)
	}
	for _, change := range changes {
		change(&e, old)
	}
	return e
}

func own(e *Evidence, _ *ft.Replication) { e.Request.Since = 3 }

func restarted(e *Evidence, _ *ft.Replication) { e.Request.Restarted = true }

func crashed(e *Evidence, _ *ft.Replication) { e.Request.Log = &wire.LogUse{Until: time.Unix(1, 0)} }

func sibling(e *Evidence, old *ft.Replication) {
	e.Request.Sibling, old.Peer.Host = &wire.Sibling{Generation: 3, Primary: "b"}, "b"
}

func left(e *Evidence, old *ft.Replication) {
	e.Request.FormerImages, old.State = &wire.OwnImages{Generation: 3}, ft.ProtectionUnprotected
}

func logged(e *Evidence, _ *ft.Replication) {
	e.Request.Log = &wire.LogUse{LogAttestation: wire.LogAttestation{Generation: 2}}
}

func uncompared(_ *Evidence, old *ft.Replication) { old.Uncompared = true }

func newer(_ *Evidence, old *ft.Replication) { old.Generation++ }

func ofAnotherHost(_ *Evidence, old *ft.Replication) { old.Peer.Host = "c" }

func incomplete(_ *Evidence, old *ft.Replication) { old.State = ft.ProtectionSeeding }

func diskless(_ *Evidence, old *ft.Replication) { old.LocalDiskFailure = "vda" }

func running(e *Evidence, _ *ft.Replication) { e.Old.State = ft.GuestRunning }

func comparesFirst(e *Evidence, _ *ft.Replication) { e.Request.ComparesLater = false }

func unfit(e *Evidence, _ *ft.Replication) { e.Unfit = true }

func otherDisks(e *Evidence, _ *ft.Replication) { e.OtherDisks = true }

func cannotCompare(e *Evidence, _ *ft.Replication) { e.CannotCompare = true }

func unexamined(e *Evidence, _ *ft.Replication) { e.Findings = nil }

func doubted(claim Claim) change {
	return func(e *Evidence, _ *ft.Replication) { e.Findings[claim] = Found(someExtents(), errWritten) }
}

func TestDecide(t *testing.T) {
	unknown, replaced := Decision{Doubt: ErrUnknown}, Decision{Strategy: Copy, Doubt: ErrUnfit}
	byBitmap, failback := Decision{Strategy: CatchUp, Since: 3, Basis: Bitmap}, Decision{Strategy: CatchUpAndCompare, Since: 3, Basis: Failback}
	for _, tt := range []struct {
		name string
		e    Evidence
		want Decision
	}{
		{"no evidence", Evidence{}, unknown},
		{"no claim", evidence(), unknown},
		{"no way to compare", evidence(cannotCompare), Decision{Strategy: Overwrite, Doubt: ErrUnknown}},

		{"a replica", evidence(own), byBitmap},
		{"a replica after a clean end", evidence(own, restarted), Decision{Strategy: CatchUp, Since: 3, Basis: ShutdownRecord}},
		{"a replica after a crash", evidence(own, restarted, crashed), Decision{Strategy: CatchUp, Since: 3, Basis: ActivityLog}},
		{"a replica with a detached disk", evidence(own, otherDisks, cannotCompare), byBitmap},
		{"a replica without an image", evidence(own, unfit), replaced},
		{"a replica that nobody has examined", evidence(own, unexamined), unknown},
		{"a replica that was written", evidence(own, doubted(OwnReplica)), Decision{Doubt: errWritten}},
		{"a replica of another generation", evidence(own, newer), unknown},
		{"a replica of another host", evidence(own, ofAnotherHost), unknown},
		{"a replica that was never complete", evidence(own, incomplete), unknown},
		{"an uncompared replica", evidence(own, uncompared), Decision{Strategy: CatchUpAndCompare, Since: 3, Basis: Bitmap}},
		{"a replica that would stay uncompared", evidence(own, uncompared, comparesFirst), unknown},

		{"a sibling", evidence(own, sibling), Decision{Strategy: CatchUp, Since: 3, Extents: someExtents(), Basis: Sibling}},
		{"an uncompared sibling", evidence(sibling, uncompared), Decision{Strategy: CatchUpAndCompare, Since: 3, Extents: someExtents(), Basis: Sibling}},
		{"a sibling of another generation", evidence(sibling, newer), unknown},
		{"a sibling of another host", evidence(sibling, ofAnotherHost), unknown},

		{"left images", evidence(left), failback},
		{"left images with a log", evidence(left, logged), Decision{Strategy: CatchUp, Since: 2, Extents: someExtents(), Basis: ActivityLog}},
		{"left images with a doubtful log", evidence(left, logged, doubted(LoggedImages)), failback},
		{"left images, and the log of others", evidence(left, crashed), failback},
		{"left images of another generation", evidence(left, newer), unknown},
		{"left images that are in use", evidence(left, logged, running), unknown},
		{"left images that had failed", evidence(left, logged, diskless), unknown},
		{"left images that were half resynced", evidence(left, logged, incomplete), unknown},
		{"left images of other disks", evidence(left, logged, otherDisks), replaced},
	} {
		got := Decide(tt.e)
		if diff := cmp.Diff(got, tt.want, cmpopts.EquateErrors()); diff != "" {
			t.Errorf("%s (-got +want):\n%s", tt.name, diff)
		}
		answer := got.In(wire.Endpoint{Uncompared: got.Strategy == CatchUpAndCompare})
		if read := BasisOf(tt.e.Request, answer); got.Strategy.CatchesUp() && read != got.Basis {
			t.Errorf("%s: the guest's host reads %q from the answer, want %q", tt.name, read, got.Basis)
		}
	}
}
