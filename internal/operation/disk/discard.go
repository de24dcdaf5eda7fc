package disk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Discard is the goal of deleting stale copies.
type Discard struct {
	operation.Scope
	operation.Outcome[Discarded]
	Copies []overview.StaleCopy `json:"copies"` // the copies as they were shown, one for each guest of the scope
	// OnlySafe deletes only the copies that are still safe to delete, and continues if one is refused.
	OnlySafe bool `json:"only_safe,omitempty"`

	isSent bool // isSent is true if a request for the next copy has failed, and may still have deleted it.
}

// Discarded is the result of a Discard.
type Discarded struct {
	Deleted []overview.StaleCopy `json:"deleted"`
	Kept    []overview.StaleCopy `json:"kept"` // the copies that were refused, each with the reason
}

// DiscardOf returns the goal of deleting some copies.
func DiscardOf(copies ...overview.StaleCopy) *Discard {
	goal := &Discard{Copies: copies}
	for _, c := range copies {
		goal.Guests = append(goal.Guests, guestOf(c))
	}
	return goal
}

func guestOf(c overview.StaleCopy) operation.Guest {
	return operation.Guest{UUID: c.UUID, Name: c.Name}
}

func (g *Discard) String() string {
	if len(g.Copies) == 1 {
		return "delete " + phrase.StaleCopy(g.Copies[0])
	}
	return "delete the stale copies of " + g.Names()
}

// Action implements operation.Goal.
func (g *Discard) Action() string { return operation.ActionDiscard }

// NamedCopy returns the copy that the operator has named, and its host, which the leader asks for the copy's current name. The host is
// empty if the operator has named no copy.
func (g *Discard) NamedCopy() (operation.Guest, ft.HostID) {
	if g.OnlySafe || len(g.Copies) == 0 {
		return operation.Guest{}, ""
	}
	return guestOf(g.Copies[0]), g.Copies[0].Host
}

// DescribeDeletion says what the deletion of a copy deletes.
func DescribeDeletion(c overview.StaleCopy) string {
	if c.ForeignFile != "" {
		return fmt.Sprintf("the old copy of %s on %s (but not the file %s)", c.Name, c.Host, c.ForeignFile)
	}
	return phrase.StaleCopy(c)
}

// Plan is the goal's operation.Planner.
func (g *Discard) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	e.Finish = g.finish
	for _, c := range g.remaining() {
		e.Add(g.step(l, c))
		if s.Phase == operation.Running {
			break
		}
	}
	switch {
	case len(e.Steps) == 0:
	case s.Phase == operation.Running:
		if g.isGone(s, g.remaining()[0]) { // The step only reports the deletion.
			e.Steps[0].Kind = operation.Closing
		}
	case g.OnlySafe:
		e.Question = fmt.Sprintf("Delete %s? No acknowledged write is lost.", phrase.CountOf(len(g.Copies), "stale copy", "stale copies"))
	case s.Phase == operation.Admitting:
		_, err := g.send(api.DryRun(ctx), l, s, g.Copies[0])
		return e, err
	default:
		c := g.Copies[0]
		e.Log().Note(phrase.StaleCopy(c), c.Reason)
		if c.Snapshots {
			e.Log().Note(c.Name, "the images that have snapshots are not deleted, and ftctl status lists them afterwards")
		}
		e.Question = fmt.Sprintf("Delete %s?", DescribeDeletion(c))
	}
	return e, nil
}

func (g *Discard) remaining() []overview.StaleCopy {
	return g.Copies[len(g.Result.Deleted)+len(g.Result.Kept):]
}

func (g *Discard) step(l Leader, c overview.StaleCopy) operation.Step {
	what := fmt.Sprintf("the stale copy of %s on %s", c.Name, c.Host)
	harm := "delete " + what
	if c.Unique {
		harm += ", which has writes that no other copy has"
	} else if !c.Safe {
		harm += ", which is not known to be safe"
	}
	step := operation.Step{Name: "the deletion of " + what, Kind: operation.Final, Guests: []operation.Guest{guestOf(c)}, Harms: []string{harm}}
	step.Do = func(ctx context.Context, r *operation.Run) (err error) {
		if !g.isGone(&r.State, c) {
			g.isSent = true
			if c.KeptImages, err = g.send(ctx, l, &r.State, c); err != nil {
				return err
			}
		}
		g.isSent = false
		g.Result.Deleted = append(g.Result.Deleted, c)
		addResult(r, c, phrase.StaleCopy(c)+" was deleted", false)
		return nil
	}
	step.OnFailure = func(r *operation.Run, err error) error {
		addResult(r, c, err.Error(), true)
		if !g.OnlySafe {
			return err
		}
		g.isSent = false
		c.Reason = text.Unchained(err.Error())
		g.Result.Kept = append(g.Result.Kept, c)
		return nil
	}
	return step
}

// send deletes a copy, unless it is worth more than when it was shown. It returns the images that the host has kept.
func (g *Discard) send(ctx context.Context, l Leader, s *operation.State, shown overview.StaleCopy) (keptImages []string, _ error) {
	if now := FindCopy(&s.Status, shown.UUID, shown.Host); now != nil {
		isNoLongerSafe := shown.Safe && !now.Safe
		if isNoLongerSafe || now.Unique && !shown.Unique {
			return shown.KeptImages, operation.ChangedSince("%s has changed; %s", phrase.StaleCopy(*now), now.Reason)
		}
	}
	removed, err := l.Discard(ctx, wire.DiscardRequest{UUID: shown.UUID, Host: shown.Host, OnlySafe: g.OnlySafe, By: s.By})
	return removed.KeptImages, err
}

// isGone reports whether an earlier request of the operation has deleted a copy. Only a host that reports can show that.
func (g *Discard) isGone(s *operation.State, c overview.StaleCopy) bool {
	if !s.IsResumed && !g.isSent {
		return false
	}
	host := s.Status.HostsByName()[c.Host]
	return host != nil && host.State == ft.StateAlive && FindCopy(&s.Status, c.UUID, c.Host) == nil
}

// FindCopy returns the stale copy on a host that has the given name or UUID, or nil. There is at most one, because libvirt requires both
// to be unique on a host.
func FindCopy(s *overview.Status, name string, host ft.HostID) *overview.StaleCopy {
	for i := range s.StaleCopies {
		if c := &s.StaleCopies[i]; c.Host == host && (c.Name == name || c.UUID == name) {
			return c
		}
	}
	return nil
}

// addResult adds a line about one copy to the result for its guest, which may have several.
func addResult(r *operation.Run, c overview.StaleCopy, line string, failed bool) {
	key := fmt.Sprintf("%s %s %t", c.UUID, c.Host, failed)
	if slices.Contains(r.Saved.ListedCopies, key) { // An earlier leader has recorded it.
		return
	}
	r.Saved.ListedCopies = append(r.Saved.ListedCopies, key)
	if earlier := r.Result(guestOf(c)); earlier != nil {
		line, failed = earlier.Text+"; "+line, failed || earlier.Failed
	}
	if failed {
		r.RecordFailure(guestOf(c), errors.New(line))
	} else {
		r.Record(guestOf(c), line)
	}
}

func (g *Discard) finish(_ context.Context, r *operation.Run) error {
	for _, c := range g.remaining() {
		r.RecordIfNone(guestOf(c), phrase.StaleCopy(c)+" was not deleted")
	}
	if g.Result.Deleted == nil {
		g.Result.Deleted = []overview.StaleCopy{}
	}
	if failed := len(g.Result.Kept); failed > 0 {
		return exit.New(exit.Failed, phrase.CountOf(failed, "stale copy", "stale copies")+" could not be deleted", "")
	}
	return nil
}
