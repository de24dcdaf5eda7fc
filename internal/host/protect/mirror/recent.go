package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/trim"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
)

// A replica keeps dirty bitmaps of its recent writes: those that the guest's own images could be missing after a power failure.
// After a failover, they tell which blocks to send back to the former primary. Each bitmap covers one period of time, and is
// deleted once the guest has flushed the writes of that period. This file is the replica host's side, and recentflush.go is the
// guest host's side.

// guestImages is what a guest's host last reported to a replica's host about the guest's own images.
type guestImages struct {
	wire.OwnImages
	offset     int64       // offset is the heartbeat offset at the time of the report. It advances with the clock of the guest's host.
	generation int         // generation is the number of the replica that received the report.
	siblings   ft.Replicas // siblings are the guest's other replicas.
}

// atOffset returns the reported images, with their Heartbeat time advanced to that of the heartbeat with a later offset. The
// time is by the clock of the guest's host.
func (i guestImages) atOffset(offset int64) wire.OwnImages {
	i.Heartbeat = i.Heartbeat.Add(time.Duration((offset-i.offset)/relay.HeartbeatBytesPerMS) * time.Millisecond)
	return i.OwnImages
}

// RotateRecent handles a request from a guest's host about a replica's recent writes. If the request lists flushed periods, it
// deletes the bitmaps before them. Otherwise it begins new periods where they are needed, and returns them.
func (d *Driver) RotateRecent(ctx context.Context, req wire.RecentRequest) (answer wire.RecentAnswer, err error) {
	replicas := d.Replicas
	err = replicas.Workers.Do(qmp.Periodic(ctx), req.UUID, worker.Upkeep, func(ctx context.Context) error {
		if _, err := replicas.replicaOf(ctx, req.SecondaryRef); err != nil {
			return err
		}
		return replicas.withDisks(ctx, req.UUID, func(q protect.QEMU, _ []ft.DiskSpec, disks []datapath.Disk) error {
			offset, _, err := q.QueryHighestWrite(ctx, heartbeatsNode)
			if err != nil || offset == 0 { // An offset of 0 means that no relay has connected to this process yet.
				return err
			}
			memoryOf(replicas.Workers, req.UUID).guestImages.Set(guestImages{req.Own, offset, req.Generation, req.Siblings})
			if len(req.Flushed) > 0 {
				return datapath.EndPeriods(ctx, q, disks, req.Flushed)
			}
			answer.Begun, err = datapath.BeginPeriods(ctx, q, disks, int(clock.Now(ctx).Unix()))
			return err
		})
	})
	return answer, err
}

// withDisks calls do with the QEMU of a running instance, the disks in its definition, and their state in QEMU.
func (r *Replicas) withDisks(ctx context.Context, uuid string, do func(protect.QEMU, []ft.DiskSpec, []datapath.Disk) error) error {
	def, err := r.RunningDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	return r.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		disks, err := datapath.Observe(ctx, protect.On(m), def.Guest().Disks)
		if err != nil {
			return err
		}
		return do(protect.On(m), def.Guest().Disks, disks)
	})
}

// DialMap connects to an NBD export of a QEMU on this host, to query its block status. metaContext names the NBD metadata
// context, such as nbd.Holes.
type DialMap func(ctx context.Context, port int, export, metaContext string) (trim.Map, error)

// dialMap is the DialMap of a host that has Replicas. It uses Options.DialMap if that is set.
func (d *Driver) dialMap(ctx context.Context, port int, export, metaContext string) (trim.Map, error) {
	if d.DialMap != nil {
		return d.DialMap(ctx, port, export, metaContext)
	}
	here := Exports{Address: d.Replicas.Address, TLS: d.Agent, Name: string(d.Host)}
	return nbd.DialMap(ctx, net.JoinHostPort(here.Address, strconv.Itoa(port)), export, here.Config(), metaContext)
}

// recentSpansMax is the maximum number of recently written ranges per disk. It bounds the memory that they need, and the time
// to load them into QEMU.
const recentSpansMax = 1 << 18

// ReadRecent returns the recently written ranges of each of a replica's disks. The replica must no longer accept writes, and
// its NBD server must be listening on port. ReadRecent leaves read-only exports behind.
func (s *Secondary) ReadRecent(ctx context.Context, disks []datapath.Disk, port int, dial DialMap) (map[string][]relay.Span, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	bitmaps, err := datapath.Recent(ctx, s.qemu, disks)
	if len(bitmaps) == 0 {
		return nil, cmp.Or(err, errors.New("the replica has not recorded its writes for long enough"))
	}
	all := map[string][]relay.Span{}
	for i, b := range bitmaps {
		disk := disks[i].Name
		name := protect.Nth("recent", i)
		if err := s.qemu.BlockExportAdd(ctx, qmp.Export{ID: name, Name: name, Node: b.Node, Bitmap: b}); err != nil {
			return nil, err
		}
		m, err := dial(ctx, port, name, nbd.Bitmap(b.Name))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, m.Close)
		dirty, err := m.Where(nbd.Range{To: m.Size()}, true)
		if err != nil || len(dirty) > recentSpansMax {
			return nil, cmp.Or(err, fmt.Errorf("disk %s has recent writes in %d places", disk, len(dirty)))
		}
		m.Disconnect()
		for _, r := range dirty {
			all[disk] = append(all[disk], relay.Span{Offset: r.From, Length: r.To - r.From})
		}
	}
	return all, nil
}
