package replicas

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
)

// NoPlaceError is the error for replicas that no host can take.
type NoPlaceError struct{ error }

func (e *NoPlaceError) Unwrap() error { return e.error }

// NoPlace returns a NoPlaceError.
func NoPlace(message, hint string) error { return &NoPlaceError{exit.New(exit.Failed, message, hint)} }

// reportOne reports the result of ArrangeOne.
func (w *Watch) reportOne(ctx context.Context, g *Guest) error {
	r := w.run
	pair, p := g.Spec.Pair, g.Progress
	switch {
	case w.Detach && p.Plan != "": // The leader has started, and the operator does not want to wait.
		if v, err := w.leader.Run(ctx, p.Plan); err == nil && len(v.Run.Moves) == 1 {
			w.onFirstPlan(v.Run.Plan)
		}
		r.ShowDetached(p.Plan)
		return nil
	case len(g.set.All) > 0: // The guest has or had several replicas.
		return w.reportReplicaCount(g)
	case g.IsMet() && g.placedOn == "": // No move was needed.
		showResult(r, pair, wire.ProtectSpec{Pair: pair, Host: g.Spec.Host, Restart: g.Spec.Restart}, w.noteProtected(pair)+" (already)")
	case w.lastAttempt == nil:
	case ft.OnlyMirrored(w.lastAttempt.Run.Pairs, w.lastAttempt.Run.Plan.Moves...):
		line := ""
		if g.IsMet() {
			line = w.noteProtected(pair) + w.took()
		}
		showResult(r, pair, *w.lastAttempt, line)
	default:
		if g.IsMet() {
			r.Record(guestOf(r, pair), w.noteProtected(pair))
		}
		plans.Report(ctx, w.leader, r.Log, *w.lastAttempt)
	}
	if g.IsMet() {
		return nil
	}
	why, remedy := g.WhyUnmet()
	message := why
	if g.Request.Rule == "" { // For a standing rule, the status says which guest cannot be protected.
		message = fmt.Sprintf("%s cannot be protected: %s", cmp.Or(g.Request.Guest, r.Status.Called(pair)), why)
	}
	switch {
	case p.State == ft.RequestUnplaced && g.placedOn == "":
		return NoPlace(message, remedy)
	case p.Open() && w.lastAttempt == nil:
		return exit.New(exit.Unavailable, message, remedy).WithReasons(g.UnmetCodes()...)
	}
	return exit.New(exit.Failed, message, remedy).WithReasons(g.UnmetCodes()...)
}

// reportReplicaCount reports how many replicas the guest of ArrangeOne has.
func (w *Watch) reportReplicaCount(g *Guest) error {
	s, pair := w.run.Status, g.Spec.Pair
	if !g.IsMet() {
		why, remedy := g.WhyUnmet()
		return exit.New(exit.Failed, s.Called(pair)+": "+why, remedy).WithReasons(g.UnmetCodes()...)
	}
	var result any = wire.ProtectSpec{Pair: pair, Host: g.Progress.Host}
	if w.lastAttempt != nil {
		result = *w.lastAttempt
	}
	notes.Voters(w.run.Log, s, pair)
	notes.Failovers(w.run.Log, s, pair)
	showResult(w.run, pair, result, notes.ProtectedBy(s, pair, s.Called(pair), g.set)+w.took())
	return nil
}

// took formats the time since the requests were made, such as " (5s)", for the end of a line.
func (w *Watch) took() string {
	return fmt.Sprintf(" (%v)", max(time.Since(w.began).Round(time.Second), time.Second))
}

// ShortGuest is a guest that has not got the replicas that were requested for it.
type ShortGuest struct{ Name, Why string }

// ShortGuests returns the guests of a watch that has ended whose requests were not met.
func (w *Watch) ShortGuests() (short []ShortGuest) {
	for _, g := range w.Guests {
		if why, _ := g.WhyUnmet(); !g.IsMet() {
			short = append(short, ShortGuest{w.run.Status.Called(g.Spec.Pair), why})
		}
	}
	return short
}

// ErrorIfCancelled returns an error with a hint if an operator has cancelled the plan of the last attempt. w may be nil.
func (w *Watch) ErrorIfCancelled(hint string) error {
	if w == nil || w.lastAttempt == nil || w.lastAttempt.Run.Cancel == nil {
		return nil
	}
	return exit.New(exit.Failed, plans.DescribeCancellation(w.lastAttempt.Run), hint)
}

// FirstHost returns the host of the first replica that the guest was seen to have or to get, or an empty string.
func (g *watched) FirstHost() ft.HostID { return cmp.Or(cmp.Or(g.set.Hosts()...), g.placedOn) }

// IsMet reports whether the guest has its secondary, or all its replicas if it has several. A sync that was in progress when its
// request was withdrawn can still have succeeded.
func (g *watched) IsMet() bool {
	if g.set.Wanted > 0 {
		return g.set.Complete()
	}
	return g.Progress.State == ft.RequestMet || g.placedOn != ""
}

// WhyUnmet returns the reason why the guest did not get its replicas, and what the operator can do.
func (g *watched) WhyUnmet() (why, remedy string) {
	p, set := g.Progress, g.set
	if len(set.All) > 0 {
		p.Why = cmp.Or(p.Why, set.All[len(set.All)-1].Reason) // Replicas that are in sync come first, so the last one has the problem.
	}
	if isAlive(p) {
		why = cmp.Or(p.Waits, p.Why, "the leader cannot create a replica of the guest in its current state")
		return withCount(set, why, p.WaitsHasCount), "the leader keeps trying; see ftctl status; ftctl cancel withdraws the request"
	}
	return withCount(set, p.Why, p.FoundNoHost()), cmp.Or(p.Remedy, "fix the cause, then run ftctl protect again")
}

// UnmetCodes returns the codes of the reason that WhyUnmet gives. The cluster state has only the text of a failed attempt's reason.
func (g *watched) UnmetCodes() []string {
	switch p, all := g.Progress, g.set.All; {
	case isAlive(p) && p.Waits != "":
		return p.WaitsCodes
	case len(all) == 0:
	case p.FoundNoHost():
		return []string{reasons.NoHostForNextReplica.Code}
	case p.Why == "":
		return all[len(all)-1].ReasonCodes
	}
	return nil
}

// withCount prefixes a reason with the number of the guest's replicas, unless the reason has it already.
func withCount(set summary.Set, why string, hasCount bool) string {
	if len(set.All) == 0 || hasCount {
		return why
	}
	return fmt.Sprintf("it has %v; %s", set, why)
}

// noteProtected shows what still keeps a guest whose secondary is in sync from failing over, and returns the sentence for its result.
func (w *Watch) noteProtected(pair string) string {
	s := w.run.Status
	notes.Failovers(w.run.Log, s, pair)
	return s.Called(pair) + " " + notes.ProtectedText(s, pair)
}

// showResult shows the result for a pair's guest, and records its line unless that is empty.
func showResult(r *operation.Run, pair string, v any, line string) {
	r.ShowResult(v, line)
	if line != "" {
		r.Record(guestOf(r, pair), line)
	}
}

// guestOf returns the guest of a pair. The status may not show a new pair yet, which then has the name of its guest.
func guestOf(r *operation.Run, pair string) operation.Guest {
	if guest := operation.GuestOf(r.Status, pair); guest.Name != "" {
		return operation.ScopeOfGuests(guest).Guests[0]
	}
	return operation.GuestNamed(r.Status, pair)
}
