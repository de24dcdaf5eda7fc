package apply

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/protect"
	"ftagent/internal/operation/replicas"
)

// work has the differences between a file and the cluster, and remembers which of them a run has removed. If the change for one line
// fails, the run records that and continues with the others.
type work struct {
	desired.Plan
	goal   *File
	leader Leader
	refs   map[string]operation.Guest // refs has the guests of the goal, by UUID.

	stages   []stage // stages is nil before the first plan.
	replicas replicas.Work
}

// stage returns the next step for one part of the file, or nil if that part is done.
type stage func(context.Context, *operation.State) *operation.Step

func newWork(goal *File, l Leader, plan desired.Plan) *work {
	w := &work{Plan: plan, goal: goal, leader: l, refs: map[string]operation.Guest{}}
	for _, guest := range goal.Guests {
		w.refs[guest.UUID] = guest
	}
	return w
}

// refOf returns the guest of a step as the goal has it.
func (w *work) refOf(step desired.GuestStep) operation.Guest {
	return cmp.Or(w.refs[step.Current.UUID], operation.Guest{UUID: step.Current.UUID, Name: step.Current.Name, Pair: step.Current.Pair})
}

// steps returns one step for each stage that is not done. A run gets only the first.
func (w *work) steps(ctx context.Context, s *operation.State) (steps []operation.Step, _ error) {
	if w.stages == nil {
		batches, err := w.replicaStages(ctx, s)
		if err != nil {
			return nil, err
		}
		w.stages = slices.Concat(
			[]stage{
				w.sending("the new settings", w.settingRequests(s)),
				// Rules must not protect a guest that the file exempts.
				w.sending("the exemptions and the removal of rules", w.ruleRequests(s, slices.Concat(w.Exemptions, w.RemovedRules))),
			},
			w.removalStages(s), // This frees capacity for the new replicas.
			[]stage{w.sending("the new groups and pairs", w.groupAndPairRequests()), w.changingProtectedGuests(s)},
			batches,
			// Rules come last, or they could protect a listed guest with their own values while other guests are being copied.
			[]stage{w.finishingGuests(), w.sending("the new rules", w.ruleRequests(s, w.SetRules))},
		)
	}
	for i, next := range w.stages {
		step := next(ctx, s)
		if step != nil && s.Phase == operation.Running {
			w.stages = w.stages[i:]
			return []operation.Step{*step}, nil
		} else if step != nil {
			steps = append(steps, *step)
		}
	}
	return steps, nil
}

// request is the request for one line of the file. It can be sent as a dry run.
type request struct {
	line  int
	guest operation.Guest // guest is zero unless the request changes a guest of the goal.
	// send returns warnings about the change.
	send func(context.Context) (warnings []string, _ error)
	// isEssential is true if later changes rely on the request, so that its failure ends the operation.
	isEssential bool
	// mayBeHelped is true if an earlier request may free one of its guests, which a dry run does not show.
	mayBeHelped bool
	// placesReplica is true if the result depends on the placement policy and on the free capacity.
	placesReplica bool
}

// sending returns the stage that sends some requests, one after another.
func (w *work) sending(name string, requests []request) stage {
	step := &operation.Step{Name: name, Do: func(ctx context.Context, r *operation.Run) error {
		for ; len(requests) > 0; requests = requests[1:] {
			next := requests[0]
			if err := replicas.CheckMayBegin(r, operation.Guest{}); err != nil {
				return err
			}
			_, err := next.send(ctx)
			if err != nil && next.isEssential {
				return client.UnknownOutcome(ctx, err)
			}
			if err := w.record(ctx, r, next, err); err != nil {
				return err
			}
		}
		return nil
	}}
	return func(context.Context, *operation.State) *operation.Step {
		if len(requests) == 0 {
			return nil
		}
		return step
	}
}

// record stores the result of a request. It returns the request's error if the remaining requests would fail too.
func (w *work) record(ctx context.Context, r *operation.Run, sent request, err error) error {
	if err == nil && sent.guest == (operation.Guest{}) {
		r.Record(sent.guest, w.goal.Name+":"+strconv.Itoa(sent.line)+" was applied")
	} else if err == nil {
		r.Record(sent.guest, sent.guest.Name+" has the new settings")
	}
	return w.fail(ctx, r, sent.line, sent.guest, err)
}

// fail adds the failure of a line to the result, and ignores nil. It returns the error instead if the remaining changes would fail too.
func (w *work) fail(ctx context.Context, r *operation.Run, line int, guest operation.Guest, err error) error {
	if err == nil || errors.Is(err, operation.ErrStopped) {
		return err
	}
	problem, isAboutLine := problemOf(line, err)
	if !isAboutLine {
		return client.UnknownOutcome(ctx, err)
	}
	r.RecordFailure(guest, err)
	w.goal.Result.Failed = append(w.goal.Result.Failed, problem)
	return nil
}

func (w *work) settingRequests(s *operation.State) []request {
	if w.SettingsLine == 0 {
		return nil
	}
	change := w.Settings
	change.By, change.Reason = s.By, s.Reason
	return []request{{line: w.SettingsLine, isEssential: true, send: func(ctx context.Context) ([]string, error) {
		resp, err := w.leader.ChangeConfig(ctx, change)
		return resp.Warnings, err
	}}}
}

func (w *work) ruleRequests(s *operation.State, steps []desired.RuleStep) (all []request) {
	changesPolicy := w.changesPolicy()
	for _, step := range steps {
		change := step.Request
		change.By, change.Reason = s.By, s.Reason
		exempts := change.Exempt != "" || change.ExemptPatterns != nil // A rule that is set later would protect the guest.
		send := func(ctx context.Context) ([]string, error) {
			resp, err := w.leader.ChangeRules(ctx, change)
			return w.warnOfUnlistedMatches(resp), err
		}
		all = append(all, request{line: step.Line, send: send, isEssential: exempts, placesReplica: change.Set != nil && changesPolicy})
	}
	return all
}

func (w *work) groupAndPairRequests() (all []request) {
	for i, step := range w.Groups {
		send := func(ctx context.Context) ([]string, error) {
			if step.Action == desired.Remove {
				return nil, w.leader.UnsetGroup(ctx, step.Request.Name)
			}
			return nil, w.leader.SetGroup(ctx, step.Request)
		}
		all = append(all, request{line: step.Line, send: send, mayBeHelped: i > 0 && w.Groups[0].Action != desired.Add})
	}
	for i, step := range w.Pairs {
		send := func(ctx context.Context) ([]string, error) {
			if step.Action == desired.Remove {
				return nil, w.leader.UnsetPair(ctx, step.Request.Name)
			}
			return nil, w.leader.SetPair(ctx, step.Request)
		}
		all = append(all, request{line: step.Line, send: send, mayBeHelped: i > 0 && w.Pairs[0].Action == desired.Remove})
	}
	return all
}

// removalStages returns a stage for each guest whose protection ends.
func (w *work) removalStages(s *operation.State) (stages []stage) {
	pairs := replicas.PairsIn(&s.Status)
	for _, step := range w.Unprotected {
		m := &protect.Removal{Guest: w.refOf(step), Pair: *pairOf(pairs, step), Detach: w.goal.Detach}
		stages = append(stages, func(ctx context.Context, s *operation.State) *operation.Step {
			if m.HasEnded || w.failIfTaken(s, step.Entry.Line, m.Guest) {
				m.HasEnded = true
				return nil
			}
			m.OnEnd = func(r *operation.Run, err error) error {
				if err == nil {
					r.Say("%s", m)
				}
				return w.fail(ctx, r, step.Entry.Line, m.Guest, err)
			}
			return new(m.Step(ctx, w.leader, s))
		})
	}
	return stages
}

// failIfTaken counts a line as failed if a newer request has taken its guest, and reports whether it has.
func (w *work) failIfTaken(s *operation.State, line int, guest operation.Guest) bool {
	if s.Holds(guest) {
		return false
	}
	problem, _ := problemOf(line, operation.LeftAlone(guest))
	w.goal.Result.Failed = append(w.goal.Result.Failed, problem)
	return true
}

// pairOf returns the status of the pair of a step's guest, or nil if the guest is not protected. It has only a name if no host reports it.
func pairOf(pairs replicas.Pairs, step desired.GuestStep) *overview.PairStatus {
	if !step.Current.IsProtected() {
		return nil
	}
	return cmp.Or(pairs.Of(operation.Guest{Pair: step.Current.Pair}), &overview.PairStatus{Name: step.Current.Pair})
}
