package mirror

import (
	"cmp"
	"context"
	"crypto/tls"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// The replica of a mirrored guest, on its own host: see DESIGN.md.

// ReplicaOptions configure Replicas. All may be zero.
type ReplicaOptions struct {
	// Wanted asks the leader whether a switchover to this host is still under way, and returns the lease to resume the guest. Nil:
	// no guest is resumed here.
	Wanted func(ctx context.Context, r wire.SecondaryRef) (protect.Lease, error)
	// Medium asks the host of a mirrored guest about one of its read-only images. Nil: none is copied.
	Medium func(ctx context.Context, at ft.HostID, r wire.MediumRequest) (wire.MediumPart, error)
	// Lacks returns what this host lacks to start the guest of a replica with a definition, such as a bridge or memory. Nil:
	// nothing.
	Lacks func(ctx context.Context, replica ft.Guest, doc string) (string, error)
	// HoldWrites and Identity are the same as for the Driver.
	HoldWrites time.Duration
	Identity   func() (string, error)
	// Agent is this agent's side of TLS connections, with which it reads old images. Nil: they are not used.
	Agent *tls.Config
}

// Replicas keeps the replicas on this host.
type Replicas struct {
	*protect.Secondaries
	ReplicaOptions
	ready readiness
	// begun has, for each guest, what its newest replica began with: a primary that missed the answer asks again.
	begun sync.Map
	// postponed has, for each guest, the generation that was not made from old images only because libvirt did not answer.
	postponed sync.Map
}

// NewReplicas returns the replicas among a host's secondaries. It starts nothing.
func NewReplicas(s *protect.Secondaries, o ReplicaOptions) *Replicas {
	return &Replicas{Secondaries: s, ReplicaOptions: o}
}

// Secondary controls the QEMU of a replica.
type Secondary struct{ q protect.QEMU }

// NewSecondary returns the Secondary behind m.
func NewSecondary(m protect.Monitor) *Secondary { return &Secondary{protect.On(m)} }

// inSync reports whether the metadata of a guest say that it is a replica that can take over.
func inSync(g ft.Guest) bool { return isReplica(g) && g.Pair.State().CanTakeOver() }

// Offering is how the images of a replica are exported over NBD.
type Offering struct {
	protect.Names
	Address string
	Port    int
	// Peers are the names in the certificates of those that may connect: the primary, and perhaps this host's agent. None:
	// the connection is not encrypted.
	Peers []string
}

// Offer exports the images of a replica, so that the primary can write to them. The replica's QEMU does not touch them: it waits
// for a migration. Calling Offer again is harmless.
func (s *Secondary) Offer(ctx context.Context, o Offering, disks []ft.DiskSpec) error {
	if err := s.listen(ctx, o); err != nil {
		return err
	}
	all, err := s.q.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	images := make([]string, len(all))
	for n, d := range all {
		images[n] = protect.ImageBehind(d.Node)
	}
	g, err := s.q.Graph(ctx)
	if err != nil {
		return err
	}
	return s.exports(ctx, o.Names, images, variablesNode(g))
}

// exports exports each image as writable, and the variables of the firmware if there are any.
func (s *Secondary) exports(ctx context.Context, names protect.Names, images []string, variables string) error {
	for n, image := range images {
		if err := protect.Export(ctx, s.q, names, protect.ExportOf(n), image); err != nil {
			return err
		}
	}
	if len(images) == 0 {
		if err := s.exportLobby(ctx, names); err != nil {
			return err
		}
	}
	if variables == "" {
		return nil
	}
	return protect.Export(ctx, s.q, names, protect.VariablesExport, variables)
}

// listen starts the NBD server, unless an agent that was then stopped has started it.
func (s *Secondary) listen(ctx context.Context, o Offering) error {
	if offered, err := s.q.QueryBlockExports(ctx); err != nil || len(offered) > 0 {
		return err
	}
	return s.serve(ctx, o)
}

// serve starts the NBD server for a primary.
func (s *Secondary) serve(ctx context.Context, o Offering) error {
	if err := qmp.IgnoreRefusal(s.q.NBDServerStop(ctx)); err != nil {
		return err
	}
	return startNBDServer(ctx, s.q, qmp.TCP(o.Address, o.Port), o.Peers...)
}

// client is the primary's QEMU, as its agent describes it.
type client struct {
	peer  string // the name in its certificate; empty: it does not encrypt
	knows bool   // it asks for the exports by the guest's own names
}

func clientOf(b wire.CreateSecondary) client { return client{b.Peer, b.Named} }

func (h *Replicas) offering(uuid string, p ft.Ports, by client, others ...string) Offering {
	o := Offering{Names: protect.Names{UUID: uuid, Known: by.knows}, Address: h.Address, Port: p.NBD}
	if by.peer != "" {
		o.Peers = append([]string{by.peer}, others...)
	}
	return o
}

// restart restarts the process of a replica. Its disks stay as they are, and the primary's writes wait meanwhile. The new process
// has the given disks on shared storage.
func (h *Replicas) restart(ctx context.Context, g ft.Guest, by client, shared ...string) (wire.Endpoint, error) {
	if err := h.outdateIfUntrusted(ctx, g, by); err != nil {
		return wire.Endpoint{}, err
	}
	h.Log.Info().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Msg("the process of a replica is restarted")
	if g.State.Active() {
		if err := h.Hypervisor.Quit(ctx, g.UUID); err != nil {
			return wire.Endpoint{}, err
		}
	}
	if def, err := h.RunningDefinition(ctx, g.UUID); err == nil {
		h.upgrade(ctx, def)
	}
	var no error
	if len(shared) > 0 {
		if err := h.Hypervisor.StartWaiting(ctx, g.UUID, shared...); err != nil { // it is started without them
			no = protect.Refuse(ft.RefusedDisk, "%s cannot open the disks of %s that are on shared storage: %v", h.Host, g.Name, err)
		}
	}
	place, err := h.startAndExport(ctx, g, by)
	return place, cmp.Or(err, no)
}

// outdateIfUntrusted outdates and refuses a replica whose process has ended by itself, or that somebody has started or resumed. Its
// images may lack acknowledged writes: see DESIGN.md. The process is then started again, because QEMU cannot detach a replica while
// writes wait for it.
func (h *Replicas) outdateIfUntrusted(ctx context.Context, g ft.Guest, by client) error {
	if g.Pair.Replication.Copied() == 0 {
		return nil
	}
	why, err := h.whyUntrusted(ctx, g)
	if err != nil || why == "" {
		return err
	}
	if err := h.endAndOutdate(ctx, g.UUID, h.Hypervisor.Quit); err != nil {
		return err
	}
	_, err = h.startAndExport(ctx, g, by)
	h.Log.Warn().Err(err).Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Str("its_qemu", why).Msg("the replica is outdated, and needs a resync")
	return protect.Refuse(ft.RefusedOutdated, "the replica's QEMU on %s %s, so the replica may lack the last writes", h.Host, why)
}

// endAndOutdate outdates a replica. It first ends its process, if that runs: in a switchover, each refusal from then on lets the guest
// continue on its old host.
func (h *Replicas) endAndOutdate(ctx context.Context, uuid string, end func(ctx context.Context, uuid string) error) error {
	g, err := h.Hypervisor.Guest(ctx, uuid)
	if err == nil && g.State.Active() {
		err = end(ctx, uuid)
	}
	if err != nil || !isReplica(g) {
		return err
	}
	return h.Apply(ctx, g, ft.Outdate{})
}

// startAndExport starts the process of a replica that is in sync, unless it runs, and exports its images.
func (h *Replicas) startAndExport(ctx context.Context, g ft.Guest, by client) (wire.Endpoint, error) {
	m := g.Pair.Replication
	place := wire.Endpoint{Address: h.Address, Ports: m.Ports}
	if image, err := h.foreignImage(ctx, g.UUID); err != nil || image != "" {
		return place, cmp.Or(err, error(protect.Refuse(ft.RefusedDisk, "the replica of %s on %s was given another image, %s", g.Name, h.Host, image)))
	}
	if err := h.Hypervisor.StartWaiting(ctx, g.UUID); err != nil {
		return place, err
	}
	def, err := h.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return place, err
	}
	return place, h.WithMonitor(ctx, g.UUID, func(q protect.Monitor) error {
		return NewSecondary(q).Offer(ctx, h.offering(g.UUID, m.Ports, by), def.Guest().Disks)
	})
}

// isReplica reports whether a guest is the replica of a mirrored guest, in sync or not.
func isReplica(g ft.Guest) bool {
	m := g.Pair
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil
}

func isPrimaryOf(g ft.Guest, pair string) bool {
	m := g.Pair
	return m != nil && m.Role == ft.RolePrimary && m.Name == pair && m.Replication != nil
}
