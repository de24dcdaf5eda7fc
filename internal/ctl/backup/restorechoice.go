package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file plans a "ftctl restore" in the cluster: which archive (backup server) to use, which guests to restore, and from
// which source. The source is a restore point or, with --home, a recovery instance, which is a guest that was booted on the
// archive and has written data there.
//
// An existing guest is rolled back on its own host. A guest that is absent from the cluster, or a copy (--as), is created as a
// new guest. The status also lists each guest's previous restore, so that repeating an interrupted command continues it.

// chooseRestores returns the guests to restore in the cluster, and with --all in their start order.
func (r *clusterRestore) chooseRestores(ctx context.Context, args []string) ([]restoring.Restoration, error) {
	if len(args) > 0 {
		var err error
		if r.named, err = guestOrZero(r.initialStatus, args[0]); err != nil {
			return nil, err
		}
	}
	if err := r.chooseArchive(r.named); err != nil {
		return nil, err
	}
	if r.all {
		return r.chooseAll(ctx)
	}
	return r.chooseNamed(ctx, args)
}

// chooseArchive sets r.archive to the archive to restore from. That is the one named with --archive, or else the only archive
// that has access to the guest. inCluster is the guest's status. If it is the zero value, every archive is a candidate.
func (r *clusterRestore) chooseArchive(inCluster overview.GuestStatus) error {
	var names []string
	for _, archive := range r.initialStatus.Archives {
		if archive.Name == r.archive {
			return nil
		}
		if inCluster.UUID == "" || archive.Opened.MayRead(inCluster.UUID, inCluster.Name) {
			names = append(names, archive.Name)
		}
	}
	switch {
	case len(names) == 0:
		return exit.New(exit.Usage, "no archive is configured that could have these restore points", "ftctl archive invite adds one")
	case len(names) > 1 || r.archive != "":
		return exit.New(exit.Usage, "the cluster's archives are "+text.List(names), "name one with --archive")
	}
	r.archive = names[0]
	return nil
}

// chooseAll returns the guests that --all restores, in their start order. It warns about and skips each guest whose restore
// cannot be planned.
func (r *clusterRestore) chooseAll(ctx context.Context) (all []restoring.Restoration, err error) {
	if r.archived, err = r.listArchived(ctx); err != nil {
		return nil, err
	}
	included := slices.DeleteFunc(slices.Clone(r.archived), func(found wire.ArchivedGuest) bool {
		return !r.isIncludedInAll(found, operation.GuestWithUUID(r.initialStatus, found.UUID))
	})
	if !r.fromRecoveryInstance {
		if err := r.chooseInstants(archivedHistories(included)); err != nil {
			return nil, err
		}
	}
	for _, found := range included {
		inCluster := operation.GuestWithUUID(r.initialStatus, found.UUID)
		g, err := r.planRestore(found, inCluster)
		if err != nil {
			r.Warn("%s is skipped: %v", text.Line(found.Name), err)
			continue
		}
		all = append(all, g)
	}
	return inStartOrder(all), nil
}

// inStartOrder returns some guests in their start order.
func inStartOrder(guests []restoring.Restoration) (all []restoring.Restoration) {
	orders := ft.StartOrders{}
	byPair := map[string][]restoring.Restoration{}
	for _, g := range guests {
		orders[g.Archived.Pair] = g.Archived.Start
		byPair[g.Archived.Pair] = append(byPair[g.Archived.Pair], g)
	}
	for _, pair := range slices.Concat(orders.Rounds()...) {
		// Among guests with the same name, the one with the newest restore point comes first, and gets the name.
		slices.SortStableFunc(byPair[pair], func(a, b restoring.Restoration) int { return b.TakenAt().Compare(a.TakenAt()) })
		all = append(all, byPair[pair]...)
	}
	return all
}

// isIncludedInAll reports whether --all includes an archived guest. inCluster is that guest's status, or the zero value if the
// cluster does not have it. For an excluded guest, it prints a warning or records the guest in r.skipped.
func (r *clusterRestore) isIncludedInAll(archived wire.ArchivedGuest, inCluster overview.GuestStatus) bool {
	name := text.Line(archived.Name)
	returnsFromArchive := r.fromRecoveryInstance && slices.ContainsFunc(archived.RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Connected })
	whyGone := r.whyGone(archived.Deleted, archived.Retired)
	switch previous := operation.OpenRestore(r.initialStatus, archived.UUID); {
	case r.isolated && whyGone != "":
		r.Warn("%s is skipped, because %s", name, whyGone)
	case r.isolated: // A rehearsal includes the guests that the cluster has.
		return true
	case previous.New && r.repeatsRestore(previous, archived):
		return true
	case returnsFromArchive && (inCluster.State == overview.ServiceRunning || inCluster.State == overview.ServicePaused):
		// A report from the archive alone must never cause a running guest to be stopped.
		r.Warn("%s is skipped, because it is running in the cluster; to replace it: %s", inCluster.Name, text.Command("ftctl restore {} --home", inCluster.Name))
	case returnsFromArchive:
		return true
	// The cluster has the guest, and has not declared all of its copies lost.
	case inCluster.UUID != "" && inCluster.Lost == nil:
		r.skipped.add(inCluster)
	case whyGone != "":
		r.Warn("%s is skipped, because %s; to restore it: %s", name, whyGone, text.Command("ftctl restore {} --in-place", archived.UUID))
	case r.fromRecoveryInstance:
		r.Warn("%s is skipped, because it has not run on the archive with its networks; to restore it: ftctl restore --all --in-place", name)
	default:
		return true
	}
	return false
}

// planRestore builds the restore request for one archived guest: its name, UUID, host and source. inCluster is that guest's
// status, or the zero value if the cluster does not have it.
func (r *clusterRestore) planRestore(archived wire.ArchivedGuest, inCluster overview.GuestStatus) (g restoring.Restoration, err error) {
	g.Archived, g.Points = archived, archived.Points
	g.Copy = r.makesCopies()
	g.Request = wire.RestoreRequest{
		Guest: cmp.Or(inCluster.Name, archived.Name), UUID: archived.UUID, Host: inCluster.Host, Source: ft.RestoreSource{Archive: r.archive, UUID: archived.UUID},
		BootFiles: r.bootFiles, ShutdownS: int64(r.shutdownTimeout.Seconds()), NoUndo: r.noUndo, Overcommit: r.overcommit, Force: r.force, StayOff: r.noStart,
	}
	request := &g.Request
	originalName := request.Guest
	if g.Copy {
		request.Guest = r.nameOfCopy(originalName, archived.UUID)
		request.CopyNetworks = r.networkMappings
		// The copy's UUID is derived from its name, so that repeating the command continues the same restore.
		request.UUID = restore.UUIDOf(sha256.Sum256([]byte(archived.UUID + request.Guest)))
	} else {
		g.Deleted = r.deletedOriginal(archived.UUID, request.Guest, inCluster)
	}
	if inCluster.Lost != nil && !g.Copy {
		g.Lost = inCluster.Lost
		g.Deleted = nil
	}
	previous := operation.OpenRestore(r.initialStatus, request.UUID)
	isAbsent := inCluster.UUID == "" || g.Deleted != nil
	needsNewHost := g.Lost != nil && !g.Lost.InPlace
	request.New = g.Copy || isAbsent || needsNewHost
	if request.New {
		request.Host = ""
		request.Networks = r.keptNetworks(g)
	}
	if request.New && previous.New && previous.Stage != ft.RestoreDone { // That host has fetched some of the data.
		request.Host = previous.Host
	}
	switch {
	case r.repeatsRestore(previous, archived):
		g.Earlier = previous
		request.Source = previous.Source
		request.New = previous.New
		request.Host = previous.Host
		request.StayOff = previous.StaysOff
	case r.fromRecoveryInstance:
		request.Source.RecoveryInstance, err = r.chooseRecoveryInstance(archived)
	default:
		err = r.choosePoint(&g, previous)
	}
	g.RepeatCommand = r.resumeCommandLine(request.Source, originalName)
	return g, err
}

// deletedOriginal returns the cluster's record of the guest with this UUID and name, if that guest was deleted or is missing
// from its host. Otherwise it returns nil. A guest that the status still lists (inCluster) counts as deleted only if the list
// of guests is complete, because it may be running on a host that has not reported.
func (r *clusterRestore) deletedOriginal(uuid, name string, inCluster overview.GuestStatus) *ft.DeletedGuest {
	missing := r.MissingNamed(&r.initialStatus, uuid)
	if missing == nil || missing.Name != name {
		return nil
	}
	if inCluster.UUID != "" && summary.Incomplete(r.initialStatus.GuestCount) != "" {
		return nil
	}
	return missing
}

// repeatsRestore reports whether this command repeats the one that began the previous restore, which the guest's host has since
// finished or is finishing. The command must then only wait for that restore, because restoring the guest again would lose its
// new writes.
func (r *clusterRestore) repeatsRestore(previous ft.RestoreProgress, archived wire.ArchivedGuest) bool {
	inCluster := operation.GuestWithUUID(r.initialStatus, previous.UUID)
	isDone := previous.Stage == ft.RestoreDone && inCluster.UUID != "" && inCluster.Lost == nil
	switch {
	case len(r.members) > 0, previous.IsJoint(): // join decides for a joint restore.
		return false
	case !isDone && !previous.IsFinishing(), previous.IsStuck():
		return false
	case isDone && restoring.LeftRestoredData(inCluster, previous):
		return false
	case r.all:
		return true
	// Without --at, the kind of source must be the same. With --home, the previous restore must also not have halted.
	case r.at == "":
		return r.fromRecoveryInstance == (previous.Source.RecoveryInstance != "") && !(r.fromRecoveryInstance && previous.Halted)
	}
	number := r.atNumber
	if point, found := restore.At(restore.HistoryFrom(archived).Points, r.atTime); found && number == 0 {
		number = point.Number
	}
	mayHaveNewWrites := previous.New || inCluster.State == overview.ServiceRunning
	return number == previous.Source.Point && (mayHaveNewWrites || !isDone)
}

// chooseRecoveryInstance returns the name of the recovery instance that --home takes its data from. That is the one named with
// --as. Without --as, instances with a network connection are preferred, and there must be exactly one candidate.
func (r *clusterRestore) chooseRecoveryInstance(found wire.ArchivedGuest) (string, error) {
	var names []string
	hasConnected := slices.ContainsFunc(found.RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Connected })
	for _, recoveryInstance := range found.RecoveryInstances {
		matches := recoveryInstance.Connected == hasConnected
		if r.copyName != "" {
			matches = recoveryInstance.Name == definition.RestoredName(r.copyName)
		}
		if matches {
			names = append(names, recoveryInstance.Name)
		}
	}
	switch len(names) {
	case 0:
		return "", exit.New(exit.Usage, fmt.Sprintf("the archive %s has no such recovery instance with writes that the cluster is missing", r.archive), "use --in-place to restore from a restore point")
	case 1:
		return names[0], nil
	}
	return "", exit.New(exit.Usage, "the guest was restored as "+text.List(names), "choose one with --as, omitting the prefix ftagent-restored-")
}

// keepsPointOf reports whether a command without --at should use the restore point of the previous, unfinished restore, instead
// of the newest one.
//
// That is right for a rollback, where the newest restore point holds the very state that the unfinished restore was to replace,
// and for a copy that is partly fetched. A guest that has been lost or deleted in the meantime needs its newest data instead,
// unless the unfinished restore has begun to overwrite its disks.
func keepsPointOf(g *restoring.Restoration, previous ft.RestoreProgress) bool {
	if previous.Source.Point == 0 || previous.Stage == ft.RestoreDone || previous.Source.Archive != g.Request.Source.Archive {
		return false
	}
	// Mixed means that the disks are partly overwritten.
	isCommitted := previous.Mixed || previous.IsStuck()
	bothAreRollbacks := !previous.New && !g.Request.New
	isSameRollback := bothAreRollbacks && g.Lost == nil && previous.Host == g.Request.Host
	return isCommitted || isSameRollback || g.Copy
}

// choosePoint selects the restore point for a guest, and stores it in g. previous is the guest's unfinished restore, or the
// zero value. Unless it makes a copy, it refuses while a recovery instance of the guest is in service on the archive.
func (r *clusterRestore) choosePoint(g *restoring.Restoration, previous ft.RestoreProgress) (err error) {
	if i := slices.IndexFunc(g.Archived.RecoveryInstances, ft.RecoveryInstance.Serves); i >= 0 && !g.Copy {
		return exit.New(exit.Refused, fmt.Sprintf("%s is running as a recovery instance on the archive %s", g.Request.Guest, r.archive), reasons.KeepOneCopy.With(g.Request.Guest, g.Archived.RecoveryInstances[i].Name).String())
	}
	h := restore.HistoryFrom(g.Archived)
	h.Name = g.Request.Guest
	continues := r.at == "" && len(r.members) == 0 && keepsPointOf(g, previous)
	if continues {
		h.Points = slices.DeleteFunc(h.Points, func(p store.Point) bool { return p.Number != previous.Source.Point })
	} else if h.Points, err = r.candidatesOf(h); err != nil {
		return err
	}
	point, found := restore.At(h.Points, r.atTime)
	if !found && continues {
		what := fmt.Sprintf("the unfinished restore of %s cannot continue, because restore point %d has expired or is damaged", h.Name, previous.Source.Point)
		return exit.New(exit.Refused, what, "choose another one with --at; "+text.Command("ftctl points", g.Archived.Name)+" lists them")
	}
	if !found {
		return exit.New(exit.Usage, "every restore point is newer than the requested time, or damaged", text.Command("ftctl points", g.Archived.Name)+" lists them")
	}
	r.explainChoice(h, point, r.atTime)
	if newest := g.Archived.Points[len(g.Archived.Points)-1].Number; continues && newest != point.Number {
		r.Warn("%s gets restore point %d, because this command continues an unfinished restore; for the newest one, use --at %d", h.Name, point.Number, newest)
	}
	g.Request.Source.Point = point.Number
	return nil
}

// resumeCommandLine returns the ftctl command that continues this restore after an interruption. source is that of the first guest.
func (r *clusterRestore) resumeCommandLine(source ft.RestoreSource, guests ...string) string {
	if r.isolated { // A rehearsal is not continued.
		return "the command after " + phrase.RemoveRehearsal
	}
	words := []string{"ftctl restore {}"}
	if r.fromRecoveryInstance {
		words = append(words, "--home")
	} else {
		words = append(words, fmt.Sprint("--in-place --at ", source.Point))
	}
	if r.noStart {
		words = append(words, "--no-start")
	}
	if r.copyName != "" {
		words = append(words, "--as", text.Shell(r.copyName))
	}
	if r.force {
		words = append(words, "--force")
	}
	for _, network := range r.networkMappings {
		words = append(words, "--network", text.Shell(network))
	}
	for _, dir := range r.bootFiles {
		words = append(words, "--boot-files", text.Shell(dir))
	}
	return text.Command(strings.Join(words, " ")+restoring.ArchiveFlag(r.initialStatus, source), guests...)
}
