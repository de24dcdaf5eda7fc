package mirror

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// job is an order, or another operation, on a mirrored guest of this host.
type job struct {
	*protect.Job
	d *Driver
	p *Primary

	// detached are disks that the guest had when its replica was made. The numbers of the quorums still count them.
	detached []string
	// since is the generation of the existing replica on the new host that is brought up to date; 0: none.
	since int
	// missed is set if an event said that a write to a replica has failed.
	missed string
	// failed is the generation of a newer replica for which an event said so.
	failed int
	// sources is the Replication.Sources of the replica that this order has made; empty: an earlier agent made it.
	sources string
}

// newJob adds the order of the disks to a job's metadata, and how many of them the replica has.
func (e *Driver) newJob(j *protect.Job) (t *job, err error) {
	t = &job{Job: j, d: e, p: NewPrimary(j.Session)}
	j.OnEvent = t.notice
	j.Detach = func(ctx context.Context, old *protect.Target) error { return t.p.DetachReplica(ctx, old.Link) }
	t.Metadata, err = t.Metadata.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.Order = nil
		for _, k := range t.Definition.Guest().Disks {
			m.Order = append(m.Order, k.Target)
		}
		if c := j.Stored; c != nil && c.Generation > 0 {
			m.SetCopied(c.Copied())
			t.detached = slices.DeleteFunc(slices.Clone(c.Order), func(target string) bool { return slices.Contains(m.Order, target) })
			if len(t.detached) > 0 {
				m.Order = c.Order // which QEMU has until the disks are numbered anew
			}
		}
	}))
	return t, err
}

// open opens a mirrored guest of this host.
func (e *Driver) open(ctx context.Context, lease protect.Lease, r wire.SecondaryRef) (*job, error) {
	j, err := e.NewJob(ctx, lease, ft.Order{
		ID: "switch", Term: r.Term, Level: ft.LevelHost, Move: ft.Move{Kind: ft.KindMove, Pair: r.Pair, From: e.Host, To: r.To},
		Pair: ft.Pair{Name: r.Pair, Mechanism: ft.MechanismMirror, Primary: &ft.Half{Host: e.Host, UUID: r.UUID}},
	})
	if err != nil {
		return nil, err
	}
	t, err := e.newJob(j)
	if err == nil {
		err = t.p.endCompare(ctx)
	}
	if err != nil {
		t.Session.Close()
		return nil, err
	}
	return t, nil
}

// notice notes that a write to a replica has failed.
func (t *job) notice(e qmp.Event) {
	if e.Event == qmp.EventQuorumBad {
		v := releasedHealth{Health: protect.Health{Role: ft.RolePrimary, Generation: t.Metadata.Replication.Generation}}
		v.Event(time.Time{}, e)
		t.missed = cmp.Or(t.missed, v.bad)
		t.failed = max(t.failed, v.early)
	}
}

// describe describes the replica of a generation to the host that makes it or already has it.
func (t *job) describe(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	b, err := t.DescribeSecondary(ctx, generation, state)
	if err != nil {
		return b, err
	}
	b.Since = t.since
	b.Mark, err = b.Mark.Apply(ft.Reconfigure(func(m *ft.Replication) {
		if m.Machine = t.Definition.Machine(); generation != t.Metadata.Replication.Generation {
			m.SetCopied(len(t.Definition.Guest().Disks))
		}
	}))
	if err == nil && t.d.Identity != nil {
		b.Peer, err = t.d.Identity()
	}
	return b, err
}

// createReplica asks a host to make a replica. Meanwhile it watches the old one; nil means that there is none.
func (t *job) createReplica(ctx context.Context, at ft.HostID, generation int, old *protect.Target) (protect.Link, error) {
	b, err := t.describe(ctx, generation, ft.ProtectionSeeding)
	if err != nil {
		return protect.Link{}, err
	}
	if t.sources, err = t.sourcesDigest(ctx); err != nil {
		return protect.Link{}, err
	}
	if b.Mark, err = b.Mark.Apply(ft.Reconfigure(func(m *ft.Replication) { m.Sources = t.sources })); err != nil {
		return protect.Link{}, err
	}
	return t.CreateSecondary(ctx, at, b, old)
}

// awaitResync waits until the disks are copied, unless the new replica's host falls silent.
func (t *job) awaitResync(ctx context.Context, next *protect.Target, old *protect.Target) error {
	return t.AwaitResync(ctx, next, old, func() error {
		if t.Silent(ctx, next.Host) {
			return protect.Refuse(ft.RefusedUnreachable, "%s has fallen silent while the disk was copied to it", next.Host)
		}
		return nil
	})
}

// rearrange moves the guest's disks onto quorums, or back to where libvirt expects them. If the mirroring is suspended, what has
// changed since is known afterwards, too.
func (t *job) rearrange(ctx context.Context, insert bool) error {
	steps := protect.QuorumSteps{Insert: protect.InsertQuorums, Remove: removeQuorums}
	steps.NoUndo = len(t.detached) > 0 // the quorums have other numbers than Insert would give them
	if t.Metadata.Replication.Suspended == nil {
		return t.Rearrange(ctx, insert, steps)
	}
	l := t.link(t.Metadata.Replication.Generation, wire.Endpoint{})
	steps.Insert = func(ctx context.Context, p *protect.Primary, disks []ft.DiskSpec) error {
		if err := p.InsertQuorums(ctx, disks); err != nil {
			return err
		}
		return (&Primary{p}).TrackAbove(ctx, disks, l)
	}
	steps.Remove = func(ctx context.Context, p *protect.Primary, disks []ft.DiskSpec) error {
		if err := (&Primary{p}).TrackBelow(ctx, disks, l); err != nil {
			return err
		}
		return p.RemoveQuorums(ctx, disks)
	}
	return t.Rearrange(ctx, insert, steps)
}

func removeQuorums(ctx context.Context, p *protect.Primary, disks []ft.DiskSpec) error {
	return p.RemoveQuorums(ctx, disks)
}

// link describes the replica of a generation as the primary's QEMU knows it.
func (t *job) link(generation int, place wire.Endpoint) protect.Link {
	l := t.Link(generation, place)
	if len(t.detached) > 0 {
		l.Disks = max(l.Disks, len(t.Metadata.Replication.Order))
	}
	l.NICs, l.HoldWrites, l.TLS = nil, t.Settings.HoldWrites, t.d.Identity != nil
	return l
}

// replicas is Primary.replicas for a guest that may have got disks since its present replica was made.
func (t *job) replicas(ctx context.Context) (current, others []int, err error) {
	m := t.Metadata.Replication
	return t.p.replicasOf(ctx, func(generation int) int {
		if generation == m.Generation {
			return m.Copied()
		}
		return len(t.Definition.Guest().Disks)
	})
}

// keepVariables resumes the copy of the firmware's variables, for a guest that already runs.
func (t *job) keepVariables(ctx context.Context, l protect.Link) {
	if err := t.p.KeepVariables(ctx, l); err != nil {
		t.Log.Error().Err(err).Msg("the variables of the guest's firmware are not copied any more")
	}
}
