package loop

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
)

// ungroup removes the stale metadata of a removed group from a guest. The host's next report shows whether that has worked.
func (c *Core) ungroup(ctx context.Context, g ft.Instance) {
	if err := c.SetGroup(ctx, GroupInstance{Uuid: g.UUID, Domain: g.Domain, Host: g.Host}, nil); err != nil {
		c.log.Warn().Err(err).Msg("the metadata of a removed group could not be deleted yet: trying again later")
	}
}

// GroupInstance is one libvirt domain of a group's member. The replicas of a mirrored guest count too, because after a failover
// the guest runs with its replica's metadata.
type GroupInstance struct {
	Uuid, Domain string
	Host         ft.HostID
	// HostIsDown is true if the host is not alive.
	HostIsDown bool
}

// SetGroup writes a group's metadata into one domain. If m is nil, it removes them.
func (c *Core) SetGroup(ctx context.Context, s GroupInstance, m *ft.GroupMetadata) error {
	if err := api.StopDryRun(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, MetadataTimeout)
	defer cancel()
	if err := c.o.SetGroup(ctx, s.Host, s.Uuid, m); err != nil {
		return fmt.Errorf("guest %s on %s: %w", s.Domain, s.Host, err)
	}
	return nil
}
