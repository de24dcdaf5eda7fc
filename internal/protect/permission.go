package protect

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// permission is the leader's confirmation that a half of a pair on this host may start to serve. It has an end, because
// an agent may be suspended between the confirmation and its command to QEMU. If a leader has not heard this host for
// promote_after, it gives the failover up, and the other half serves.
type permission struct{ until time.Time }

type permissionKey struct{}

// NeedsPermission returns a context for work that starts a half only with the leader's permission, which Permit stores
// in it. The context also reaches work that continues without its caller.
func NeedsPermission(ctx context.Context) context.Context {
	return context.WithValue(ctx, permissionKey{}, &permission{})
}

// PermittedUntil returns when a permission ends that the leader gives now: fence_after after the last report that a leader
// has accepted. A leader counts from that report, or from a later moment, and for longer.
func PermittedUntil(accepted time.Time, fenceAfter time.Duration) time.Time {
	return accepted.Add(fenceAfter)
}

// Permit stores a permission, if the work needs one.
func Permit(ctx context.Context, until time.Time) {
	if p, ok := ctx.Value(permissionKey{}).(*permission); ok {
		p.until = until
	}
}

// permitted returns an error if the work needs a permission and has none, or if that has ended.
func permitted(ctx context.Context) error {
	p, ok := ctx.Value(permissionKey{}).(*permission)
	if !ok || clock.Now(ctx).Before(p.until) {
		return nil
	}
	return &ft.Fault{Code: ft.FaultUnavailable, Text: "the leader's permission to serve here is too old", Hint: "ask again"}
}

// permittedHost is this host's hypervisor for secondaries. Each step with which one begins to serve needs a permission.
type permittedHost struct{ Hypervisor }

// Connect attaches a secondary to the guest's network. Clients hear it from then on.
func (h permittedHost) Connect(ctx context.Context, uuid, doc string) error {
	if err := permitted(ctx); err != nil {
		return fmt.Errorf("the secondary stays off the guest's network: %w", err)
	}
	return h.Hypervisor.Connect(ctx, uuid, doc)
}

// Start starts a guest from its copy.
func (h permittedHost) Start(ctx context.Context, uuid string) error {
	if err := permitted(ctx); err != nil {
		return fmt.Errorf("the guest is not started: %w", err)
	}
	return h.Hypervisor.Start(ctx, uuid)
}

// OpenSession opens a session in which a guest that has come with its memory continues only with a permission.
func (h permittedHost) OpenSession(ctx context.Context, uuid string) (Session, error) {
	s, err := h.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return permittedSession{s}, nil
}

type permittedSession struct{ Session }

func (s permittedSession) QMP(ctx context.Context, command string, args, reply any) error {
	if command == "cont" {
		if err := permitted(ctx); err != nil {
			return fmt.Errorf("the guest does not continue: %w", err)
		}
	}
	return s.Session.QMP(ctx, command, args, reply)
}
