package archive

import (
	"context"
	"slices"

	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// A recovery instance is a guest that an operator has booted on the archive from a restore point, usually because its site was down.
// If the site returns and starts the original, the guest runs twice. This file detects that after each report, and raises an alarm.

// runningTwice returns a sentence for each guest that is running in the cluster while its recovery instance is serving on this
// archive.
func (a *Archive) runningTwice(ctx context.Context, catalog wire.Catalog) (problems []string) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	recoveryInstances, _ := a.recoveryInstances(ctx) // without libvirt, no recovery instance is known to run
	for _, instance := range recoveryInstances {
		if instance.Serves() && slices.Contains(catalog.Running, instance.Of) {
			guest := a.guestWorkers[instance.Of].name()
			advice := reasons.KeepOneCopy.With(guest, instance.Name)
			problems = append(problems, reasons.RunsAlsoOnArchive.With(guest, "this archive", advice).String())
		}
	}
	slices.Sort(problems)
	return problems
}

// recordTwice publishes the guests that run twice to the status, and reports each change to the log and the receivers.
func (a *Archive) recordTwice(ctx context.Context, problems []string) {
	if len(problems) > 0 && !slices.Equal(problems, a.status.Twice) {
		a.log.Error().Strs("problems", problems).Msg("a guest is running both here and in the cluster")
	}
	a.status.Twice = problems
	a.notifyOf(ctx, twiceAlarm(), problems)
}
