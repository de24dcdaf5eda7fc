package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// An old process is the QEMU that a guest has left in a switchover. It serves as the guest's replica, and keeps all of the guest's
// memory until it is replaced (see renewal.go). The leader counts it as a waiting replica all the same, and may promise that
// memory to another guest. So before a guest arrives in a failover or a switchover, this host terminates as many old processes
// as the guest needs. Otherwise the kernel would run out of memory, and kill a healthy guest.
//
// An old process exits cleanly, so its replica stays in sync. Its guest's host then reopens the replica, which starts a new process.

const (
	// freeMemoryTimeout limits how long an arriving guest waits for other work on the replicas that have old processes.
	freeMemoryTimeout = 20 * time.Second
	// arrivalMax is how long the memory for an announced switchover counts as taken, if the guest does not arrive.
	arrivalMax = time.Hour
)

// processAge says whether a replica's process is an old process.
type processAge uint8

const (
	ageUnknown processAge = iota // This agent has not seen the process waiting, or left by its guest.
	ageFresh
	ageOld
)

// recordAge queries whether a replica's process is an old process, and how much memory its end would free.
func (r *Replicas) recordAge(ctx context.Context, g ft.Guest) (processAge, error) {
	var st qmp.Status
	err := r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) (err error) {
		st, err = qmp.On(m).QueryStatus(ctx)
		return err
	})
	if err != nil {
		return ageUnknown, err
	}
	age, keptMiB := ageUnknown, int64(0)
	if st.State == qmp.RunInMigrate {
		age = ageFresh
	}
	if st.State == qmp.RunPostMigrate {
		age = ageOld
		ordinary, _, _ := r.Hypervisor.ProcessMemory(ctx, g.UUID) // After an error, no memory counts as available.
		keptMiB = min(memoryBeyondWaiting(g), max(0, int64(ordinary)-reserve.OverheadMiB))
	}
	memoryOf(r.Workers, g.UUID).history.Change(func(past *history) {
		past.age = age
		past.keptMiB = keptMiB
	})
	return age, nil
}

// memoryBeyondWaiting returns how many MiB a replica's guest occupies in addition to what a waiting replica does.
func memoryBeyondWaiting(g ft.Guest) int64 {
	p := reserve.PairOf(&g)
	return p.Demand.Compute().Sub(reserve.Waiting(p)).MemoryMiB
}

// keptMiB returns the value of ft.Guest.KeptMiB for a replica.
func (r *Replicas) keptMiB(g ft.Guest) int64 {
	if !runsAsReplica(g) {
		return 0
	}
	past := memoryOf(r.Workers, g.UUID).history.Get()
	if past.age == ageUnknown && r.Workers.Has(g.UUID, worker.Switchover) { // The guest has just left.
		return memoryBeyondWaiting(g)
	}
	return past.keptMiB
}

// KeptByOthers returns how many MiB this host would free for the guest with the given UUID, by terminating the old processes of
// other guests.
func (r *Replicas) KeptByOthers(uuid string) (mib int64) {
	for _, g := range r.Workers.Newest().Guests {
		if g.UUID != uuid {
			mib += r.keptMiB(g)
		}
	}
	return mib
}

// freeMemoryToReceive frees the memory for a guest that is about to migrate into its replica, or refuses the switchover.
func (r *Replicas) freeMemoryToReceive(ctx context.Context, g ft.Guest) error {
	memoryOf(r.Workers, g.UUID).history.Change(func(past *history) { past.arrivesUntil = clock.Now(ctx).Add(arrivalMax) })
	err := r.freeMemory(ctx, g.UUID, memoryBeyondWaiting(g), func(old ft.Guest) error {
		if r.isReopenedAtOnce(old) {
			return r.endOldProcess(ctx, old.UUID)
		}
		return fmt.Errorf("the agent on %s is not running", old.Pair.Replication.Peer.Host)
	})
	if err != nil {
		memoryOf(r.Workers, g.UUID).history.Change(func(past *history) { past.arrivesUntil = time.Time{} })
		return protect.Refuse(ft.RefusedBusy, "%s has no memory for %s while %v", r.Host, g.Name, err)
	}
	return nil
}

// freeMemoryToBoot frees the memory for a guest that is defined on this host and about to boot. A failure does not keep the
// guest down, because a guest takes its memory only gradually.
func (r *Replicas) freeMemoryToBoot(ctx context.Context, g ft.Guest) {
	err := r.freeMemory(ctx, g.UUID, r.bootMiB(g), func(old ft.Guest) error { return r.endOldProcess(ctx, old.UUID) })
	if err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the memory for a failover could not be freed")
	}
}

// bootMiB returns the most memory that a guest may need when a failover boots it.
func (r *Replicas) bootMiB(g ft.Guest) int64 {
	return max(g.Demand.Ordinary(), memoryOf(r.Workers, g.UUID).lastCheck.Get().bootSize.MemoryMiB)
}

// isReopenedAtOnce reports whether the end of a replica's process would hold its guest's writes only for the restart.
func (r *Replicas) isReopenedAtOnce(g ft.Guest) bool {
	return !inSync(g) || r.AgentIsUp(g.Pair.Replication.Peer.Host)
}

// freeMemory calls end for old processes until needMiB are free for the guest with the given UUID, in addition to the memory for
// other guests that are arriving. It returns an error only if memory is still missing and an old process remains.
func (r *Replicas) freeMemory(ctx context.Context, uuid string, needMiB int64, end func(old ft.Guest) error) (err error) {
	old, arrivingMiB := r.surveyMemory(ctx, uuid)
	if len(old) == 0 || needMiB == 0 {
		return nil
	}
	leftMiB, known := r.UnusedMemory(ctx)
	if !known {
		return nil
	}
	for _, g := range old {
		leftMiB -= memoryBeyondWaiting(g)
	}
	if spareMiB, known := r.SpareMemory(); known {
		leftMiB = min(leftMiB, spareMiB)
	}
	missingMiB := needMiB + arrivingMiB - leftMiB
	for _, g := range old {
		if missingMiB <= 0 {
			break
		}
		if endErr := end(g); endErr != nil {
			err = fmt.Errorf("the old process of %s keeps it (%w)", g.Name, endErr)
			continue
		}
		missingMiB -= memoryBeyondWaiting(g)
	}
	if missingMiB <= 0 {
		return nil
	}
	return err
}

// surveyMemory returns the replicas that may have an old process, in the order in which to terminate them, and the memory that
// arriving guests need. It leaves out the guest with the given UUID. An arriving guest is never among the replicas, so two
// arrivals cannot wait for each other.
func (r *Replicas) surveyMemory(ctx context.Context, uuid string) (old []ft.Guest, arrivingMiB int64) {
	var orphaned []ft.Guest
	for _, g := range r.Workers.Newest().Guests {
		if g.UUID == uuid || g.Pair == nil || g.Pair.Mechanism != ft.MechanismMirror {
			continue
		}
		switch {
		case g.State.Active() && !isReplica(g):
		case r.Workers.Has(g.UUID, worker.Promotion):
			arrivingMiB += r.bootMiB(g)
		case !runsAsReplica(g):
		case clock.Now(ctx).Before(memoryOf(r.Workers, g.UUID).history.Get().arrivesUntil):
			arrivingMiB += memoryBeyondWaiting(g)
		case !r.mayBeOld(ctx, g):
		case r.isReopenedAtOnce(g):
			old = append(old, g)
		default:
			orphaned = append(orphaned, g)
		}
	}
	slices.SortStableFunc(old, func(a, b ft.Guest) int { return cmp.Compare(memoryBeyondWaiting(b), memoryBeyondWaiting(a)) })
	return append(old, orphaned...), arrivingMiB
}

// mayBeOld reports whether the end of a replica's process may free memory.
func (r *Replicas) mayBeOld(ctx context.Context, g ft.Guest) bool {
	if memoryBeyondWaiting(g) == 0 {
		return false
	}
	age := memoryOf(r.Workers, g.UUID).history.Get().age
	if age != ageUnknown || r.Workers.Has(g.UUID, worker.Switchover) {
		return age != ageFresh
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	age, _ = r.recordAge(ctx, g) // A process that does not answer could not be terminated cleanly either.
	return age == ageOld
}

// endOldProcess terminates a replica's process cleanly if it is still an old process.
func (r *Replicas) endOldProcess(ctx context.Context, uuid string) error {
	ctx, cancel := clock.WithTimeout(ctx, freeMemoryTimeout)
	defer cancel()
	return r.Locked(ctx, uuid, func(ctx context.Context) error {
		g, err := r.Hypervisor.Guest(ctx, uuid)
		if err != nil || !g.State.Active() {
			return err
		}
		if !isReplica(g) {
			return errors.New("the guest has returned")
		}
		if age, err := r.recordAge(ctx, g); err != nil || age != ageOld {
			return err
		}
		// Until the domain is defined as a replica, the switchover may be undone, and the guest continues from this memory.
		if hasLeft, err := r.Hypervisor.DefinedAsSecondary(ctx, uuid); err != nil || !hasLeft {
			return cmp.Or(err, errors.New("its switchover has not finished"))
		}
		r.Log.Info().Str("guest", g.Name).Msg("terminating the guest's old process, because another guest needs its memory")
		return r.flushAndEndProcess(ctx, g)
	})
}
