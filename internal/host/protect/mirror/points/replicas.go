package points

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/qmp"
)

// scratchReserve is the free space that scratch files must leave on their file system. The reserve is capped at 50% of the free
// space.
const scratchReserve = 2 << 30

// pendingChangeTimeout is how long a pass waits for the guest's host to check for changes that the replica does not have yet.
const pendingChangeTimeout = 10 * time.Second

// Libvirt has the libvirt operations that a pass needs in addition to protect.Hypervisor.
type Libvirt interface {
	TPMState(ctx context.Context, uuid, version string) ([]byte, error)
	WriteHead(ctx context.Context, file string, head []byte) error
	OpenDisk(ctx context.Context, doc, target string) (*diskimage.Disk, error)
	OpenVariables(ctx context.Context, doc string) (*diskimage.Disk, error)
	WhileDecoded(ctx context.Context, doc string, images []*diskimage.Encoded, dial offcopy.DialDecoder, work func() error) error
	FileStat(ctx context.Context, file string) (ft.FileStat, error)
}

// OnHost implements Replicas for the replicas on this host, using libvirt. It finds the replica that an archive (a backup
// server) asks for, checks that it may be backed up, and describes its definition and images to a pass, which is one transfer
// to the archive.
type OnHost struct {
	Replicas *mirror.Replicas
	Libvirt  Libvirt
	// Booting reports whether a test boot uses the replica of a guest.
	Booting func(uuid string) bool
	// Freeze asks the guest's host to freeze or thaw the guest's file systems.
	Freeze func(ctx context.Context, at ft.HostID, r wire.FreezeRequest) error
	// PendingChange asks the guest's host whether the shut-off guest has a change that its replicas do not have yet.
	PendingChange func(ctx context.Context, at ft.HostID, r wire.PendingChangeRequest) (wire.PendingChange, error)
	// AssistCapture asks the guest's host for its part in a capture.
	AssistCapture func(ctx context.Context, at ft.HostID, r wire.CaptureRequest) (wire.CaptureAnswer, error)
}

// OpenSession implements Replicas.
func (h OnHost) OpenSession(ctx context.Context, uuid string) (qmp.Session, error) {
	return h.Replicas.Hypervisor.OpenSession(ctx, uuid)
}

// InSync implements Replicas.
func (h OnHost) InSync(ctx context.Context, g wire.CatalogGuest) error {
	_, err := h.find(ctx, g)
	return err
}

// CheckCurrent implements Replicas. If the guest's host does not answer, the replica counts as current, because that host may
// have failed and the replica may be the only remaining copy.
func (h OnHost) CheckCurrent(ctx context.Context, wanted wire.CatalogGuest) error {
	g, err := h.find(ctx, wanted)
	if err != nil {
		return err
	}
	ctx, cancel := clock.WithTimeout(ctx, pendingChangeTimeout)
	defer cancel()
	pending, _ := h.PendingChange(ctx, g.Pair.Replication.Peer.Host, wire.PendingChangeRequest{By: h.Replicas.Host, UUID: g.UUID})
	if pending.Change != "" {
		return fmt.Errorf("its replica is not up to date yet, because %s", pending.Change)
	}
	return nil
}

// GuestHost implements Replicas.
func (h OnHost) GuestHost(ctx context.Context, wanted wire.CatalogGuest) (instant.AskHost, error) {
	g, err := h.find(ctx, wanted)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, r wire.CaptureRequest) (wire.CaptureAnswer, error) {
		r.By = h.Replicas.Host
		r.UUID = g.UUID
		r.Generation = wanted.Replicas[h.Replicas.Host]
		return h.AssistCapture(ctx, g.Pair.Replication.Peer.Host, r)
	}, nil
}

// find returns this host's replica of a guest. It fails unless the replica is the one that the leader's catalog names by its
// generation number, is in sync, and does not await a comparison.
func (h OnHost) find(ctx context.Context, g wire.CatalogGuest) (ft.Guest, error) {
	replica, err := h.Replicas.InSyncOrResting(ctx, wire.SecondaryRef{Pair: g.Pair, UUID: g.UUID, Generation: g.Replicas[h.Replicas.Host]})
	if err == nil && replica.Pair.Replication.Uncompared {
		err = reasons.BeingCompared.With(h.Replicas.Host)
	}
	return replica, err
}

// Locked implements Replicas.
func (h OnHost) Locked(ctx context.Context, uuid string, work func(context.Context) error) error {
	return h.Replicas.Locked(ctx, uuid, h.unlessBooting(uuid, work))
}

// Drainable implements Replicas.
func (h OnHost) Drainable(ctx context.Context, uuid string, q protect.QEMU, work func(context.Context) error) error {
	return h.Replicas.AfterNextHeartbeat(ctx, uuid, q, h.unlessBooting(uuid, func(ctx context.Context) error {
		if err := mirror.CheckUndisturbed(ctx, q); err != nil {
			return err
		}
		return work(ctx)
	}))
}

// unlessBooting wraps work so that it fails with ErrTestBoot while a test boot uses the replica.
func (h OnHost) unlessBooting(uuid string, work func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if h.Booting(uuid) {
			return ErrTestBoot
		}
		return work(ctx)
	}
}

// Thaw implements Replicas. It leaves the view alone during a test boot, which has already ended any capture.
func (h OnHost) Thaw(ctx context.Context, uuid string) error {
	return h.Replicas.EndView(ctx, uuid, func() bool { return h.Booting(uuid) })
}

// Describe implements Replicas.
func (h OnHost) Describe(ctx context.Context, q protect.QEMU, wanted wire.CatalogGuest) (r Replica, err error) {
	g, err := h.find(ctx, wanted)
	if err != nil {
		return r, err
	}
	if err := mirror.CheckUndisturbed(ctx, q); err != nil {
		return r, err
	}
	running, err := h.Replicas.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return r, err
	}
	images, err := mirror.ExportedImages(ctx, q, g, running)
	if err != nil {
		return r, err
	}
	if r.Offer, err = h.describeGuest(ctx, g); err != nil {
		return r, err
	}
	encrypted := map[string]bool{}
	for _, disk := range running.Guest().Disks {
		_, exported := images[disk.Target]
		inSync := len(wanted.Disks) == 0 || slices.Contains(wanted.Disks, disk.Target)
		if !exported || !inSync {
			return r, fmt.Errorf("its disk %s is not in sync yet", disk.Target)
		}
		encrypted[disk.Target] = disk.Secret != ""
	}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		r.Images = append(r.Images, images[name])
		r.Offer.Disks = append(r.Offer.Disks, stream.Disk{Name: name, Bytes: images[name].Bytes, Encrypted: encrypted[name]})
	}
	r.Scratch = func(ctx context.Context) (dir datapath.ScratchDir, spare uint64, err error) {
		if running.Guest().Encrypted() {
			dir.WriteHead = h.Libvirt.WriteHead
		}
		dir.Path, err = datapath.OwnDir(ctx, q)
		free := datapath.FreeIn(dir.Path)
		return dir, free - min(scratchReserve, free/2), err
	}
	r.Freeze = func(ctx context.Context, thaw bool) error {
		send := func(ctx context.Context, r wire.FreezeRequest) error {
			return h.Freeze(ctx, g.Pair.Replication.Peer.Host, r)
		}
		return awaitFreeze(ctx, send, wire.FreezeRequest{By: h.Replicas.Host, UUID: g.UUID, Thaw: thaw})
	}
	r.SlowHoles = h.Replicas.HasSlowHoles(ctx, g.UUID)
	exports, err := h.Replicas.AdmitAgent(ctx, q)
	r.Exports = NBD{Exports: exports, Port: g.Pair.Replication.Ports.NBD}
	return r, err
}

// describeGuest returns an offer with the guest's definition, shared disks and TPM state, but without its mirrored disks.
func (h OnHost) describeGuest(ctx context.Context, g ft.Guest) (offer stream.Offer, err error) {
	definitionXML, err := h.Replicas.TakeOverDefinition(ctx, g)
	if err != nil {
		return offer, err
	}
	running, err := h.Replicas.Hypervisor.RunningXML(ctx, g.UUID)
	if err != nil {
		return offer, err
	}
	if offer.Definition, err = definition.ForArchive(definitionXML, running); err != nil {
		return offer, err
	}
	replication := g.Pair.Replication
	offer.Shared = replication.Shared
	if replication.TPM != "" {
		offer.TPM, err = h.Libvirt.TPMState(ctx, g.UUID, replication.TPM)
	}
	return offer, err
}
