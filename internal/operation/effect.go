package operation

import (
	"context"
	"slices"

	"ftagent/internal/ft/wire"
)

// Planner works out what remains to be done for a goal, or refuses it. It changes nothing in the cluster, and never waits: if it cannot
// answer yet, it returns the error of [Again]. Beside an error, the effect still has Stop and the steps of the kind Closing.
type Planner func(ctx context.Context, s *State) (Effect, error)

// Effect is what a goal would still do.
type Effect struct {
	// Steps is empty once the goal is reached. Only the first step must be exact, because the goal is planned again after it.
	Steps []Step
	// Remarks are the announcements and warnings of a preview, and Question is what the operator must confirm, if anything.
	Remarks  []wire.Remark
	Question string
	// Stop ends the work that the goal has begun in the cluster, such as a plan. It is called once, as soon as a cancellation asks for
	// that, and must not wait. It may be nil.
	Stop func(ctx context.Context, r *Run) error
	// Finish is called after the last step, also of a cancelled operation. It reports what no step has reported. Its error is the
	// result of a goal that has no steps left. It may be nil.
	Finish func(ctx context.Context, r *Run) error
}

// Log returns a Log that adds to the effect's remarks.
func (e *Effect) Log() Log {
	return func(remark wire.Remark) { e.Remarks = append(e.Remarks, remark) }
}

// Add appends steps.
func (e *Effect) Add(steps ...Step) { e.Steps = append(e.Steps, steps...) }

// ShowResultsAsText makes the effect's steps show their results only as text. The command's machine-readable output then consists of its
// final result.
func (e *Effect) ShowResultsAsText() {
	for i := range e.Steps {
		do := e.Steps[i].Do
		e.Steps[i].Do = func(ctx context.Context, r *Run) error {
			log := r.Log
			defer func() { r.Log = log }()
			r.Log = func(remark wire.Remark) {
				if remark.Kind != wire.RemarkResult {
					log(remark)
				} else if remark.Text != "" {
					log.Say("%s", remark.Text)
				}
			}
			return do(ctx, r)
		}
	}
}

// Harms returns the harms of all steps, sorted. The result is not nil.
func (e *Effect) Harms() []string {
	harms := []string{}
	for i := range e.Steps {
		harms = append(harms, e.Steps[i].Harms...)
	}
	slices.Sort(harms)
	return slices.Compact(harms)
}

// CheckConfirmed refuses the first of some harms that is not among the confirmed ones. If confirmed is nil, the harms were not
// recorded, and only the goal itself says what was confirmed.
func CheckConfirmed(harms, confirmed []string) error {
	if confirmed == nil {
		return nil
	}
	confirmed = slices.Sorted(slices.Values(confirmed))
	for _, harm := range harms {
		if _, isConfirmed := slices.BinarySearch(confirmed, harm); !isConfirmed {
			return ChangedSince("the operation would now %s, which was not confirmed", harm)
		}
	}
	return nil
}

// Fingerprint returns a text that differs for two effects if the operator must confirm them separately.
func Fingerprint(goal Goal, e Effect) string {
	parts := []any{goal.String(), goal.Claimed().Claims(), e.Harms()}
	for i := range e.Steps {
		parts = append(parts, e.Steps[i].Name)
	}
	return JSON(parts)
}

// Step is one piece of work.
type Step struct {
	// Name is a noun phrase, such as "the switchover of web to host-b". It has nothing that changes over time, such as an amount of data.
	Name string
	Kind Kind
	// Guests are the guests that the step changes. The step is left alone once a newer request has taken all of them.
	Guests []Guest
	// Harms say what the step deletes, overwrites or stops, such as "delete the images of web on host-c". A run refuses a step with a
	// harm that the effect did not have when it was confirmed.
	Harms []string
	// Do sends the step's requests, and then waits with Run.AwaitWork until the state shows their result, so that the next plan no longer
	// has the step. It sends no further request after that wait. To have the step repeated, it returns the error of Again.
	Do func(ctx context.Context, r *Run) error
	// OnFailure gets the error with which the step has failed for good. The operation continues if it returns nil. It may be nil.
	OnFailure func(r *Run, err error) error
}

// Kind says what a cancellation does to a step.
type Kind int

const (
	// Stoppable begins work that Effect.Stop can end early.
	Stoppable Kind = iota
	// Final begins work that cannot be stopped. It is not begun after a cancellation, and is watched to its end otherwise.
	Final
	// UnderWay only watches stoppable work that has already begun, so it is taken after a cancellation too.
	UnderWay
	// Closing completes work that cannot be stopped, or undoes work. It is taken after a cancellation or a failure too.
	Closing
)

// CanBeStopped reports whether a cancellation ends a step of this kind early.
func (k Kind) CanBeStopped() bool { return k == Stoppable || k == UnderWay }

func (k Kind) beginsWork() bool { return k == Stoppable || k == Final }

// FailsFor returns a Step.OnFailure that makes the error the result for a guest, and ends the operation.
func FailsFor(g Guest) func(*Run, error) error {
	return func(r *Run, err error) error {
		r.RecordFailure(g, err)
		return err
	}
}

// Failing returns a step that fails with err. It stands for the work on one of several guests that is refused, so that OnFailure can
// let the others continue.
func Failing(g Guest, err error) Step {
	return Step{Name: "the work on " + g.Name, Guests: []Guest{g}, Do: func(context.Context, *Run) error { return err }}
}
