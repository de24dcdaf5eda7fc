package backup

import (
	"errors"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// This file has the parts of "ftctl restore" that concern lost guests, of which no live host has a usable copy. It also reports
// the guests that "ftctl restore --all" skips.

// skippedGuests collects the guests that "ftctl restore --all" does not restore, although the archive has restore points for them.
type skippedGuests struct {
	present []string // These guests are running or shut off in the cluster, and need no restore.
	down    []string // These guests are down, but a host has or may have a copy.
	refused []error  // These restores were refused before anything was changed.
}

// add records a guest that is not restored because the cluster still has it.
func (l *skippedGuests) add(guest overview.GuestStatus) {
	if guest.State == overview.ServiceDown || guest.State == overview.ServiceUnknown {
		l.down = append(l.down, guest.Name)
		return
	}
	l.present = append(l.present, guest.Name)
}

// reportSkipped lists the guests that "ftctl restore --all" skips because the cluster still has them.
func (r *clusterRestore) reportSkipped() {
	if names := phrase.InOrder(r.skipped.present); len(names) > 0 {
		r.Say("Not restored, because the cluster has a usable copy: %s.", phrase.List(names, len(names)))
	}
	for _, name := range phrase.InOrder(r.skipped.down) {
		r.Warn("%s is down, and is skipped because a host may still have newer data; see %s", name, text.Command("ftctl status", name))
	}
}

// warnWithHint prints why "ftctl restore --all" could not restore one guest, with the error's hint. Without the hint, the
// operator could only repeat the same command.
func (r *clusterRestore) warnWithHint(err error) {
	r.Warn("%v", err)
	var hint string
	if failure, ok := errors.AsType[*exit.Error](err); ok {
		hint = failure.Hint
	} else if fault, ok := errors.AsType[*ft.Fault](err); ok {
		hint = fault.Hint
	}
	if hint != "" {
		r.Warn("hint: %s", hint)
	}
}

// nothingToRestore returns the result of a "ftctl restore --all" that has found no guest to restore. That is a success only if
// no restore was refused and no guest is down.
func (r *clusterRestore) nothingToRestore() error {
	if len(r.skipped.refused) > 0 {
		return r.skipped.refused[0]
	}
	if len(r.skipped.down) > 0 {
		return exit.New(exit.Refused, "nothing was restored, and "+phrase.CountOf(len(r.skipped.down), "guest is", "guests are")+" still down", "ftctl status shows what to do")
	}
	return r.Result(r.answer, "No guest is left to restore. To roll back a guest that still exists in the cluster, give its name.")
}
