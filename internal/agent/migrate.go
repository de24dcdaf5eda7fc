package agent

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/migrations"
)

// migrationRetryDelay is the time between two attempts to migrate the host's stored data.
const migrationRetryDelay = 10 * time.Second

// migrate runs the migrations of the host's stored data until they succeed. It runs beside the other parts of the agent, because a
// migration may need libvirt, and the agent must vote and renew leases even while libvirt is down.
func (a *Agent) migrate(ctx context.Context) error {
	libvirt, _ := a.o.Hypervisor.(migrations.Libvirt)
	for attempt := 1; ; attempt++ {
		err := migrations.Run(ctx, migrations.Host{DataDir: a.cfg.Cluster.DataDir, Libvirt: libvirt})
		if err == nil {
			return nil
		}
		if attempt == 2 { // The first attempt may come before the connection to libvirt.
			a.log.Info().Err(err).Msg("stored data cannot be migrated yet: trying again")
		}
		if clock.Sleep(ctx, migrationRetryDelay) != nil {
			return nil //nolint:nilerr // The agent is stopping.
		}
	}
}
