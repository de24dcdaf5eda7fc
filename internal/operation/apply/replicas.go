package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/replicas"
)

// This file protects guests, and changes their numbers of replicas.

const applyTheRest = "run the command again to apply the rest of the file"

// replicaStages first lowers the numbers of replicas, which frees capacity. It then handles the other guests in batches, so that a guest's
// protection begins only shortly before its first copy.
func (w *work) replicaStages(ctx context.Context, s *operation.State) (stages []stage, _ error) {
	steps := w.requestingSteps()
	batchSize := max(1, len(steps)) // Only a run needs the real batches.
	if s.Phase == operation.Running && len(steps) > 1 {
		snapshot, err := w.leader.Snapshot(ctx)
		if err != nil {
			return nil, err
		}
		batchSize = max(1, snapshot.Policy.Limits.Cluster)
	}
	var shrinking, growing []*replicas.Guest
	lines := map[*replicas.Guest]int{}
	for _, step := range steps {
		guest := w.replicas.Add(s, &replicas.Guest{Ref: w.refOf(step), Request: protectRequest(step), Spec: replicaSpec(step)})
		lines[guest] = step.Entry.Line
		if step.RemovesReplicas() {
			shrinking = append(shrinking, guest)
		} else {
			growing = append(growing, guest)
		}
	}
	stages = append(stages, w.arranging(w.requestedEarlier(ctx, s, lines), lines))
	for _, guests := range [][]*replicas.Guest{shrinking, growing} {
		for batch := range slices.Chunk(guests, batchSize) {
			stages = append(stages, w.arranging(batch, lines))
		}
	}
	return stages, nil
}

// requestingSteps returns the steps that request replicas.
func (w *work) requestingSteps() []desired.GuestStep {
	return slices.DeleteFunc(slices.Clone(w.Guests), func(step desired.GuestStep) bool { return !step.RequestsReplicas })
}

// requestedEarlier returns the guests whose replicas an earlier leader has requested, and adds their lines. These replicas are no
// difference any more, but must be waited for.
func (w *work) requestedEarlier(ctx context.Context, s *operation.State, lines map[*replicas.Guest]int) []*replicas.Guest {
	if !s.IsResumed {
		return nil
	}
	isPlanned, lineOf := map[operation.Guest]bool{}, map[string]int{}
	for guest := range lines {
		isPlanned[guest.Ref] = true
	}
	for _, entry := range w.goal.file.Guests {
		lineOf[entry.Name] = entry.Line
	}
	var others []*replicas.Guest
	for _, guest := range w.goal.current.Guests {
		if ref, isClaimed := w.refs[guest.UUID]; isClaimed && guest.IsProtected() && !isPlanned[ref] {
			others = append(others, &replicas.Guest{Ref: ref, Spec: ft.ReplicaSpec{Pair: guest.Pair}})
		}
	}
	requested := replicas.Requested(ctx, w.leader, s, others...)
	for _, guest := range requested {
		w.replicas.Add(s, guest)
		lines[guest] = cmp.Or(lineOf[guest.Ref.UUID], lineOf[guest.Ref.Name])
	}
	return requested
}

// arranging returns the stage that gives a batch of guests their replicas.
func (w *work) arranging(batch []*replicas.Guest, lines map[*replicas.Guest]int) stage {
	return func(_ context.Context, s *operation.State) *operation.Step {
		pairs := replicas.PairsIn(&s.Status)
		var guests []*replicas.Guest
		for _, guest := range batch {
			switch {
			case guest.HasEnded:
			case w.failIfTaken(s, lines[guest], guest.Ref):
				guest.HasEnded = true
			case !s.IsEnding() || !guest.HasReplicas(&s.Status, pairs.Of(guest.Ref)):
				guest.Err = nil
				guests = append(guests, guest)
			}
		}
		if len(guests) == 0 {
			return nil
		}
		return new(replicas.Step(guests, pairs.Of, func(ctx context.Context, r *operation.Run) error { return w.arrange(ctx, r, guests, lines) }))
	}
}

// arrange requests the replicas of some guests. Unless the goal is detached, it waits for them.
func (w *work) arrange(ctx context.Context, r *operation.Run, guests []*replicas.Guest, lines map[*replicas.Guest]int) error {
	watch, err := replicas.Arrange(ctx, w.leader, r, replicas.Batch{Guests: guests, Detach: w.goal.Detach})
	if err == nil && watch != nil && w.goal.Detach {
		err = awaitReported(ctx, r, guests)
	}
	err = cmp.Or(err, watch.ErrorIfCancelled(applyTheRest))
	for _, guest := range guests {
		failure := guest.Err
		switch name := guest.Ref.Name; {
		case failure != nil:
		case watch != nil && guest.IsMet():
			r.Record(guest.Ref, name+" has its replicas")
		case err == nil && w.goal.Detach:
			r.Record(guest.Ref, "the replicas of "+name+" were requested")
		case err != nil || r.Cancel != nil:
			continue
		default:
			why, remedy := guest.WhyUnmet()
			failure = exit.New(exit.Failed, fmt.Sprintf("%s did not get its replicas: %s", name, why), remedy).WithReasons(guest.UnmetCodes()...)
		}
		fatal := w.fail(ctx, r, lines[guest], guest.Ref, failure)
		guest.HasEnded, err = fatal == nil, cmp.Or(err, fatal)
	}
	return err
}

// awaitReported waits until the hosts have reported the protection of the guests. Until then, their start orders cannot be set, and
// repeating the command would find differences.
func awaitReported(ctx context.Context, r *operation.Run, guests []*replicas.Guest) error {
	isUnreported := func(g *replicas.Guest) bool {
		p := operation.PairOf(r.Status, g.Spec.Pair)
		isBegun := g.Err == nil && g.Progress.State != ft.RequestUnplaced
		return isBegun && (p == nil || p.Protection == nil)
	}
	areReported, err := r.AwaitWork(ctx, operation.PairChangeTimeout, func() bool { return !slices.ContainsFunc(guests, isUnreported) })
	if err != nil || areReported {
		return err
	}
	return exit.New(exit.Unavailable, "the hosts have not reported the newly protected guests yet", applyTheRest)
}

// protectRequest returns the request that begins a guest's protection. It includes the priority, by which guests get capacity.
func protectRequest(step desired.GuestStep) wire.ProtectRequest {
	request := wire.ProtectRequest{Guest: step.Current.Name, Host: step.Current.Host, Kind: step.Kind, OptionsChange: step.OptionsChange}
	request.Start.After = nil
	if step.Current.IsProtected() { // settingsRequest changes its settings.
		request.SettingsSpec = ft.SettingsSpec{}
	}
	return request
}

func replicaSpec(step desired.GuestStep) ft.ReplicaSpec {
	return ft.ReplicaSpec{Pair: step.Current.Pair, Count: step.Entry.Replicas.Value}
}
