package apply

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/replicas"
)

// This file changes guests that are already protected, except for their numbers of replicas. Start orders and hosts are only in the cluster
// state, so one request changes them for all guests. The separation and autostart are in each guest's metadata, and need a request each.

// protectsNewGuests reports whether the work begins the protection of a guest.
func (w *work) protectsNewGuests() bool {
	return slices.ContainsFunc(w.Guests, func(step desired.GuestStep) bool { return !step.Current.IsProtected() })
}

// protectedSteps returns a new list with the steps for the guests that are protected.
func protectedSteps(plan desired.Plan) []desired.GuestStep {
	return slices.DeleteFunc(slices.Clone(plan.Guests), func(step desired.GuestStep) bool { return !step.Current.IsProtected() })
}

// guestChanges has the requests for some protected guests that are still to be sent.
type guestChanges struct {
	metadata []request
	bulk     []bulkChange
}

// bulkChange is one guest's part of the request for all guests.
type bulkChange struct {
	request
	change wire.GuestChange
}

// changingProtectedGuests returns the stage that precedes the requests for replicas, so that new replicas respect the new values.
func (w *work) changingProtectedGuests(s *operation.State) stage {
	steps := protectedSteps(w.Plan)
	if w.protectsNewGuests() { // A start order can name only protected guests, so it is left to finishingGuests.
		for i := range steps {
			steps[i].Start.After = nil
		}
	}
	changes := w.changesFor(s, steps)
	return func(context.Context, *operation.State) *operation.Step {
		return w.changeGuests("the new settings of the protected guests", changes)
	}
}

// finishingGuests returns the stage with the changes that had to wait for the protection of new guests. It compares the file with the
// cluster again, because a rule or an earlier protection may have given such a guest other values.
func (w *work) finishingGuests() stage {
	var changes *guestChanges
	if !w.protectsNewGuests() {
		changes = &guestChanges{}
	}
	return func(ctx context.Context, s *operation.State) *operation.Step {
		const name = "the settings of the new guests"
		if changes == nil && s.Phase != operation.Running {
			return &operation.Step{Name: name}
		}
		if changes == nil {
			remaining, problems, err := w.goal.compare(ctx, w.leader, s)
			if err != nil {
				err = operation.AgainIf(operation.IsTransient, err, operation.PairChangeTimeout)
				return &operation.Step{Name: name, Do: func(context.Context, *operation.Run) error { return err }}
			}
			if len(problems) > 0 { // Another command has changed a guest in the meantime.
				w.goal.Result.Failed, remaining = append(w.goal.Result.Failed, problems...), desired.Plan{}
			}
			w.goal.failNewSkips(linesOf(w.Skipped), remaining.Skipped)
			changes = w.changesFor(s, protectedSteps(remaining))
		}
		return w.changeGuests(name, changes)
	}
}

// changesFor returns the requests for the steps of some protected guests.
func (w *work) changesFor(s *operation.State, steps []desired.GuestStep) *guestChanges {
	c := &guestChanges{}
	for _, step := range steps {
		change := wire.GuestChange{Pair: step.Current.Pair, UUID: step.Current.UUID, Start: step.Start, Hosts: step.Hosts}
		if step.SetsSettings() { // The allowed hosts must fit the separation, so the leader gets both together.
			c.metadata, change.Hosts = append(c.metadata, w.settingsRequest(s, step)), ft.HostsSpec{}
		}
		if step.Autostart != nil {
			c.metadata = append(c.metadata, w.autostartRequest(s, step))
		}
		if change.Start == (ft.StartSpec{}) && change.Hosts == (ft.HostsSpec{}) {
			continue
		}
		line := step.Entry.Line
		if change.Hosts.Allowed != nil {
			line = step.Entry.Options.AllowedLine
		}
		c.bulk = append(c.bulk, bulkChange{request{line: line, guest: w.refOf(step)}, change})
	}
	return c
}

func (w *work) settingsRequest(s *operation.State, step desired.GuestStep) request {
	change := wire.ProtectRequest{Guest: step.Current.Name, OptionsChange: ft.OptionsChange{SettingsSpec: step.SettingsSpec, Hosts: step.Hosts}, By: s.By}
	return request{line: step.Entry.Line, guest: w.refOf(step), send: func(ctx context.Context) ([]string, error) {
		_, err := w.leader.ChangeProtection(ctx, change)
		return nil, err
	}}
}

func (w *work) autostartRequest(s *operation.State, step desired.GuestStep) request {
	change := wire.PowerRequest{Pair: step.Current.Pair, Do: wire.PowerNoAutostart, By: s.By}
	if *step.Autostart {
		change.Do = wire.PowerAutostart
	}
	return request{line: step.Entry.Autostart.Line, guest: w.refOf(step), send: func(ctx context.Context) ([]string, error) {
		_, err := w.leader.Power(ctx, change)
		return nil, err
	}}
}

// changeGuests returns the step that makes the next of some changes, or nil if none is left.
func (w *work) changeGuests(name string, c *guestChanges) *operation.Step {
	if len(c.metadata)+len(c.bulk) == 0 {
		return nil
	}
	return &operation.Step{Name: name, Do: func(ctx context.Context, r *operation.Run) error {
		for len(c.metadata) > 0 {
			chunk := c.metadata[:min(len(c.metadata), metadataChunk)]
			if err := w.changeMetadata(ctx, r, chunk); err != nil {
				return err
			}
			c.metadata = c.metadata[len(chunk):]
		}
		return w.changeInBulk(ctx, r, c)
	}}
}

// metadataChunk is the number of requests after which a cancellation takes effect.
const metadataChunk = 32

// changeMetadata sends some requests for single guests, several at a time. It repeats those whose guests are busy.
func (w *work) changeMetadata(ctx context.Context, r *operation.Run, requests []request) error {
	errs := make([]error, len(requests))
	var pending []int
	for i := range requests {
		pending = append(pending, i)
	}
	err := r.Try(ctx, func() error {
		for _, i := range pending {
			errs[i] = replicas.CheckMayBegin(r, requests[i].guest)
		}
		operation.InParallel(len(pending), func(n int) {
			if i := pending[n]; errs[i] == nil {
				_, errs[i] = requests[i].send(ctx)
			}
		})
		if pending = slices.DeleteFunc(pending, func(i int) bool { return !operation.IsBusy(errs[i]) }); len(pending) == 0 {
			return nil
		}
		return operation.Again(errs[pending[0]], operation.PairChangeTimeout)
	})
	if operation.IsBusy(err) { // It is the failure of its line.
		err = nil
	}
	for i, sent := range requests {
		err = cmp.Or(err, w.record(ctx, r, sent, errs[i]))
	}
	return err
}

// changeInBulk changes the start orders and hosts of the guests with one request.
func (w *work) changeInBulk(ctx context.Context, r *operation.Run, c *guestChanges) error {
	if len(c.bulk) == 0 {
		return nil
	}
	if err := replicas.CheckMayBegin(r, operation.Guest{}); err != nil {
		return err
	}
	c.bulk = slices.DeleteFunc(c.bulk, func(b bulkChange) bool { return w.failIfTaken(&r.State, b.line, b.guest) })
	results, err := w.sendInBulk(ctx, &r.State, c.bulk)
	if err != nil {
		return operation.AgainIf(func(error) bool { return operation.IsTransient(err) }, client.UnknownOutcome(ctx, err), operation.PairChangeTimeout)
	}
	var shared notes.Shared
	for i, result := range results {
		if result.Note != "" {
			shared.Add(c.bulk[i].guest.Name, []string{result.Note})
		}
		if err := w.record(ctx, r, c.bulk[i].request, errorOf(result)); err != nil {
			return err
		}
	}
	shared.Show(r.Note)
	c.bulk = nil
	return nil
}

// sendInBulk returns the result of each change. It can be a dry run.
func (w *work) sendInBulk(ctx context.Context, s *operation.State, bulk []bulkChange) ([]wire.GuestChanged, error) {
	if len(bulk) == 0 {
		return nil, nil
	}
	request := wire.GuestChanges{By: s.By}
	for _, b := range bulk {
		request.Guests = append(request.Guests, b.change)
	}
	resp, err := w.leader.ChangeGuests(ctx, request)
	return resp.Results[:min(len(resp.Results), len(bulk))], err
}

func errorOf(result wire.GuestChanged) error {
	if result.Fault == nil {
		return nil
	}
	return result.Fault
}
