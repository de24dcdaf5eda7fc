package power

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file waits until the status shows the results of power requests.

const (
	// startBeginsWithin is how long a guest may still be shut off after its host has accepted a start.
	startBeginsWithin = 70 * time.Second
	// lastChance is the end of a wait, in which a guest counts as started even if it may be waiting for its replicas.
	lastChance = 2 * time.Second
)

// awaitResults ends the guests of a turn in their order, all within one time limit. Their requests have just been sent.
func (g *Power) awaitResults(ctx context.Context, r *operation.Run, turn []*member) error {
	began := time.Now()
	_, err := r.AwaitWork(ctx, g.Wait, func() bool {
		var succeeded []operation.Guest
		for ; len(turn) > 0 && g.endIfOver(r, turn[0], began); turn = turn[1:] {
			if turn[0].err == nil {
				succeeded = append(succeeded, turn[0].Guest)
			}
		}
		if g.Several && len(succeeded) > 0 {
			// A new leader must leave these guests alone, because they may have been started or stopped again. The others must not fail
			// if that cannot be stored.
			_ = r.Release(ctx, succeeded...)
		}
		if len(turn) > 0 {
			g.noteInterruption(r)
		}
		return len(turn) == 0
	})
	if err != nil {
		return err
	}
	for _, m := range turn {
		g.end(r, m, g.timedOut(m))
	}
	return nil
}

// endIfOver ends a guest if there is nothing left to wait for, and reports whether it has done so.
func (g *Power) endIfOver(r *operation.Run, m *member, began time.Time) bool {
	guest, p := operation.GuestOf(r.Status, m.pair.Name), operation.PairOf(r.Status, m.pair.Name)
	hasStarted := g.isStart() && m.response.Changed
	cannotStart := g.isStart() && guest.StartError != ""
	switch {
	case m.err != nil:
		g.end(r, m, m.err)
	case hasStarted && mayWaitForReplicas(guest, p) && time.Since(began) < g.Wait-lastChance:
	case g.showsResult(guest, p):
		m.response.Host = cmp.Or(guest.Host, m.response.Host)
		g.end(r, m, nil)
	case !r.Holds(m.Guest):
		g.end(r, m, operation.LeftAlone(m.Guest))
	case cannotStart && guest.Recovery != overview.RecoveryAutomatic:
		g.end(r, m, staysDown(guest))
	case hasStarted && isStoppedAgain(guest, began):
		g.end(r, m, failed(m, "%s was stopped again while it was being started", m.name))
	case r.Status.Settled && p == nil:
		g.end(r, m, exit.New(exit.Failed, fmt.Sprintf("%s was unprotected or deleted during its %s", m.name, g.Do), "ftctl guests shows whether it runs"))
	case cannotStart && !m.hasFailedToStart:
		m.hasFailedToStart = true
		r.Say("%s is down, because %s.", guest.Name, guest.Reason)
	}
	if !m.hasEnded && time.Since(began) >= g.Wait {
		g.end(r, m, g.timedOut(m))
	}
	return m.hasEnded
}

func (g *Power) timedOut(m *member) error {
	switch {
	case m.err != nil:
		return m.err
	case m.hasFailedToStart || m.response.Host == "":
		return failed(m, "no other host has started %s after %v", m.name, g.Wait)
	case g.isStart():
		return failed(m, "%s was started on %s, but is still not running after %v", m.name, m.response.Host, g.Wait)
	}
	force := text.Command("ftctl stop {} --force", m.name) + " powers it off, which loses writes that it has not flushed"
	hint := wire.LosslessFirst("to lose no data, wait, or shut it down from inside the guest", force)
	return exit.New(exit.Failed, fmt.Sprintf("%s is still running on %s after %v", m.name, m.response.Host, g.Wait), hint)
}

func failed(m *member, format string, args ...any) error {
	return exit.New(exit.Failed, fmt.Sprintf(format, args...), statusHint(m.name))
}

func statusHint(name string) string { return text.Command("ftctl status", name) }

// isStoppedAgain reports whether someone has stopped a guest whose start began at the given time. Such a guest would otherwise keep
// its start waiting, and with it the next start. The status may have missed both the process and its end.
func isStoppedAgain(g overview.GuestStatus, began time.Time) bool {
	if g.State != overview.ServiceOff {
		return false
	}
	return g.Since.After(began) || time.Since(began) > startBeginsWithin
}

// staysDown returns the error for a guest that its host cannot start, and that will not fail over automatically.
func staysDown(g overview.GuestStatus) error {
	hint := cmp.Or(g.Detail, statusHint(g.Name))
	if g.Recovery != overview.RecoveryRepair && g.Help.Line != "" {
		effect := " starts it from its replica"
		if g.Recovery == overview.RecoveryRestore {
			effect = " restores it"
		}
		hint = strings.TrimPrefix(g.Detail+"; "+wire.LosslessFirst(g.LosslessAdvice, g.Help.Line+effect), "; ")
	}
	return exit.New(exit.Failed, fmt.Sprintf("%s is not running, because %s", g.Name, g.Reason), hint).WithReasons(g.ReasonCodes...)
}

// mayWaitForReplicas reports whether a guest that has just been started may still be paused, because its host has neither attached
// nor outdated its replicas. The status shows such a guest as running for the first seconds. p may be nil.
func mayWaitForReplicas(g overview.GuestStatus, p *overview.PairStatus) bool {
	if p == nil || p.Protection == nil {
		return false
	}
	return p.Protection.State == ft.ProtectionUnknown && g.State == overview.ServiceRunning
}

// showsResult reports whether the status of a guest shows that its start or stop has completed. p may be nil.
func (g *Power) showsResult(guest overview.GuestStatus, p *overview.PairStatus) bool {
	switch {
	case p == nil || guest.State == overview.ServiceUnknown:
		return false
	case g.isStart():
		return guest.State == overview.ServiceRunning
	case guest.State == overview.ServiceOff:
		return true
	}
	// A guest is cleanly shut off if it has no running primary, and no problem is reported for it.
	return p.Primary == nil && guest.Cause == "" && guest.StartError == ""
}
