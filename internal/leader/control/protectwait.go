package control

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
)

// briefPauseTimeout is how long Protect waits for a guest to run. The end of a protection, a snapshot or a backup pauses a
// guest for a few tenths of a second, and a script may have started the guest only just before. The host's last report may be
// from such a moment.
const briefPauseTimeout = 3 * time.Second

// transitionTimeout is how long Protect waits for a state that is certain to end: a guest that is starting, or metadata that do not
// match the ledger yet. For example, restoring saved memory brings back the metadata of a pair that has ended. The wait must
// stay below the 10 s that ftctl waits for the answer.
const transitionTimeout = 8 * time.Second

// awaitSteadyView returns the current view. If the guest of the request is in a transient state, it first waits for that state to
// end, for up to briefPauseTimeout or transitionTimeout.
func (l *Controller) awaitSteadyView(ctx context.Context, r wire.ProtectRequest) ft.View {
	return l.awaitView(ctx, func(v *ft.View) time.Duration {
		switch {
		case !l.isTransient(v, r):
			return 0
		case lookup.FindProtected(v, r.Guest) != nil, hasGuestThat(v, r, isStarting):
			return transitionTimeout
		}
		return briefPauseTimeout
	})
}

// awaitStartedGuests returns the current view. If an unprotected guest that the request may include is starting, it first waits
// for that guest to run, for up to transitionTimeout.
func (l *Controller) awaitStartedGuests(ctx context.Context, r wire.ProtectAllRequest) ft.View {
	isAwaited := func(g ft.Guest) bool {
		isIncluded := (r.Guest == "" || r.Guest == g.Name) && !slices.Contains(r.Without, g.Name)
		return isIncluded && g.Pair == nil && isStarting(g)
	}
	return l.awaitView(ctx, func(v *ft.View) time.Duration {
		if slices.ContainsFunc(v.Hosts, func(hv ft.HostView) bool { return slices.ContainsFunc(hv.Guests, isAwaited) }) {
			return transitionTimeout
		}
		return 0
	})
}

// awaitView returns the first view for which no further wait is needed. timeoutFor says how long the wait may last in total,
// given the current view.
func (l *Controller) awaitView(ctx context.Context, timeoutFor func(*ft.View) time.Duration) ft.View {
	changed, done := l.watch()
	defer done()
	began := time.Now()
	for {
		v := l.View()
		remaining := timeoutFor(&v) - time.Since(began)
		if remaining <= 0 {
			return v
		}
		select {
		case <-changed:
		case <-time.After(remaining):
			return v
		case <-ctx.Done():
			return v
		}
	}
}

// isTransient reports whether the guest of a request may be about to change its state. That is the case for a protected guest
// whose metadata are about to be restored or removed, and for an unprotected guest that is not reported as running.
func (l *Controller) isTransient(v *ft.View, r wire.ProtectRequest) bool {
	if protected := lookup.FindProtected(v, r.Guest); protected != nil {
		host := v.Host(l.FailoverRecord(protected.Pair).Host)
		isLost := host != nil && host.State == ft.StateDead // Only its host can change its metadata.
		return !isLost && (protected.LostMetadata || l.protectionHasEnded(protected.Pair))
	}
	// A guest that is shut off counts as steady only if the request names its host. The client has then already seen it off.
	steady := func(g ft.Guest) bool { return g.State == ft.GuestRunning || g.State == ft.GuestShutOff && r.Host != "" }
	return !hasGuestThat(v, r, steady)
}

func isStarting(g ft.Guest) bool { return g.State == ft.GuestIncoming }

// hasGuestThat reports whether a condition holds for any unprotected guest that a request may refer to.
func hasGuestThat(v *ft.View, r wire.ProtectRequest, holds func(ft.Guest) bool) bool {
	fits := func(g ft.Guest) bool { return g.Name == r.Guest && holds(g) && !lookup.IsCopy(&g) }
	return slices.ContainsFunc(v.Hosts, func(hv ft.HostView) bool {
		return (r.Host == "" || hv.Host == r.Host) && slices.ContainsFunc(hv.Guests, fits)
	})
}
