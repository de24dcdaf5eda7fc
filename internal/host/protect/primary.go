package protect

import (
	"context"
	"slices"
	"strings"

	"ftagent/internal/machine/qmp"
)

// Primary controls the QEMU that runs a guest, with or without a secondary.
type Primary struct{ QEMU QEMU }

// NewPrimary returns a Primary that sends its commands to the monitor m.
func NewPrimary(m Monitor) *Primary { return &Primary{On(m)} }

// Prefetched returns a Primary that answers some queries from a cache, which shortens the next pause of the guest. That pause
// must follow immediately (see qmp.Client.Prefetched).
func (p *Primary) Prefetched(ctx context.Context) *Primary {
	return &Primary{QEMU{p.QEMU.Prefetched(ctx)}}
}

// Connect adds a block node with the given name that is connected to an NBD export of the secondary at the other end of the
// link.
func (p *Primary) Connect(ctx context.Context, l Link, name, export string) error {
	node := qmp.NBD{Name: name, Host: l.Address, Port: l.Ports.NBD, Export: OwnName(l.UUID, export)}
	if l.TLS {
		node.TLSCreds = l.ID("tls")
	}
	return p.QEMU.BlockdevAdd(ctx, node)
}

// UsesOwnNames reports whether all of QEMU's connections for a link use export names that contain the guest's UUID (see
// OwnName). QEMU uses the same names when it reconnects. The result can be false only for a connection from before an upgrade.
func (p *Primary) UsesOwnNames(ctx context.Context, l Link) (bool, error) {
	nodes, err := p.QEMU.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		// a node of this link whose export name has no UUID
		if GenerationOf(n.Name, "nbd") == l.Generation && !strings.Contains(n.File, l.UUID) {
			return false, err
		}
	}
	return err == nil, err
}

// DropReplicas removes from a disk's quorum node those of its replica nodes for which shouldDrop returns true.
func (p *Primary) DropReplicas(ctx context.Context, disk int, shouldDrop func(node string) bool) error {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	return p.PausedIfThreads(ctx, func() error { return p.QEMU.removeChildren(ctx, g, g.Replicas(disk), shouldDrop) })
}

// YankConnections makes QEMU close the connections of the block nodes and character devices in names, even if they are blocked.
// If includeMigration is true, it also closes the connection of a migration.
func (p *Primary) YankConnections(ctx context.Context, names []string, includeMigration bool) error {
	all, err := p.QEMU.QueryYank(ctx)
	if err != nil {
		return err
	}
	ours := slices.DeleteFunc(all, func(c qmp.Connection) bool {
		if c.IsMigration() {
			return !includeMigration
		}
		return !slices.Contains(names, c.Chardev) && !slices.Contains(names, c.Node)
	})
	if len(ours) == 0 {
		return nil
	}
	if !includeMigration { // One of the connections may have closed since the query.
		return qmp.IgnoreRefusal(p.QEMU.Yank(ctx, ours...))
	}
	return p.QEMU.Yank(ctx, ours...)
}
