package qemusim

import (
	"context"
	"errors"
	"maps"
	"path"

	"ftagent/internal/relay"
)

// check is a relay's comparison of a replica with its guest's disks. It needs no digests, and is complete as soon as it has begun.
type check struct {
	id    string
	state relay.CheckState
}

// BeginCheck implements relay.Checker. A disk differs, and is repaired, as a whole.
func (r *Relay) BeginCheck(ctx context.Context, uuid string, c relay.Check) error {
	return r.onReplica(ctx, "BeginCheck", uuid, c.Generation, func(g *attached, l *link) error {
		if g.ended() || !l.Latched || !r.takes(l) {
			return errSilent
		}
		state := relay.CheckState{Done: maps.Clone(g.Disks)}
		for disk, bytes := range g.Disks {
			if state.Read += bytes; !g.q.equals(disk, l.remote) {
				state.Different += bytes
				l.remote.host.domains[uuid].data[disk] = r.h.domains[uuid].data[disk]
			}
		}
		g.check = &check{id: c.ID, state: state}
		return nil
	})
}

// StepCheck implements relay.Checker.
func (r *Relay) StepCheck(ctx context.Context, uuid string, s relay.CheckStep) (state relay.CheckState, err error) {
	err = r.onGuest(ctx, "StepCheck", uuid, 0, func(g *attached) error {
		if g.check == nil || g.check.id != s.ID {
			return errors.New("the check has ended")
		}
		state = g.check.state
		return nil
	})
	return state, err
}

// EndCheck implements relay.Checker.
func (r *Relay) EndCheck(ctx context.Context, uuid string) error {
	return r.onGuest(ctx, "EndCheck", uuid, 0, func(g *attached) error {
		g.check = nil
		return nil
	})
}

// toCheck reports whether a node leads to an export of the check that the relay has of this guest.
func (q *QEMU) toCheck(n *node) bool {
	g := q.attached()
	return g != nil && g.check != nil && path.Base(n.export) == g.check.id
}
