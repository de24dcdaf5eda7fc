package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// The faults in this file silently corrupt bytes of replicas, which the leader's scheduled verifications must find.

const (
	checkVerified Check = "12 a verification says the truth"

	countDamaged = "life: a byte of a replica changes"
	countFound   = "(verifications that found a difference)"
	countEqual   = "(verifications that found none)"
)

// verifications is the part of an agent that verifies.
type verifications struct {
	verifies *guest        // the guest that is being verified, or nil
	asked    time.Duration // when that verification was requested
}

// verify asks a host for a verification, for the leader.
func (a *agent) verify(ctx context.Context, at ft.HostID, o wire.VerifyOrder) (ft.Verification, error) {
	return request(ctx, a, at, "verify", leader.OrderTimeout, func(b *agent, reply func(ft.Verification, error)) {
		result, err := b.product.VerifyGuest(context.Background(), a.name, o)
		b.checkVerification()
		if err == nil && result.Running() && b.verifies == nil {
			b.verifies, b.asked = a.s.guest(o.UUID), a.s.now
		}
		reply(result, err)
	})
}

// damage changes a byte of a replica, which may be nil. Without a schedule nothing would find it.
func damage(s *Sim, x *instance) bool {
	if x == nil || len(x.dom.Definition().Disks) == 0 || s.shape.settings.Verify.Every == 0 {
		return false
	}
	s.trace.add("a byte of %s on %s changes", x.d.g.name, x.at.name)
	x.at.kvm.Damage(x.d.g.uuid)
	x.d.g.protected.damaged = s.now
	return true
}

// checkVerification checks the agent's verification once it has ended.
func (a *agent) checkVerification() {
	s, g := a.s, a.verifies
	if g == nil || a.product.Verification(g.uuid).Running() {
		return
	}
	a.verifies = nil
	result := a.product.Verification(g.uuid)
	x := a.instance(g.uuid)
	damaged := g.protected.damaged
	switch {
	case result.Differed() && damaged == 0:
		s.fail(checkVerified, "%s says that the replica of %s differed, and nobody has changed it", a.name, g.name)
	case result.Complete() && damaged < a.asked && x != nil && slices.Contains(x.differs(), result.Replica):
		s.fail(checkVerified, "%s has verified %s (%s), and its replica on %s differs", a.name, g.name, result.Result(), result.Replica)
	case result.Differed():
		s.fig.count(countFound)
	case result.Complete():
		s.fig.count(countEqual)
	}
}

// differs returns the hosts of the guest's complete replicas whose content differs from the primary's.
func (x *instance) differs() (on []ft.HostID) {
	for _, o := range x.replicas() {
		if isReplica(o.metadata()) && x.dom.Differs(o.dom) {
			on = append(on, o.at.name)
		}
	}
	return on
}

// awaitsVerification reports whether a scheduled verification has yet to repair a replica. Without a schedule, only the replica of a
// converted guest can differ, and its verification begins later than a random run ends.
func (s *Sim) awaitsVerification() bool {
	return s.shape.settings.Verify.Every > 0 && len(s.unrepairedYet()) > 0
}

// unrepairedYet describes the guests whose replicas wait for a verification.
func (s *Sim) unrepairedYet() (why []string) {
	for _, g := range s.guests {
		if g.protected == nil || g.protected.damaged == 0 {
			continue
		}
		for _, x := range s.instances(g) {
			if x.serves() && x.differs() != nil {
				why = append(why, fmt.Sprintf("the replica of %s still differs: %s", g.name, s.whereInstances(g)))
			}
		}
	}
	return why
}
