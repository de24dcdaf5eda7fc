package agent

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host"
	"ftagent/internal/host/checkup"
	"ftagent/internal/leader/control"
	"ftagent/internal/leader/control/voting"
	"ftagent/internal/livemigrate"
	"ftagent/internal/monitor/audit"
)

// backend implements api.Backend by embedding the components that serve the API's requests.
type backend struct {
	control.API
	voting.VoterAPI
	*guestAPI
	*host.Host
	moveAPI
	*keysAPI
	*hostAPI
	shutdownAPI
	detourAPI
	*checkup.Collector
	selftestAPI
	*notifyAPI
	*lastStatusAPI
	archivesAPI
	api.OperationService
}

func newBackend(a *Agent) *backend {
	collector := &checkup.Collector{
		Cluster: a.Cluster, Settings: a.live, AgentVersion: a.o.Version, Root: a.info.root, Hypervisor: a.o.Hypervisor, Hook: a.hook, Peers: a.peers.Peers,
		Promotions: a.promotions, Leave: a.moveCheck(), Watchdog: a.watchdog, Ports: a.probePorts, Labels: func() ft.Labels { return a.place.get().labels },
		Offer: a.info.Offer, Certificates: a.keys.currentCertificates, Replacing: a.keys.rotationPendingReason, AskFences: a.lead.AskFences, LeaderStatus: a.lead.API().Status,
		WithMisnamedThreads: a.guests.protection.WithMisnamedThreads, HasSlowHoles: a.guests.protection.HasSlowHoles, Receivers: a.notify.receivers.All,
	}
	if p := a.guests.protection; p.Protects() {
		collector.Relay = a.relay
		collector.Silences = p.RequiredReplicas().Silences
	}
	return &backend{a.lead.API(), a.lead.VoterAPI(), a.guests, a.guests.protection, moveAPI{a.executor, a.destination, a.guests}, a.keys, newHostAPI(a), shutdownAPI{a.guests, a.peers}, detourAPI{a.Cluster, a.lead.API(), a.peers}, collector, newSelftestAPI(a), a.notify, a.lastStatus, archivesAPI{&a.reverseConns}, a.operations}
}

func newHostAPI(a *Agent) *hostAPI {
	return &hostAPI{Cluster: a.Cluster, version: a.o.Version, hypervisor: a.o.Hypervisor, audit: a.audit, peers: a.peers}
}

// Version describes this agent.
func (b *hostAPI) Version(ctx context.Context) wire.VersionInfo {
	v := wire.VersionInfo{Version: b.version, Host: b.Host, Driver: b.hypervisor.Driver(), Leadership: b.Leadership(), Cluster: b.ID(), Ledger: b.LedgerState()}
	if f, err := b.hypervisor.Facts(ctx); err != nil {
		v.Hypervisor = err.Error()
	} else {
		v.Hypervisor = f.Hypervisor
	}
	return v
}

// describer is a Hypervisor that can describe the virtual hardware of its guests.
type describer interface {
	GuestHardware(ctx context.Context, uuid string) (wire.GuestHardware, error)
}

// GuestHardware describes the virtual hardware of a guest, and forwards the request if the guest is on another host.
func (b *hostAPI) GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error) {
	if at == b.Host {
		if hv, ok := b.hypervisor.(describer); ok {
			return hv.GuestHardware(ctx, uuid)
		}
		return wire.GuestHardware{}, inputError("%s has no libvirt", at)
	}
	if !b.IsAlive(at) {
		return wire.GuestHardware{}, &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%q is not an online host", at)}
	}
	return b.peers.To(at).GuestHardware(ctx, at, uuid)
}

// moveAPI serves the API requests for migrations from and to this host.
type moveAPI struct {
	executor    *livemigrate.Executor
	destination *livemigrate.Destination
	guests      *guestAPI
}

// TakeOrder accepts an order from the leader. Whether the sender is still the leader is decided by the order's term, not by the
// sender's name.
func (b moveAPI) TakeOrder(ctx context.Context, _ ft.HostID, o ft.Order) (ft.OrderStatus, error) {
	return b.executor.Take(ctx, o)
}

// AbortOrder aborts one of this host's orders at the leader's request.
func (b moveAPI) AbortOrder(ctx context.Context, _ ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error) {
	return b.executor.Abort(ctx, o)
}

// Reserve reserves capacity for a guest that will be migrated to this host.
func (b moveAPI) Reserve(ctx context.Context, _ ft.HostID, r wire.ReservationRequest) (wire.Reservation, error) {
	return b.destination.Reserve(ctx, r)
}

// Release releases the capacity that was reserved for an order.
func (b moveAPI) Release(_ context.Context, peer ft.HostID, orderID string) error {
	b.destination.Release(peer, orderID)
	return nil
}

// Autostart enables autostart for a guest that was migrated here and had it on its previous host. Unless the guest is a
// secondary or a member of a group, only the host that reserved capacity for it may request this.
func (b moveAPI) Autostart(ctx context.Context, peer ft.HostID, uuid string) error {
	g, err := b.guests.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	isSecondary := g.Pair != nil && g.Pair.Role == ft.RoleSecondary
	if g.Group == nil && !isSecondary && !b.destination.CameFrom(peer, uuid) {
		return &ft.Refusal{Code: ft.RefusedNotSecondary, Detail: fmt.Sprintf("%s on %s did not come from %s, so that host may not change its autostart", g.Name, b.guests.Host, peer)}
	}
	return b.guests.hypervisor.SetAutostart(ctx, uuid, true)
}

// CheckOrder runs all preflight checks of an order for the leader, without executing the order.
func (b moveAPI) CheckOrder(ctx context.Context, _ ft.HostID, o ft.Order) ([]ft.Check, error) {
	return b.executor.Preflight(ctx, o)
}

// CheckArrival checks whether a guest could move here.
func (b moveAPI) CheckArrival(ctx context.Context, _ ft.HostID, r wire.ReservationRequest) ([]ft.Check, error) {
	return b.destination.Checks(ctx, r), nil
}

// Local returns an API client for this host's own agent, for use by the subcommands of ftagent.
func Local(c *config.Config) (*api.Client, error) {
	return api.NewClient(api.Options{Socket: c.API.Socket, Timeout: 3 * voting.VoterTimeout})
}

// inputError returns the API error for an invalid request.
func inputError(format string, a ...any) error {
	return &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf(format, a...)}
}

// hostAPI serves the API requests for this agent's version, its audit records, and the hardware of guests.
type hostAPI struct {
	*membership.Cluster
	version    string
	hypervisor Hypervisor
	audit      *audit.Log
	peers      *peers
}
