package rollback

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/statefile"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// estimateTimeout limits the time for estimating the needed space in a preview, because the archive may have to read both
// restore points.
const estimateTimeout = 10 * time.Second

// pointsPerRollback is the number of restore points that a rollback takes: one before the transfer, and the undo point.
const pointsPerRollback = 2

// Preview returns how a guest differs from the source (the restore point or recovery instance) that a request would restore, or
// the refusal that the restore would get before its transfer. ftctl shows it before it asks for confirmation. Preview changes
// neither the guest nor a restore that is in progress.
func (r *Restorer) Preview(ctx context.Context, request wire.RestoreRequest) (wire.RestorePreview, error) {
	j := newJob(r.o, record{RestoreProgress: ft.RestoreProgress{UUID: request.UUID}})
	if stored, err := statefile.Load[record](r.o.Files, j.fileName()); err == nil { // a real restore would reuse the files of the one in progress
		j.Plan = stored.Plan
		j.Mixed = stored.Mixed
		j.BarredBy = stored.BarredBy
	}
	j.Accepted = request
	j.Guest = request.Guest
	j.New = request.New
	j.Source = request.Source
	interfaces, err := j.predict(ctx)
	switch {
	case isFinal(err):
		reason := fmt.Sprintf("%s cannot be restored: %s", request.Guest, text.Line(err.Error()))
		return wire.RestorePreview{}, &ft.Fault{Code: ft.FaultRefused, Text: reason, NotApplied: true}
	case err != nil:
		return wire.RestorePreview{}, &ft.Fault{Code: ft.FaultUnavailable, Text: err.Error(), NotApplied: true}
	}
	return wire.RestorePreview{Notes: j.Notes, NoUndo: j.NoUndo, Interfaces: interfaces}, nil
}

// predict makes and checks the plan for a preview, and returns the number of the source's interfaces. The other results are in
// j.Notes and j.NoUndo, and the job is never stored.
func (j *job) predict(ctx context.Context) (interfaces int, err error) {
	p, err := j.makePlan(ctx, false) // false: a recovery instance may still be running
	if err != nil {
		return 0, err
	}
	return len(p.original.Networks()), j.checkPlan(ctx, p)
}

// checkPlan checks the undo point and the free space for a preview.
func (j *job) checkPlan(ctx context.Context, p *planner) error {
	j.Plan, j.Notes = p.newPlan, p.notes
	g, err := j.guest(ctx)
	if err != nil {
		return err
	}
	if err := j.predictUndo(ctx, g); err != nil {
		return err
	}
	estimateCtx, cancel := context.WithTimeout(ctx, estimateTimeout)
	defer cancel()
	err = j.predictSpace(estimateCtx, p.source.Newest, !g.State.Active())
	if err != nil && errors.Is(estimateCtx.Err(), context.DeadlineExceeded) {
		j.Notes = append(j.Notes, "estimating the required space took too long; the restore will check the free space before the transfer")
		return nil
	}
	return err
}

// predictUndo sets NoUndo, and adds a note, if the archive would refuse the restore points that a rollback of a protected guest takes.
func (j *job) predictUndo(ctx context.Context, g ft.Guest) error {
	if j.New || j.mustNotStart() || g.Pair == nil { // takePoint asks for no restore point in these cases
		return nil
	}
	request := stream.HostRequest{Task: stream.TakePoint, Take: wire.PointRequest{ID: "preview"}, Check: pointsPerRollback}
	err := j.askArchive(ctx, request, new(wire.PointProgress))
	if !errors.As(err, new(stream.RemoteError)) {
		return err
	}
	j.NoUndo = err.Error()
	j.Notes = append(j.Notes, "the rollback could not be undone: "+j.NoUndo)
	return nil
}

// predictSpace returns an error if the differences from the guest's newest restore point do not fit. What the guest has written
// since is unknown without a new restore point, so it also adds a note if the restore would fail when all data differ.
func (j *job) predictSpace(ctx context.Context, newest int, isOff bool) error {
	allocateFor := func(difference stream.HostRequest) (map[string]string, error) {
		surveys, err := j.surveyDisks(ctx, difference)
		if err != nil {
			return nil, err
		}
		return j.allocate(ctx, j.demandsOf(surveys, isOff))
	}
	surveys, err := j.surveyDisks(ctx, stream.HostRequest{Task: stream.SendAll})
	if err != nil {
		return err
	}
	// The worst case is that all data differ. With false, the demand must fit even if the guest is shut off.
	worstDirs, worstErr := j.allocate(ctx, j.demandsOf(surveys, false))
	if worstErr == nil {
		j.recordOtherPools(worstDirs)
		return nil
	}
	if !isFinal(worstErr) {
		return worstErr
	}
	// The archive finds an upper bound quickly, from the allocation tables of its images. It compares the data only if that
	// bound does not fit.
	dirs, err := allocateFor(stream.HostRequest{Task: stream.SendChanged, Since: j.Source.Point, Until: newest})
	if err != nil || j.Source.RecoveryInstance != "" {
		dirs, err = allocateFor(stream.HostRequest{Task: stream.SendDiffering, Since: newest})
	}
	if err != nil {
		return err
	}
	j.recordOtherPools(dirs)
	j.Notes = append(j.Notes, fmt.Sprintf("there is space for the changes up to restore point %d, but not for all of its data; "+
		"if much has changed since, the restore is refused before the transfer", newest))
	return nil
}

// recordOtherPools adds a note for each disk whose file would have to go to another storage pool.
func (j *job) recordOtherPools(dirs map[string]string) {
	for _, d := range j.Plan.Disks {
		if dirs[d.Name] != path.Dir(d.File) {
			j.Notes = append(j.Notes, fmt.Sprintf("the data for %s is written to %s if it does not fit into %s", describeDisk(d.Name), dirs[d.Name], path.Dir(d.File)))
		}
	}
}
