package operation

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// This file has what a run stores in its task: marks for the next leader, and results for the operator.

const (
	// doneMax is the number of lines that a task keeps about its latest steps.
	doneMax = 8
	// recordsInterval is how often new results are committed while the operation runs.
	recordsInterval = 5 * time.Second
)

// Record makes a line the operation's latest result for a guest, and lists it among the things that the operation has done. It does not
// show the line. For a line about no single guest, g is zero.
func (r *Run) Record(g Guest, line string) {
	r.done = append(slices.Clone(r.done[max(0, len(r.done)-doneMax+1):]), text.Line(line))
	r.setResult(g, line, false)
}

// Done is like Record, and shows the line.
func (r *Run) Done(g Guest, line string) {
	r.Record(g, line)
	r.Say("%s", line)
}

// RecordFailure makes an error the operation's result for a guest, without showing it.
func (r *Run) RecordFailure(g Guest, err error) { r.setResult(g, OneLine(err.Error()), true) }

// RecordIfNone makes a line the result for a guest that has none. The line does not count among the things that the operation has done.
func (r *Run) RecordIfNone(g Guest, line string) {
	if r.Result(g) == nil {
		r.setResult(g, line, false)
	}
}

// RecordState is like Record, for a line that describes a guest rather than a step. An operation on several guests does not list it
// among the things that it has done.
func (r *Run) RecordState(g Guest, line string) {
	if len(r.Saved.Results) > 1 {
		r.setResult(g, line, false)
		return
	}
	r.Record(g, line)
}

func (r *Run) setResult(g Guest, line string, failed bool) {
	r.isUnstored = true
	result := wire.GuestResult{Guest: g.Name, UUID: g.UUID, Text: text.Line(line), Failed: failed}
	switch i := r.indexOfResult(g); {
	case g == Guest{}:
	case i >= 0:
		r.Saved.Results[i] = result
	default:
		r.Saved.Results = append(r.Saved.Results, result)
	}
}

// Summarize replaces the lines that were recorded about the steps with one line, which the event about the operation's end then has too.
// The results for the guests stay.
func (r *Run) Summarize(line string) {
	r.done = nil
	r.Record(Guest{}, line)
}

// RecordSummary is like Summarize, except that an operation that was cancelled or has failed keeps the lines about its steps.
func (r *Run) RecordSummary(line string) {
	if r.IsEnding() {
		r.Record(Guest{}, line)
		return
	}
	r.Summarize(line)
}

// Update returns the update of the task that stores what the run has saved and recorded.
func (r *Run) Update() ledger.Task {
	return ledger.Task{ID: r.TaskID(), State: JSON(r.Saved), Done: r.done}
}

// Save commits Saved and the results to the ledger.
func (r *Run) Save(ctx context.Context) error { return r.store(ctx, nil) }

func (r *Run) store(ctx context.Context, released []Guest) error {
	r.isUnstored, r.storedAt = false, time.Now()
	update := r.Update()
	update.Released = r.releasing(released)
	return r.executor.Store(ctx, update)
}

// storeRecords commits new results, unless it has just done so.
func (r *Run) storeRecords(ctx context.Context) {
	if r.isUnstored && time.Since(r.storedAt) > recordsInterval {
		_ = r.Save(ctx) // The end of the task stores the results again.
	}
}

// MarkBegun saves that a request which must not be repeated is about to be sent for some guests. See State.HasBegun.
func (r *Run) MarkBegun(ctx context.Context, guests ...Guest) error {
	before := r.Saved.Begun
	r.Saved.Begun = slices.Concat(before, keysOf(guests))
	err := r.Save(ctx)
	if err != nil {
		r.Saved.Begun = before
	}
	return err
}

// SendMarked calls MarkBegun, and then sends a request. It removes the mark again if the request has certainly begun nothing, so that
// nobody completes the work after a cancellation. The mark of an earlier request stays.
func (r *Run) SendMarked(ctx context.Context, g Guest, send func() error) error {
	if r.HasBegun(g) {
		return send()
	}
	before := r.Saved.Begun
	if err := r.MarkBegun(ctx, g); err != nil {
		return err
	}
	err := send()
	if IsBusy(err) || IsWaitedFor(err) || ft.NotApplied(err) {
		r.Saved.Begun = before
		_ = r.Save(ctx) // With the mark, a new leader only assumes that the request may have had an effect.
	}
	return err
}

// MarkFinished saves that the operation is done with some guests, and releases them. See State.HasFinished.
func (r *Run) MarkFinished(ctx context.Context, guests ...Guest) error {
	r.Saved.Finished = append(r.Saved.Finished, keysOf(guests)...)
	return r.store(ctx, guests)
}

// Release ends the claims on some guests, so that neither this leader nor a later one touches them again.
func (r *Run) Release(ctx context.Context, guests ...Guest) error {
	return r.executor.Store(ctx, ledger.Task{ID: r.TaskID(), Released: r.releasing(guests)})
}

func (r *Run) releasing(guests []Guest) []string {
	for _, g := range guests {
		r.releasedHere[g.Key()] = true
	}
	return keysOf(guests)
}

func keysOf(guests []Guest) (keys []string) {
	for _, g := range guests {
		keys = append(keys, g.Key())
	}
	return keys
}
