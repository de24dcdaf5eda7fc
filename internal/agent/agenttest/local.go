package agenttest

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// This file has the requests that an agent answers without a leader.

// Version answers like api.Client.
func (a *Agent) Version(context.Context) (wire.VersionInfo, error) { return a.VersionInfo, a.Err }

// OwnRole answers like api.Client.
func (a *Agent) OwnRole(context.Context) (wire.Access, error) { return a.Role, a.Err }

// GetReport answers like the client of an agent that has no such route.
func (*Agent) GetReport(context.Context, published.ReportRequest) (published.Report, error) {
	return published.Report{}, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoEndpoint}
}

// LastStatus implements api.Local. The tests of package agent cover what an agent remembers.
func (*Agent) LastStatus(context.Context) (wire.LastStatus, error) {
	return wire.LastStatus{}, errors.ErrUnsupported
}

// GuestHardware implements api.Local.
func (a *Agent) GuestHardware(context.Context, ft.HostID, string) (wire.GuestHardware, error) {
	if !isSet(&a.Hardware) {
		return wire.GuestHardware{}, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoEndpoint}
	}
	return a.Hardware, nil
}

// Audit implements api.Local.
func (a *Agent) Audit(ctx context.Context, since time.Duration) (wire.Audit, error) {
	audit, err := a.AuditRound(ctx, since)
	audit.Missing = nil
	return audit, err
}

// AuditRound implements api.Local.
func (a *Agent) AuditRound(_ context.Context, since time.Duration) (wire.Audit, error) {
	a.Lock()
	defer a.Unlock()
	audit := a.Audited
	audit.Records = slices.DeleteFunc(slices.Clone(audit.Records), func(r wire.AuditedRequest) bool { return since > 0 && a.now().Sub(r.At) > since })
	return audit, a.Err
}

// RetiredCopy implements api.Local. Only web has a retired copy.
func (a *Agent) RetiredCopy(_ context.Context, guest string) (wire.RetiredCopy, error) {
	a.Lock()
	defer a.Unlock()
	if guest == "web" {
		retired := time.Date(2026, 1, 5, 14, 30, 0, 0, time.UTC)
		return wire.RetiredCopy{Guest: guest, UUID: "6f1c2a9e-3b7d-4e58-9a41-0c5d8e2f7b13", Host: "host-a", Retired: retired, Shared: []string{"vdb"}}, nil
	}
	if !slices.ContainsFunc(a.status().Guests, func(g overview.GuestStatus) bool { return g.Name == guest }) {
		return wire.RetiredCopy{}, fault(ft.FaultInput, "", "host-a has no guest %q", guest)
	}
	return wire.RetiredCopy{}, fault(ft.FaultRefused, "", "%s on host-a is not an old copy left behind by a failover", guest)
}

// FreeCopy implements api.Local.
func (a *Agent) FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error) {
	old, err := a.RetiredCopy(ctx, r.Guest)
	old.Freed = err == nil
	a.Lock()
	defer a.Unlock()
	return old, errors.Join(a.record(r), err)
}

// StandaloneView implements api.Local.
func (a *Agent) StandaloneView(_ context.Context, guest string) (wire.StandaloneView, error) {
	v := wire.StandaloneView{Pair: guest, Host: "host-a"}
	waits, isMirrored := a.Waiting[guest]
	if !isMirrored {
		return v, fault(ft.FaultInput, "", "host-a has no running guest %q that is mirrored through its relay", guest)
	}
	if waits {
		v.Waits, v.Replicas = "its replica on host-c does not answer", []ft.HostID{"host-c"}
	}
	return v, nil
}

// Standalone implements api.Local.
func (a *Agent) Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error) {
	v, err := a.StandaloneView(ctx, r.Guest)
	if err != nil {
		return v, err
	}
	v.Forced = true
	a.Lock()
	defer a.Unlock()
	return v, a.record(r)
}
