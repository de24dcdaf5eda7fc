package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/livemigrate"
	"ftagent/internal/protect"
	"ftagent/internal/protect/colo"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/wire"
)

// coloParts is what this host does for COLO pairs; nil if its hypervisor does not support them.
type coloParts struct {
	at     string          // address on which secondaries listen; empty: none can be made here
	halves coloSecondaries // nil: no secondary can be made here
	engine livemigrate.Mechanism
	watch  coloWatch
	// The guard uses halt, goOn and end. read returns what a guest's definition means for a pair.
	halt, goOn, end func(ctx context.Context, uuid string) error
	start           func(ctx context.Context, uuid string) error // nil: no guest starts with this host
	read            func(ctx context.Context, uuid string, kind ft.Mechanism) (ft.GuestSpec, error)
	// receive makes a guest continue from its copy on this host; nil: not supported.
	receive func(ctx context.Context, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error)
	// storeTPM stores the state of a guest's TPM for its copy on this host, and keepTPMs sends those of this host's guests
	// until ctx ends; nil: not supported.
	storeTPM func(ctx context.Context, s wire.TPMState) error
	keepTPMs func(ctx context.Context) error
	// medium answers about a read-only image of a guest of this host; nil: not supported.
	medium func(ctx context.Context, r wire.MediumRequest) (wire.MediumPart, error)
	// check checks the replicas of this host until ctx ends, and ready adds what it has found to a guest; nil: nothing does.
	check func(ctx context.Context) error
	ready func(g *ft.Guest)
	// sums returns digests of an old image of this host; nil: not supported.
	sums func(ctx context.Context, r wire.DigestRequest) ([]byte, error)
	// suspend suspends the mirroring of a guest; nil: not supported.
	suspend func(ctx context.Context, r wire.SecondaryRef, s ft.Suspension) error
	// unblock frees a secondary that waits for its lost primary; nil: none ever does.
	unblock func(r wire.SecondaryRef)
	// kept are the images that were not deleted with their replicas; nil: none ever are.
	kept *keptImages
	// unset ends the pair when its primary's mark is removed; nil: nothing else has to be done.
	unset func(ctx context.Context, g ft.Guest) error
}

// coloSecondaries makes and promotes secondaries (protect.Secondaries).
type coloSecondaries interface {
	Build(ctx context.Context, b wire.CreateSecondary) (wire.Endpoint, error)
	Drop(ctx context.Context, r wire.SecondaryRef) error
	Fence(ctx context.Context, r wire.SecondaryRef) error
	Promote(ctx context.Context, r wire.SecondaryRef, l protect.Lease) error
}

// coloWatch returns the health of the halves (protect.Watch).
type coloWatch interface {
	Run(ctx context.Context) error
	Hold(uuid string) (release func())
	Health(uuid string) (ft.ReplicationHealth, bool)
	Obsolete(uuid string, generation int)
	Anew(uuid string)
	Hung() ([]string, error)
}

func (a *Agent) buildCOLO() (err error) {
	m := a.machine()
	if m == nil {
		return nil
	}
	hv := m.libvirt
	bootID, err := lease.BootID()
	if err != nil {
		return err
	}
	if err := a.buildLeases(bootID, m.contactDir); err != nil {
		return err
	}
	c := a.cfg.COLO
	settings := protect.Settings{
		CheckpointDelay: c.CheckpointDelay, CompareTimeout: c.CompareTimeout, HangAfter: c.HangAfter,
		Bandwidth: int64(c.Bandwidth) << 20, Strict: c.Mode == "strict", HoldWrites: lease.WritesWait(a.cfg.Failover.FenceAfter, a.cfg.Failover.Watchdog != ""),
		FenceAfter: a.cfg.Failover.FenceAfter,
	}
	address, err := a.coloAddress()
	if err != nil {
		return err
	}
	drivers := protect.Drivers{} // filled below
	parts := &coloParts{
		at: address, start: hv.Start,
		end: func(ctx context.Context, uuid string) error { return protect.Retire(ctx, hv, uuid) },
		read: func(ctx context.Context, uuid string, kind ft.Mechanism) (ft.GuestSpec, error) {
			if kind == ft.MechanismMirror && m.tls {
				if _, err := protect.Identity(); err != nil {
					return ft.GuestSpec{}, err
				}
			}
			kind = cmp.Or(kind, ft.MechanismCOLO) // the first release names none
			g, err := drivers.Read(ctx, hv, uuid, kind)
			if err != nil {
				return g, err
			}
			return drivers.ReadOwned(ctx, hv, g, kind)
		},
	}
	var identity func() (string, error)
	var agent *tls.Config // otherwise anybody on this host could read the disks meanwhile
	if m.tls {
		identity, agent = protect.Identity, a.keys.clientTLS
	}
	var halves *protect.Secondaries
	var replicas *mirror.Replicas
	if address != "" {
		parts.kept = &keptImages{
			file: filepath.Join(a.cfg.Cluster.DataDir, "kept-images.json"), changed: a.reportSoon.kick, log: a.component("colo"),
			unused: func(ctx context.Context, image string) (bool, error) { return protect.Unused(ctx, hv, image) },
		}
		parts.kept.load()
		halves, err = protect.NewSecondaries(protect.SecondariesOptions{
			Drivers: drivers, Kept: func(image string) { parts.kept.set(image, true) },
			Host: a.Host, Hypervisor: hv, Address: address, Bridge: c.Bridge, Free: m.portFree, PortFirst: c.Ports.First, PortLast: c.Ports.Last,
			Record: a.guests.record,
			Room:   func(ctx context.Context, o ft.Order) error { return a.destination.Keep(ctx, o) }, Log: a.component("colo"),
		})
		if err != nil {
			return err
		}
		replicas = mirror.NewReplicas(halves, mirror.ReplicaOptions{
			HoldWrites: settings.HoldWrites, Identity: identity, Medium: a.peers.medium, Lacks: a.info.lacks, Wanted: a.guests.stillWanted, Agent: agent,
		})
		parts.halves, parts.receive, parts.storeTPM, parts.sums = halves, replicas.Receive, replicas.StoreTPM, replicas.Sums
		parts.check = func(ctx context.Context) error { return replicas.Run(ctx, a.reportSoon.kick) }
	}
	parts.ready = func(g *ft.Guest) {
		if g.NoLink = a.info.noLink(*g); halves != nil && g.Pair != nil && g.Pair.Role == ft.RoleSecondary {
			g.Unready = replicas.Unready(g.UUID)
			if drives, known := replicas.Loaded(g.UUID); known {
				g.Loaded = drives
			}
		}
	}
	watch, err := protect.NewWatch(protect.WatchOptions{
		Drivers: drivers, Hypervisor: hv, Settings: settings, Vouches: a.vouches, OnChange: a.reportSoon.kick, Log: a.component("colo"),
		Silent: a.silent,
		Free: func(ctx context.Context, uuid string, m ft.PairMark) error {
			return a.leases.Confirm(ctx, uuid, m, true)
		},
	})
	if err != nil {
		return err
	}
	parts.watch, parts.unblock = watch, func(r wire.SecondaryRef) { colo.Unblock(r, watch.Metadata(r.UUID), m.sever, a.component("colo")) }
	engine, err := protect.NewEngine(protect.EngineOptions{
		Drivers: drivers, Host: a.Host, Hypervisor: hv, Peers: a.peers, Settings: settings, Hold: watch.Hold, Lost: watch.Lost, Halted: a.leases.Paused,
		Silent: a.silent, Sever: m.sever,
		Free: a.leases.ConfirmForOrder, Term: a.terms.Highest,
		Log: a.component("colo"),
	})
	if err != nil {
		return err
	}
	mirrors := mirror.New(engine, mirror.Options{
		Replicas: replicas, Identity: identity, Receive: a.peers.receiveGuest, MayLeave: a.switchovers.mayLeave,
		Replica: a.peers.Guest, StoreTPM: a.peers.storeTPM, Agent: agent, Sums: a.peers.imageSums,
		Hangs: (&hung{ask: a.peers.Hung}).Hangs, Connections: m.connections, Unanswered: m.unanswered, Links: copyLinks{dir: filepath.Join(a.cfg.Cluster.DataDir, "copies"), boot: bootID},
	})
	drivers[ft.MechanismMirror], drivers[ft.MechanismCOLO] = mirrors, colo.New(halves, m.isolate)
	if halves != nil {
		a.switchovers.run = mirrors.Switch
	}
	parts.engine, parts.unset, parts.halt, parts.goOn, parts.suspend = engine, engine.End, engine.Halt, engine.GoOn, mirrors.Suspend
	parts.keepTPMs, parts.medium = mirrors.KeepTPMs, mirrors.Medium
	a.colo = parts
	return nil
}

// coloAddress returns the address on which the secondaries of this host listen; empty if there can be none.
func (a *Agent) coloAddress() (string, error) {
	if ip := a.cfg.COLOAddress(); ip != "" {
		return ip, nil
	}
	if !a.cfg.TLS.On() {
		return "", nil // no other host can ask for a secondary
	}
	host, _, err := net.SplitHostPort(a.reach.API)
	if err != nil {
		return "", err
	}
	if net.ParseIP(host) == nil {
		a.log.Info().Str("address", host).Msg("no COLO secondary can be made here: set colo.address, because the API's address is a name")
		return "", nil
	}
	return host, nil
}

// vouches reports whether the agent of another host says that its half of a pair is protected.
func (a *Agent) vouches(ctx context.Context, at ft.HostID, uuid string) bool {
	if at == "" {
		return false
	}
	g, err := a.peers.Guest(ctx, at, uuid)
	return err == nil && g.Health != nil && g.Health.Protection == ft.ProtectionProtected
}

// silentWithin limits how long to wait for a host's kernel to answer.
const silentWithin = 700 * time.Millisecond

// silent reports whether a host is unreachable: membership does not see it, and its kernel does not answer our
// connection either. If only the agent is gone, the guests still run and the kernel refuses the connection.
func (a *Agent) silent(ctx context.Context, at ft.HostID) bool {
	m, known := a.Gossip.Member(at)
	if !known || m.State == ft.StateAlive || m.Left {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, silentWithin)
	defer cancel()
	dial := a.dialer()
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", m.API)
	if err == nil {
		_ = conn.Close() // only the connection itself was of interest
	}
	return err != nil && !errors.Is(err, syscall.ECONNREFUSED)
}

// withCOLO adds the health of their COLO halves to guests, and whether they are paused: libvirt cannot tell a halted
// half from one that makes a checkpoint.
func (b *guestAPI) withCOLO(guests []ft.Guest) []ft.Guest {
	if b.colo == nil {
		return guests
	}
	guests = slices.Clone(guests)
	for i := range guests {
		if h, ok := b.colo.watch.Health(guests[i].UUID); ok {
			guests[i] = h.Shown(guests[i])
		}
		if b.colo.ready != nil {
			b.colo.ready(&guests[i])
		}
	}
	return guests
}

// halves returns the part that makes and promotes secondaries here, after checking the request's term.
func (b *guestAPI) halves(term ft.Term) (coloSecondaries, error) {
	if b.colo == nil || b.colo.halves == nil {
		return nil, &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s can have no secondary of a COLO pair: see colo.address", b.Host)}
	}
	return b.colo.halves, b.terms.Admit(term)
}

// BuildSecondary makes a secondary for the primary's host.
func (b *guestAPI) BuildSecondary(ctx context.Context, _ ft.HostID, r wire.CreateSecondary) (wire.Endpoint, error) {
	h, err := b.halves(r.Order.Term)
	if err != nil {
		return wire.Endpoint{}, err
	}
	defer b.reportSoon.kick()
	return h.Build(ctx, r)
}

// DropSecondary removes a secondary of this host, for its primary's host.
func (b *guestAPI) DropSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.secondary(ctx, peer, r, coloSecondaries.Drop)
}

// FenceSecondary makes sure that a secondary of this host is never promoted.
func (b *guestAPI) FenceSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.secondary(ctx, peer, r, coloSecondaries.Fence)
}

// secondary carries out a peer's request on a secondary of this host, if the peer is allowed to make it.
func (b *guestAPI) secondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef, do func(coloSecondaries, context.Context, wire.SecondaryRef) error) error {
	h, err := b.halves(r.Term)
	if err == nil {
		err = b.maySay(ctx, peer, r)
	}
	if err != nil {
		return err
	}
	defer b.reportSoon.kick()
	return do(h, ctx, r)
}

// maySay allows only the leader and the primary's host, as named in the secondary's own metadata.
func (b *guestAPI) maySay(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if b.Leadership().Leader == peer {
		return nil
	}
	g, err := b.hypervisor.Guest(ctx, r.UUID)
	if err != nil && b.hypervisor.IsNoGuest(err) {
		return nil // there is nothing to protect
	}
	if err != nil {
		return err
	}
	if g.Pair == nil || g.Pair.Replication == nil || g.Pair.Replication.Peer.Host != peer {
		return &ft.Fault{Code: ft.FaultForbidden, Text: fmt.Sprintf("%s on %s does not belong to a primary on %s", g.Name, b.Host, peer)}
	}
	return nil
}

// PromoteSecondary makes a secondary of this host the serving guest, for the leader.
func (b *guestAPI) PromoteSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if r.Promotion != nil {
		return b.promoteReplicated(ctx, peer, r)
	}
	h, err := b.halves(r.Term)
	if err != nil {
		return err
	}
	if err := b.OnlyLeader(peer, "promotes"); err != nil {
		return err
	}
	defer b.reportSoon.kick() // if the permission has ended, the next one lasts longer
	granted, err := b.stillWanted(ctx, r)
	if err != nil {
		return err
	}
	if unblock := b.colo.unblock; unblock != nil {
		defer time.AfterFunc(colo.UnblockAfter, func() { unblock(r) }).Stop()
	}
	return h.Promote(ctx, r, granted)
}

// stillWanted asks the leader whether the failover for this promotion is still under way. An agent that was suspended
// for a while finds old requests in its queue: nobody waits for them, and their failovers were given up.
func (b *guestAPI) stillWanted(ctx context.Context, r wire.SecondaryRef) (protect.Lease, error) {
	var until time.Time
	if b.leases != nil {
		until = b.leases.Until()
	}
	a, err := b.askAbout(ctx, ft.LeaseHolder{Pair: r.Pair, UUID: r.UUID, Host: b.Host, Generation: r.Generation})
	switch {
	case err != nil:
		return protect.Lease{}, fmt.Errorf("whether %s is to be promoted on %s still: %w", r.Pair, b.Host, err)
	case a.May != ft.LeaseGranted:
		return protect.Lease{}, &ft.Refusal{Code: ft.RefusedStaleTerm, Detail: fmt.Sprintf("no failover of %s to %s, generation %d, is under way", r.Pair, b.Host, r.Generation)}
	}
	return protect.Lease{Until: until}, nil
}

// record asks the leader what the ledger says about the pair of a secondary here.
func (b *guestAPI) record(ctx context.Context, s ft.LeaseHolder) (ft.ServeRecord, error) {
	a, err := b.askAbout(ctx, s)
	return a.Record, err
}

// askAbout asks the leader about a half of this host that does not serve.
func (b *guestAPI) askAbout(ctx context.Context, s ft.LeaseHolder) (wire.LeaseAnswer, error) {
	quick, cancel := context.WithTimeout(ctx, lease.CallTimeout)
	defer cancel()
	return b.askLeader(quick, wire.LeaseRequest{Half: s, Down: true})
}

// ReceiveGuest makes a guest continue from its copy on this host, at the request of the guest's host.
func (b *guestAPI) ReceiveGuest(ctx context.Context, peer ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	if err := b.forCopy(ctx, peer, r.SecondaryRef); err != nil {
		return wire.SwitchoverTarget{}, err
	}
	there, err := b.colo.receive(ctx, r)
	if r.Back != nil && err == nil {
		b.leases.Acquire(r.UUID)
		b.reportSoon.kick()
	}
	return there, err
}

// StoreTPM stores the state of a guest's TPM for its copy on this host, at the request of the guest's host.
func (b *guestAPI) StoreTPM(ctx context.Context, peer ft.HostID, s wire.TPMState) error {
	if err := b.forCopy(ctx, peer, s.SecondaryRef); err != nil {
		return err
	}
	return b.colo.storeTPM(ctx, s)
}

// ImageSums returns digests of an old image of this host, at the request of the guest's host.
func (b *guestAPI) ImageSums(ctx context.Context, peer ft.HostID, r wire.DigestRequest) ([]byte, error) {
	if err := b.forCopy(ctx, peer, r.SecondaryRef); err != nil {
		return nil, err
	}
	return b.colo.sums(ctx, r)
}

// forCopy checks that a peer may ask for something that concerns a copy of a guest's disks here.
func (b *guestAPI) forCopy(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if b.colo == nil || b.colo.receive == nil {
		return &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s can have no copy of a guest's disks: see colo.address", b.Host)}
	}
	if err := b.terms.Admit(r.Term); err != nil {
		return err
	}
	return b.maySay(ctx, peer, r)
}
