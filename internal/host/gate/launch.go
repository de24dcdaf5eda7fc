package gate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/copystate"
)

// reasonMax limits the length of libvirt's error text, in characters. That text may include everything that QEMU has printed,
// and it goes into each report.
const reasonMax = 400

// Images watches the images of guests that are shut off for unexpected changes.
type Images interface {
	// BeginStart announces that QEMU may write to the images until end is called. changed is true if another program has
	// written to them while the guest was shut off.
	BeginStart(ctx context.Context, uuid string) (changed bool, end func())
}

// launchPaused is launch for a paused start, during which someone could resume the guest. The leader therefore stores a note of the
// start first, unless the cluster state already assumes that the guest may write on this host alone.
func (gate Gate) launchPaused(ctx context.Context, g ft.Guest, p Permit, start func(ctx context.Context, uuid string) error) error {
	if p.kind == permitTakeover && !p.awaitsCommit {
		return gate.launch(ctx, g, func() {}, start)
	}
	withdrawNote, err := gate.Notes.BeginStart(ctx, g)
	if err != nil {
		return err
	}
	return gate.launch(ctx, g, withdrawNote, start)
}

// launch starts a guest with the function start. If libvirt refuses, launch calls onRefusal, and stores the failure in the local
// copy state (this host's durable record of the guest), so that the leader can fail the guest over. It stays there until the guest
// has a process, or is no longer due to start on this host.
func (gate Gate) launch(ctx context.Context, g ft.Guest, onRefusal func(), start func(ctx context.Context, uuid string) error) error {
	imagesChanged, end := false, func() {}
	if gate.Images != nil {
		imagesChanged, end = gate.Images.BeginStart(ctx, g.UUID)
	}
	endOwnStart := gate.Consent.BeginOwnStart(g.UUID)
	err := start(ctx, g.UUID)
	endOwnStart()
	end()
	if err == nil {
		// clears the record of any earlier failure
		gate.CopyStates.SetDown(clock.Now(ctx), g.UUID, copystate.Down{})
		return nil
	}
	if g.Pair == nil || !isLibvirtsRefusal(err) {
		return err
	}
	onRefusal()
	// OwnWrites tells the leader whether the images here may have writes that the replicas do not have.
	failure := ft.StartFailure{Reason: reasonOf(err), OwnWrites: gate.CopyStates.OwnWrites(g.UUID)}
	if gate.Consent == nil && failure.OwnWrites == ft.OwnWritesNone { // Without a hook, a start may have gone unnoticed.
		failure.OwnWrites = ft.OwnWritesUnknown
	}
	if imagesChanged {
		failure.OwnWrites = ft.OwnWritesPossible
	}
	gate.CopyStates.SetDown(clock.Now(ctx), g.UUID, copystate.Down{Why: copystate.StartWithdrawn, Failure: &failure})
	return err
}

// Explain converts libvirt's refusal of a start into an error for the operator who requested the start. It returns any other
// err unchanged.
func (gate Gate) Explain(g ft.Guest, err error) error {
	if err == nil || !isLibvirtsRefusal(err) {
		return err
	}
	return &ft.Fault{
		Code: ft.FaultRefused, Cause: ft.CauseCannotStart,
		Text: fmt.Sprintf("%s cannot start %s (%s)", gate.Host, g.Name, text.Verbatim(reasonOf(err))),
		Hint: text.Command("ftctl status", g.Name),
	}
}

// isLibvirtsRefusal reports whether err is libvirt's own answer that a start has failed. A timeout or a cancellation is not,
// because the start may still succeed. Neither is an error of ftagent itself.
func isLibvirtsRefusal(err error) bool {
	if Unanswered(err) || errors.Is(err, context.Canceled) {
		return false
	}
	return !errors.As(err, new(*ft.Fault)) && !errors.As(err, new(*ft.Refusal))
}

// Unanswered reports whether err means that libvirt did not answer. The requested operation may or may not take effect.
func Unanswered(err error) bool {
	var callErr interface{ Unanswered() bool }
	return errors.As(err, &callErr) && callErr.Unanswered() || errors.Is(err, context.DeadlineExceeded)
}

// reasonOf returns libvirt's error text on one line. It shortens a long text to its end, where QEMU says why it has exited.
func reasonOf(err error) string {
	reason := err.Error()
	var answer interface{ Reason() string }
	if errors.As(err, &answer) {
		reason = answer.Reason()
	}
	line := []rune(strings.Join(strings.Fields(reason), " "))
	if len(line) > reasonMax {
		return "..." + string(line[len(line)-reasonMax:])
	}
	return string(line)
}
