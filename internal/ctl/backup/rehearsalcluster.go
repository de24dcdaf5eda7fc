package backup

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file has the steps that a rehearsal in the cluster adds to the restore of copies.

// planRehearsal puts the guests on one host, and connects them to the switch of a new rehearsal. It returns the guests that take part.
// It refuses if no host has capacity for all of them, if that host could not restore one, or if there is a rehearsal already.
func (r *clusterRestore) planRehearsal(ctx context.Context, guests []restoring.Restoration) ([]restoring.Restoration, error) {
	if earlier := rehearsalIn(r.initialStatus); len(earlier) > 0 {
		return nil, rehearsalExists(namesOfCopies(earlier))
	}
	guests = slices.DeleteFunc(guests, func(g restoring.Restoration) bool {
		isLeftOut := r.all && staysOff(g.Archived, g.Request.Source)
		if isLeftOut {
			r.Warn("%s is skipped, because it was stopped individually", g.Archived.Name)
		}
		return isLeftOut
	})
	if len(guests) == 0 {
		return nil, nil
	}
	guests = inStartOrder(guests)
	host, err := restoring.HostForRehearsal(ctx, r.cl, r.initialStatus, guests)
	if err != nil {
		return nil, err
	}
	var planned []rehearsedGuest
	for i := range guests {
		g := &guests[i]
		g.Request.Host = host
		preview, err := restoring.AskHost(ctx, r.cl, g.Request)
		if err != nil {
			return nil, err
		}
		planned = append(planned, rehearsedGuest{pair: g.Archived.Pair, start: g.Archived.Start, interfaces: preview.Interfaces})
	}
	members, err := rehearsalMembers(planned)
	for i := range members {
		guests[i].Request.Rehearsal = &members[i]
	}
	return guests, err
}

// rehearsalIn returns the guests of the cluster's rehearsal, including those whose restore is unfinished.
func rehearsalIn(s overview.Status) (all []ft.RestoreProgress) {
	for _, g := range s.Rehearsal {
		if operation.OpenRestore(s, g.UUID).Host != g.Host {
			all = append(all, ft.RestoreProgress{Guest: g.Name, UUID: g.UUID, Host: g.Host})
		}
	}
	for _, open := range s.Restores {
		if ft.IsRehearsed(open.Guest) {
			all = append(all, open)
		}
	}
	return all
}

// printRehearsal prints the results of the rehearsal's restores. It returns an error if a guest has failed.
func (r *clusterRestore) printRehearsal() error {
	for _, progress := range r.answer.Restores {
		outcome := rehearsalOutcome{Guest: progress.Guest, Result: progress.Boot, Error: progress.Error}
		if progress.Boot == "" || progress.Error != "" {
			outcome.Result = wire.TestBootFailed
		}
		r.answer.Rehearsal = append(r.answer.Rehearsal, outcome)
	}
	if err := r.printOutcome("", len(r.answer.Restores), 0); err != nil {
		return err
	}
	return r.concludeRehearsal(r.answer.Rehearsal)
}
