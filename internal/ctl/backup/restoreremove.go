package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/archive/definition"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file implements "ftctl restore --remove" for a copy in the cluster, and for a rehearsal. restoreinstance.go removes a
// recovery instance, whose data may be needed.

// removeCopies asks for confirmation, and then calls remove to delete the named guests.
func (r *restoreRun) removeCopies(ctx context.Context, names []string, remove func(context.Context) error) error {
	answer := restoreAnswer{Version: 1, Guests: []restoredGuest{}, Removed: strings.Join(names, " ")}
	if len(names) == 0 {
		return r.Result(answer, "There is no rehearsal.")
	}
	if r.IsDryRun() {
		return r.PrintDryRun(answer, "%s would be removed", text.List(names))
	}
	if err := r.AskToConfirm(ctx, nothingChanged, "Remove %s, with all data written since the restore?", text.List(names)); err != nil {
		return err
	}
	if err := remove(ctx); err != nil {
		return err
	}
	r.NoteChange()
	return r.Result(answer, "Removed "+text.List(names))
}

// removeFromCluster deletes the cluster's rehearsal or, without --isolated, the copy that args and --as name.
func (r *clusterRestore) removeFromCluster(ctx context.Context, args []string) error {
	if r.isolated {
		return r.removeRehearsal(ctx)
	}
	found, err := r.findCopy(args[0])
	if err != nil {
		return err
	}
	p, err := r.Propose(ctx, r.run, restoring.RemovalOf([]ft.RestoreProgress{found}))
	if err != nil {
		return err
	}
	return r.removeCopies(ctx, []string{found.Guest}, p.Submit)
}

// findCopy returns the copy to remove, whose restore may be unfinished. name is the name of the copy, with or without its prefix.
// With --as, that flag names the copy instead, as it did when the copy was made.
func (r *clusterRestore) findCopy(name string) (ft.RestoreProgress, error) {
	if r.copyName != "" {
		name = definition.RestoredName(r.copyName)
	} else if !ft.IsRestoredCopy(name) {
		name = definition.RestoredName(name)
	}
	var found []ft.RestoreProgress
	var others []string
	add := func(candidate ft.RestoreProgress) {
		isKnown := slices.ContainsFunc(found, func(f ft.RestoreProgress) bool { return f.UUID == candidate.UUID })
		switch {
		case isKnown || !strings.HasPrefix(candidate.Guest, ft.CopyPrefix):
		case candidate.Guest == name:
			found = append(found, candidate)
		default:
			others = append(others, candidate.Guest)
		}
	}
	for _, g := range r.initialStatus.Guests {
		add(ft.RestoreProgress{Guest: g.Name, UUID: g.UUID, Host: g.Host})
	}
	for _, open := range r.initialStatus.Restores {
		add(open)
	}
	hint := "to remove a rehearsal, run " + phrase.RemoveRehearsal + "; remove a recovery instance on the archive"
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return ft.RestoreProgress{}, exit.New(exit.Refused, fmt.Sprintf("several guests are named %s", name), "rename one with virsh domrename")
	case len(others) > 0:
		hint = "its copies are " + phrase.SomeOf(slices.Compact(others))
	}
	return ft.RestoreProgress{}, exit.New(exit.Usage, fmt.Sprintf("the cluster has no copy named %q", name), hint)
}

// removeRehearsal deletes all guests of the cluster's rehearsal. It first cancels an operation that is still creating them, which
// continues when its ftctl is killed.
func (r *clusterRestore) removeRehearsal(ctx context.Context) error {
	creating := r.running(ctx, operation.ActionRehearse)
	names := namesOfCopies(rehearsalIn(r.initialStatus))
	for _, o := range creating {
		names = append(names, "operation "+o.ID)
	}
	return r.removeCopies(ctx, names, func(ctx context.Context) error {
		for _, o := range creating {
			if _, err := r.cl.CancelOperation(ctx, wire.OperationCancel{ID: o.ID, By: r.By, Reason: r.Reason()}); err != nil {
				return err
			}
		}
		err := r.run.Refresh(ctx)
		guests := rehearsalIn(r.run.Status)
		if err != nil || len(guests) == 0 {
			return err
		}
		// The guests may differ from those of the dry run, because an operation may have been creating them.
		return r.Submit(ctx, restoring.RemovalOf(guests))
	})
}

func namesOfCopies(copies []ft.RestoreProgress) (names []string) {
	for _, one := range copies {
		names = append(names, one.Guest)
	}
	slices.SortFunc(names, text.CompareNatural)
	return names
}
