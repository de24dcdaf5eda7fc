package mirror

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/migrations"
	"ftagent/internal/migrations/quorums"
)

// This file runs the migration in package quorums, which needs exclusive access to a guest and an answer from the leader.

// leaveQuorums must precede any other change to the guest's block graph or replicas.
func (j *Job) leaveQuorums(ctx context.Context) error {
	return quorums.Leave(ctx, j.Job, quorums.Steps{
		Outdate:   func(generation int) error { return j.OutdateUpTo(ctx, generation) },
		WriteBack: func() { j.writeBack(ctx, datapath.Plain) },
	})
}

// mayHaveQuorums reports whether g is a running guest whose QEMU may write to a replica directly.
func mayHaveQuorums(g ft.Guest) bool {
	return g.State.Active() && migrations.WithoutRelay(g.Pair) && g.Pair.Role == ft.RolePrimary
}

// migrateQuorums is the routine that migrates a guest without waiting for the order that resyncs it. That order may be far off,
// and until the migration the guest's writes wait whenever the outdated replica is unreachable.
func (d *Driver) migrateQuorums(ctx context.Context, g ft.Guest) time.Duration {
	err := d.Workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error {
		job, err := d.Open(ctx, d.Lease(g.UUID), d.RefOf(g))
		if err != nil {
			return err
		}
		defer func() { job.Session.Close() }()
		return job.leaveQuorums(ctx)
	})
	if err == nil {
		return 24 * time.Hour // The routine stays wanted until the resync, but has nothing more to do.
	}
	if worker.Postponed(err) != nil {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest could not be disconnected from its outdated replica: trying again")
	}
	return 2 * protect.WatchEvery
}
