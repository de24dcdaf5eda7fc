package protect

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// Lease is the leader's confirmation that a secondary on this host may begin to serve. It expires, because an agent may be suspended
// between the confirmation and its command to QEMU: if a leader has not heard this host for promote_after, it gives the failover up,
// and the other half serves. The zero Lease allows nothing.
//
// Once the half is a primary, package lease looks after its right to go on.
type Lease struct{ Until time.Time }

// AlreadyServing returns the lease for a half that clients may hear already. Its promotion must be completed, with or without a leader,
// because only a primary is paused when its host is cut off.
func AlreadyServing(ctx context.Context) Lease {
	return Lease{Until: clock.Now(ctx).Add(SecondaryTimeout)}
}

// check returns an error if the lease has expired.
func (l Lease) check(ctx context.Context) error {
	if clock.Now(ctx).Before(l.Until) {
		return nil
	}
	return &ft.Fault{Code: ft.FaultUnavailable, Text: "the lease to serve here has expired", Hint: "ask again"}
}

// Leased returns this host's hypervisor with a lease. That in the options has none, so it lets no secondary begin to serve.
func (h *Secondaries) Leased(l Lease) Hypervisor { return withLease(h.Hypervisor, l) }

// withLease returns a hypervisor with this lease, in place of any that it had.
func withLease(hv Hypervisor, l Lease) Hypervisor {
	if old, is := hv.(leasedHost); is {
		hv = old.Hypervisor
	}
	return leasedHost{hv, l}
}

// leasedHost checks the lease before each step with which a secondary begins to serve.
type leasedHost struct {
	Hypervisor
	lease Lease
}

// Connect attaches a secondary to the guest's network. Clients hear it from then on.
func (h leasedHost) Connect(ctx context.Context, uuid, doc string) error {
	if err := h.lease.check(ctx); err != nil {
		return fmt.Errorf("the secondary stays off the guest's network: %w", err)
	}
	return h.Hypervisor.Connect(ctx, uuid, doc)
}

// Start boots a guest from its replica.
func (h leasedHost) Start(ctx context.Context, uuid string) error {
	if err := h.lease.check(ctx); err != nil {
		return fmt.Errorf("the guest is not started: %w", err)
	}
	return h.Hypervisor.Start(ctx, uuid)
}

// OpenSession opens a session in which a guest that has come with its memory is resumed only under the lease.
func (h leasedHost) OpenSession(ctx context.Context, uuid string) (Session, error) {
	s, err := h.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return leasedSession{s, h.lease}, nil
}

type leasedSession struct {
	Session
	lease Lease
}

func (s leasedSession) QMP(ctx context.Context, command string, args, reply any) error {
	if qmp.IsCont(command) {
		if err := s.lease.check(ctx); err != nil {
			return fmt.Errorf("the guest is not resumed: %w", err)
		}
	}
	return s.Session.QMP(ctx, command, args, reply)
}
