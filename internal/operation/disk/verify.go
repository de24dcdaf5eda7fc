package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Verify is the goal of comparing the replicas of guests with their disks.
type Verify struct {
	operation.Scope
	// The result is empty if the only verification was refused, or if the operation was cancelled. A dry run sets it too.
	operation.Outcome[[]Verified]
	// Several continues if a guest is refused.
	Several bool `json:"several,omitempty"`
	// Stop ends the running verifications instead.
	Stop bool `json:"stop,omitempty"`
	// Overwrite repairs the replicas without saving their version of what differs.
	Overwrite bool `json:"overwrite,omitempty"`

	// all has an entry for each replica. With Stop it has one for each guest, because a guest has only one verification at a time.
	all []*Verified
	// byGuest has the same entries, by the guest's pair.
	byGuest map[string][]*Verified
}

func (g *Verify) String() string {
	if g.Stop {
		return "stop verifying " + g.Names()
	}
	return "verify " + g.Names()
}

// Action implements operation.Goal.
func (g *Verify) Action() string { return operation.ActionVerify }

// Plan is the goal's operation.Planner.
func (g *Verify) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, err error) {
	if g.all == nil || s.Phase != operation.Running {
		err = g.list(s)
	}
	if err == nil && s.Phase != operation.Running {
		err = g.check(ctx, l, s)
	}
	if err != nil {
		return e, err
	}
	e.Question, e.Finish = g.question(), g.finish
	if g.Stop {
		for _, v := range g.all {
			if v.isPending() {
				e.Add(g.stopStep(l, v))
			}
		}
		return e, nil
	}
	e.Stop = func(ctx context.Context, r *operation.Run) error { return g.stopRunning(ctx, l, r) }
	g.adopt(s)
	step := operation.Step{Name: "the verification of " + g.Names(), Guests: g.Guests}
	step.Do = func(ctx context.Context, r *operation.Run) error { return g.compare(ctx, l, r) }
	if g.Overwrite {
		step.Harms = []string{"overwrite what differs on the replicas of " + g.Names()}
	}
	if slices.ContainsFunc(g.all, (*Verified).isRunning) {
		step.Kind = operation.UnderWay
	}
	if !g.isOver(s) {
		e.Add(step)
	}
	return e, nil
}

// isOver reports whether every verification has ended or was refused, and none was cut short by a cancellation.
func (g *Verify) isOver(s *operation.State) bool {
	return !slices.ContainsFunc(g.all, func(v *Verified) bool {
		isCutShort := s.Cancel != nil && v.Verification != nil && v.isIncomplete()
		return v.isOpen() || isCutShort
	})
}

// list sets the entries, none of which has begun.
func (g *Verify) list(s *operation.State) error {
	var all []*Verified
	byGuest := map[string][]*Verified{}
	findPair := s.PairFinder()
	for _, guest := range g.Guests {
		p, err := findPair(guest)
		if err != nil {
			return err
		}
		replicas := ReplicasToVerify(p)
		if g.Stop {
			replicas = []ft.HostID{""}
		}
		for _, host := range replicas {
			v := &Verified{Guest: p.Called(), Pair: p.Name, Replica: host, guest: guest}
			all = append(all, v)
			byGuest[p.Name] = append(byGuest[p.Name], v)
		}
	}
	g.all, g.byGuest = all, byGuest
	return nil
}

// ReplicasToVerify returns the hosts of a guest's replicas. For a guest with a single replica it returns one empty name, so that
// the leader chooses it and the result omits it.
func ReplicasToVerify(p overview.PairStatus) []ft.HostID {
	if len(p.Secondaries) < 2 {
		return []ft.HostID{""}
	}
	return p.SecondaryHosts()
}

// check sends the dry runs of the requests. The admission refuses a single guest of which no replica can be verified, and a dry run
// gets each refusal in its result. A busy host does not count as a refusal, because the run waits for it.
func (g *Verify) check(ctx context.Context, l Leader, s *operation.State) error {
	decides := s.Phase == operation.Admitting && !g.Several
	if !decides && !s.IsDryRun {
		return nil
	}
	var refusals []error
	g.Result = nil
	for _, v := range g.all {
		expected := *v
		_, err := l.Verify(api.DryRun(ctx), g.request(s, v))
		if err != nil && !operation.IsBusy(err) {
			expected.Refused = err.Error()
			if operation.IsPermanent(err) && !IsAgentUnavailable(err) {
				refusals = append(refusals, err)
			}
		}
		g.Result = append(g.Result, expected)
	}
	if decides && len(refusals) == len(g.all) {
		return cmp.Or(refusals...)
	}
	return nil
}

// question asks before verifications that take long, or that may destroy the only good copy of some data.
func (g *Verify) question() string {
	switch guests := phrase.Count(len(g.Guests), "guest"); {
	case g.Overwrite:
		return fmt.Sprintf("Overwrite what differs on the replicas of %s, although it may be the only good copy?", guests)
	case g.Several && !g.Stop:
		return fmt.Sprintf("Read all disks of %s on both hosts?", guests)
	}
	return ""
}

func (g *Verify) request(s *operation.State, v *Verified) wire.VerifyRequest {
	return wire.VerifyRequest{Pair: v.Pair, Replica: v.Replica, Stop: g.Stop, Overwrite: g.Overwrite, By: s.By, Reason: s.Reason}
}

// stopStep returns the step of ftctl verify --stop for one guest.
func (g *Verify) stopStep(l Leader, v *Verified) operation.Step {
	return operation.Step{
		Name: "the end of the verification of " + v.Guest, Kind: operation.Final, Guests: []operation.Guest{v.guest},
		Do: func(ctx context.Context, r *operation.Run) error {
			stopped, err := l.Verify(ctx, g.request(&r.State, v))
			if err == nil {
				v.Verification = &stopped
				r.Record(v.guest, v.describe())
			}
			return err
		},
		OnFailure: operation.FailsFor(v.guest),
	}
}

// record makes the state of all of a guest's verifications its result.
func (g *Verify) record(r *operation.Run, pair string) {
	var parts []string
	hasFailed, hasBegun := false, false
	for _, v := range g.byGuest[pair] {
		v.isRecorded = true
		parts = append(parts, v.describe())
		hasBegun = hasBegun || !v.isPending()
		hasStoppedEarly := r.Cancel == nil && v.isIncomplete()
		hasFailed = hasFailed || v.Verification.Differed() || hasStoppedEarly
	}
	switch guest, line := g.byGuest[pair][0].guest, strings.Join(parts, "; "); {
	case !hasBegun:
		r.RecordIfNone(guest, line)
	case hasFailed:
		r.RecordFailure(guest, errors.New(line))
	default:
		r.Record(guest, line)
	}
}

// finish sets the result, and returns an error unless all replicas were found equal.
func (g *Verify) finish(_ context.Context, r *operation.Run) error {
	var results []Verified
	for _, v := range g.all {
		results = append(results, *v)
		if g.Stop {
			r.RecordIfNone(v.guest, "the verification of "+v.Guest+" was not stopped")
		} else if !v.isRecorded {
			g.record(r, v.Pair)
		}
	}
	isSingle := !g.Several && len(g.all) == 1
	switch {
	case g.Stop:
		g.Result = results
		return nil
	case !g.isOver(&r.State):
		return nil
	case isSingle && g.all[0].err != nil:
		return g.all[0].err
	}
	g.Result = results
	i := slices.IndexFunc(g.all, func(v *Verified) bool { return v.isIncomplete() || v.Verification.Differed() })
	switch {
	case i < 0:
		return nil
	case g.all[i].Verification == nil:
		return exit.New(exit.Failed, g.all[i].Called()+": "+g.all[i].Refused, "")
	}
	err := exit.New(exit.Failed, g.all[i].describe(), "")
	if !slices.ContainsFunc(g.all, (*Verified).isIncomplete) {
		r.Saved.Finding = ledger.TaskErrorOf(operation.FaultOf(err))
		r.Summarize(err.Error())
	}
	return err
}
