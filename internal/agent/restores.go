package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host"
	"ftagent/internal/host/checkup"
	"ftagent/internal/host/freeze"
	"ftagent/internal/host/rollback"
	"ftagent/internal/host/rollback/served"
)

// This file forwards the requests about restore points to an archive, which is a backup server outside the cluster. Hosts
// cannot connect to an archive, so each archive keeps "reverse" connections open to the hosts, over which they send their
// requests.

var (
	_ rollback.Libvirt = protectLibvirt{}
	_ served.Libvirt   = protectLibvirt{}
	_ freeze.Libvirt   = protectLibvirt{}
	_ checkup.Starter  = protectLibvirt{}
)

// hostRequestTimeout is the timeout for a request to an archive. It is shorter than ftctl's own timeout, so that ftctl can show
// the reason for a failure.
const hostRequestTimeout = 8 * time.Second

// archivesAPI forwards API requests to an archive.
type archivesAPI struct{ reverseConns *stream.ReverseConns }

// askArchive sends a request over a connection that the archive has opened to this host, and converts failures to API errors.
func askArchive[A any](ctx context.Context, reverseConns *stream.ReverseConns, archive string, request stream.HostRequest) (answer A, err error) {
	if err := ft.CheckName(archive); err != nil {
		return answer, inputError("archive: %v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, hostRequestTimeout)
	defer cancel()
	switch err = reverseConns.Ask(ctx, archive, request, &answer); {
	case errors.As(err, new(stream.RemoteError)):
		err = &ft.Fault{Code: ft.FaultRefused, Text: err.Error()}
	case errors.Is(err, context.DeadlineExceeded):
		err = &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("the archive %s did not answer within %v; check its network link and its disk", archive, hostRequestTimeout)}
	case err != nil:
		err = &ft.Fault{Code: ft.FaultUnavailable, Text: err.Error()}
	}
	return answer, err
}

// ArchivedNames implements api.Restores.
func (b archivesAPI) ArchivedNames(ctx context.Context, archive string) (map[string]string, error) {
	return askArchive[map[string]string](ctx, b.reverseConns, archive, stream.HostRequest{Task: stream.ListGuests})
}

// ArchivedGuest implements api.Restores.
func (b archivesAPI) ArchivedGuest(ctx context.Context, archive, uuid string) (wire.ArchivedGuest, error) {
	return askArchive[wire.ArchivedGuest](ctx, b.reverseConns, archive, stream.HostRequest{Task: stream.ListPoints, Source: ft.RestoreSource{UUID: uuid}})
}

// RequestPoint implements api.Restores.
func (b archivesAPI) RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	request := stream.HostRequest{Task: stream.TakePoint, Source: ft.RestoreSource{UUID: r.UUID}, Take: r}
	if api.IsDryRun(ctx) {
		request.Check = 1
	}
	switch {
	case r.Hold != 0:
		request.Task = stream.HoldPoint
	case r.Check:
		request.Task = stream.CheckPoints
	case api.IsDryRun(ctx):
		request.Take.KeepS = 0
	}
	return askArchive[wire.PointProgress](ctx, b.reverseConns, r.Archive, request)
}

func (a *Agent) recoveryInstancesAt(ctx context.Context, archive string) ([]ft.RecoveryInstance, error) {
	return askArchive[[]ft.RecoveryInstance](ctx, &a.reverseConns, archive, stream.HostRequest{Task: stream.ListRecoveryInstances})
}

func (a *Agent) hostsArchives() host.Archives {
	return host.Archives{
		ReverseConns: &a.reverseConns,
		Freeze: func(ctx context.Context, at ft.HostID, r wire.FreezeRequest) error {
			return a.peers.To(at).FreezeGuest(ctx, r)
		},
		PendingChange: func(ctx context.Context, at ft.HostID, r wire.PendingChangeRequest) (wire.PendingChange, error) {
			return a.peers.To(at).PendingChange(ctx, r)
		},
		AssistCapture: func(ctx context.Context, at ft.HostID, r wire.CaptureRequest) (wire.CaptureAnswer, error) {
			return a.peers.To(at).AssistCapture(ctx, r)
		},
		HookGuards: a.hook.Guards,
	}
}

// PreviewRestore implements api.Restores.
func (b *backend) PreviewRestore(ctx context.Context, r wire.RestoreRequest) (wire.RestorePreview, error) {
	cluster := b.hostAPI
	if r.Host == cluster.Host {
		return b.Host.PreviewRestore(ctx, r)
	}
	if !cluster.IsAlive(r.Host) {
		return wire.RestorePreview{}, &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%q is not an online host", r.Host)}
	}
	return cluster.peers.To(r.Host).PreviewRestore(ctx, r)
}

// Restore forwards a restore order to the guest's host.
func (p *peers) Restore(ctx context.Context, o wire.RestoreOrder) error {
	if o.Host == p.host {
		return p.guests.protection.RestoreGuest(ctx, o.Host, o)
	}
	return p.To(o.Host).RestoreGuest(ctx, o)
}
