package protect

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
)

// Unprotect is the goal of ending the protection of guests. A guest that has none is exempted from the standing rules.
type Unprotect struct {
	operation.Scope
	operation.Outcome[UnprotectResult]
	// Several continues if a guest is refused.
	Several bool `json:"several,omitempty"`

	// Checked is the response to the dry run for the last guest. It is not set with Several.
	Checked wire.Unprotected `json:"-"`

	finder
	// removals has an entry for each guest, from the first plan on. Its Pair has no name as long as the guest is not known to have one.
	removals []*Removal
}

// UnprotectResult is the result of an Unprotect.
type UnprotectResult struct {
	Remaining []overview.PairStatus `json:"remaining"` // Remaining has those of several guests that are still protected.
	Exempted  bool                  `json:"exempted"`  // Exempted is true if a guest without protection was exempted.
}

func (g *Unprotect) String() string { return "unprotect " + g.Names() }

// Action implements operation.Goal.
func (g *Unprotect) Action() string { return operation.ActionUnprotect }

// Summary says how many of several guests are no longer protected.
func (g *Unprotect) Summary() string {
	return fmt.Sprintf("%d of %s no longer protected", len(g.Guests)-len(g.Result.Remaining), phrase.Count(len(g.Guests), "guest"))
}

// Plan is the goal's operation.Planner.
func (g *Unprotect) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if g.removals == nil {
		g.begin(s)
	}
	e.Finish = g.finish
	g.listRemaining(s)
	for _, m := range g.removals {
		if m.HasEnded || !s.Holds(m.Guest) {
			continue
		}
		if err := g.addStep(ctx, l, s, m, &e); err != nil {
			return e, err
		}
		if s.Phase == operation.Running && len(e.Steps) > 0 {
			break
		}
	}
	if s.Phase == operation.Previewing {
		g.preview(ctx, l, s, &e)
	}
	return e, nil
}

func (g *Unprotect) begin(s *operation.State) {
	findPair := s.PairFinder()
	for i, guest := range g.Guests {
		m := &Removal{Guest: guest, Detach: g.Detach}
		m.OnEnd = func(r *operation.Run, err error) error { return g.report(r, i, err) }
		if g.Several {
			m.Pair, _ = findPair(guest) // A guest that is not found has no protection left to end.
		}
		g.removals = append(g.removals, m)
	}
}

// addStep adds the next step for one guest, if it needs one.
func (g *Unprotect) addStep(ctx context.Context, l Leader, s *operation.State, m *Removal, e *operation.Effect) error {
	if g.Several || m.Response != nil {
		if m.Pair.Name != "" {
			e.Add(m.Step(ctx, l, s))
		}
		return nil
	}
	found, p, err := s.Find(m.Guest)
	if p == nil || !s.IsResumed { // Otherwise the removal itself finds out whether an earlier leader has committed it.
		found, p, err = g.find(s, m.Guest)
	}
	switch {
	case err != nil:
		return err
	case p == nil && m.Guest.Pair != "" && s.Phase == operation.Running: // An earlier run has ended the protection.
		m.Pair, g.Checked = overview.PairStatus{}, wire.Unprotected{Host: found.Host}
		return nil
	case p == nil:
		return g.addExemption(ctx, l, s, m, found, e)
	}
	m.Pair = *p
	e.Add(m.Step(ctx, l, s))
	if s.Phase != operation.Running {
		g.Checked, err = l.Unprotect(api.DryRun(ctx), wire.UnprotectRequest{Pair: p.Name})
	}
	return err
}

// addExemption adds the step that keeps a standing rule from protecting a guest that has no protection yet.
func (g *Unprotect) addExemption(ctx context.Context, l Leader, s *operation.State, m *Removal, guest overview.GuestStatus, e *operation.Effect) error {
	if guest.Rule == nil {
		return nil
	}
	request := wire.RuleRequest{Exempt: guest.UUID, By: s.By, Reason: s.Reason}
	if checked, err := l.ChangeRules(api.DryRun(ctx), request); err != nil || !checked.Changed {
		return err
	}
	step := operation.Step{Name: "the exemption of " + m.Guest.Name + " on " + string(guest.Host), Guests: []operation.Guest{m.Guest}}
	step.Do = func(ctx context.Context, r *operation.Run) error {
		result, err := l.ChangeRules(ctx, request)
		m.HasEnded = err == nil
		if m.HasEnded {
			g.Result.Exempted = g.Result.Exempted || result.Changed
			r.Record(m.Guest, m.Guest.Name+" is exempt from rules")
		}
		return err
	}
	e.Add(step)
	return nil
}

func (g *Unprotect) preview(ctx context.Context, l Leader, s *operation.State, e *operation.Effect) {
	var pairs []overview.PairStatus
	for _, m := range g.removals {
		if m.Pair.Name != "" {
			pairs = append(pairs, m.Pair)
		}
	}
	if len(pairs) == 0 {
		return
	}
	e.Question = fmt.Sprintf("Delete %s?", DescribeDeletion(pairs[0]))
	if g.Several {
		e.Question = fmt.Sprintf("Delete the replicas of %s, with their disks?", phrase.Count(len(pairs), "guest"))
	} else if s.IsUnwatched {
		e.Log().Say("this deletes %s", DescribeDeletion(pairs[0]))
	}
	notes.Restarts(e.Log(), pairs...)
	NoteRemovals(ctx, l, e.Log(), &s.Status, pairs...)
	if g.Checked.HostAway {
		e.Log().Note(pairs[0].Called(), fmt.Sprintf("its host, %s, is not responding. Without protection it cannot be failed over", g.Checked.Host))
	}
}

// report shows the result of the removal with index i. It returns the removal's error, unless the other guests are still to be tried.
func (g *Unprotect) report(r *operation.Run, i int, err error) error {
	m := g.removals[i]
	switch name := m.Pair.Called(); {
	case !g.Several && err != nil:
		return err
	case !g.Several:
		r.ShowResult(m.Response, m.String())
	case m.Response == nil:
		r.Say("%s is still protected: %v", name, err)
	case m.Response.HostAway:
		r.Say("%s (%d of %d)", m, i+1, len(g.Guests))
	case m.Response.Unfinished != "":
		r.Say("%s", m)
	default:
		r.Say("%s is an ordinary guest again (%d of %d)", name, i+1, len(g.Guests))
	}
	return nil
}

// listRemaining updates the list of those of several guests whose removal is not complete.
func (g *Unprotect) listRemaining(s *operation.State) {
	if !g.Several || s.Phase != operation.Running {
		return
	}
	g.Result.Remaining = []overview.PairStatus{}
	for _, m := range g.removals {
		isComplete := m.Response != nil && (m.Response.HostAway || m.Response.Unfinished == "")
		if m.Pair.Name != "" && !isComplete {
			g.Result.Remaining = append(g.Result.Remaining, m.Pair)
		}
	}
}

// finish gives a result to the guests that this run has not changed.
func (g *Unprotect) finish(_ context.Context, r *operation.Run) (err error) {
	for _, m := range g.removals {
		switch guest := m.Guest; {
		case m.HasEnded || m.Response != nil:
		case !r.Holds(guest):
			err = operation.LeftAlone(guest)
			r.RecordFailure(guest, err)
		case m.Pair.Name != "" || r.WantsProtection(guest.UUID):
			r.Record(guest, guest.Name+" is still protected")
		case guest.Pair != "" && !g.Several:
			r.ShowResult(wire.Unprotected{Pair: guest.Pair, UUID: guest.UUID, Host: g.Checked.Host}, guest.Name+" is no longer protected")
			fallthrough
		case guest.Pair != "":
			r.Record(guest, guest.Name+" is no longer protected")
		}
	}
	if !g.Several {
		return err
	}
	r.RecordSummary(g.Summary())
	if len(g.Result.Remaining) > 0 {
		return exit.New(exit.Failed, "some guests are still protected", "fix the problems above, and try again; ftctl guests shows what each guest is waiting for")
	}
	return nil
}
