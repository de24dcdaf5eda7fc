package points

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/pace"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/diskimage"
)

// The replica of a guest that is off may have no process, as after a boot of its host. Its images are then read through libvirt.

const (
	// windowBytes is how much of such an image is read at once, because each call of libvirt is slow.
	windowBytes = 8 << 20
	// stretchBytes is how much of it is searched for data at once.
	stretchBytes = 256 << 20
)

var errWoken = errors.New("the replica was started or changed during the pull")

// Resting is a replica in sync that has no process.
type Resting struct {
	host   OnHost
	wanted wire.CatalogGuest
	doc    string // the replica's definition
	offer  stream.Offer
	disks  []*diskimage.Disk // in the order of the offer
	stamp  string            // of their files; empty: a write would not show

	windowDisk int
	window     extent.Extent
	content    diskimage.Content
}

// Resting implements Replicas.
func (h OnHost) Resting(ctx context.Context, wanted wire.CatalogGuest) (*Resting, error) {
	g, err := h.find(ctx, wanted)
	if err != nil || g.State.Active() {
		return nil, err
	}
	r := &Resting{host: h, wanted: wanted}
	if err := r.open(ctx, g); err != nil {
		return nil, err
	}
	r.stamp = r.stampNow(ctx)
	return r, r.open(ctx, g) // again, so that nothing that was read is older than the stamp
}

func (r *Resting) open(ctx context.Context, g ft.Guest) error {
	h := r.host
	doc, err := h.Replicas.Hypervisor.DomainXML(ctx, g.UUID)
	if err != nil {
		return err
	}
	defined, err := h.Replicas.Hypervisor.ReadSpec(doc)
	if err != nil {
		return err
	}
	disks, encrypted := map[string]*diskimage.Disk{}, map[string]bool{}
	if disks[stream.Variables], err = h.Libvirt.OpenVariables(ctx, doc); err != nil {
		return err
	}
	for _, disk := range defined.Guest().Disks {
		if len(r.wanted.Disks) > 0 && !slices.Contains(r.wanted.Disks, disk.Target) {
			return fmt.Errorf("its disk %s is not in sync yet", disk.Target)
		}
		if disks[disk.Target], err = h.Libvirt.OpenDisk(ctx, doc, disk.Target); err != nil {
			return fmt.Errorf("its disk %s cannot be read before the guest's next start (%w)", disk.Target, err)
		}
		encrypted[disk.Target] = disk.Secret != ""
	}
	r.doc, r.disks = doc, nil
	r.offer, err = h.describeGuest(ctx, g)
	for _, name := range slices.Sorted(maps.Keys(disks)) {
		if disk := disks[name]; disk != nil {
			r.disks = append(r.disks, disk)
			r.offer.Disks = append(r.offer.Disks, stream.Disk{Name: name, Bytes: disk.Size(), Encrypted: encrypted[name]})
		}
	}
	return err
}

// stampNow leaves the variables out. They are small enough to be compared each time, and the agent may not see their file.
func (r *Resting) stampNow(ctx context.Context) string {
	all := []any{r.host.Replicas.Host, r.wanted.Replicas[r.host.Replicas.Host]}
	for n, disk := range r.disks {
		if r.offer.Disks[n].Name == stream.Variables {
			continue
		}
		for _, file := range disk.Files() {
			stamp, err := r.host.Libvirt.FileStamp(ctx, file)
			if err != nil {
				return ""
			}
			all = append(all, file, stamp)
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, all...)))
}

func (r *Resting) checkUnchanged(ctx context.Context) error {
	g, err := r.host.find(ctx, r.wanted)
	if err != nil {
		return err
	}
	if g.State.Active() || r.stampNow(ctx) != r.stamp {
		return errWoken
	}
	return nil
}

// list completes the offer. Its mark is the stamp, so images that have not changed are not read again.
func (r *Resting) list(ctx context.Context, since string, reading *pace.Limit) (err error) {
	if r.offer.Mark = r.stamp; r.stamp == "" {
		r.offer.Mark = rand.Text()
	}
	r.offer.Tracked = r.offer.Mark == since
	for n, disk := range r.disks {
		offered, whole := &r.offer.Disks[n], extent.Between(0, disk.Size())
		if offered.Name == stream.Variables {
			offered.Parts = whole
			continue
		}
		if r.offer.Tracked {
			continue
		}
		for stretch := range whole.Chunks(stretchBytes) {
			data, read, err := disk.Data(ctx, stretch)
			if err != nil {
				return err
			}
			if err := reading.Wait(ctx, int(read)); err != nil {
				return err
			}
			for _, part := range data {
				const block = stream.BlockBytes
				offered.Parts = offered.Parts.Append(part.Offset/block*block, min(disk.Size(), (part.End()+block-1)/block*block))
			}
		}
	}
	shortenLists(r.offer.Disks)
	return nil
}

func (r *Resting) read(ctx context.Context, disk int, data []byte, offset uint64) (err error) {
	part := extent.Extent{Offset: offset, Length: uint64(len(data))}
	inWindow := part.Offset >= r.window.Offset && part.End() <= r.window.End()
	if disk != r.windowDisk || !inWindow {
		r.windowDisk, r.window = disk, extent.Extent{Offset: offset, Length: min(windowBytes, r.disks[disk].Size()-offset)}
		if r.content, err = r.disks[disk].Read(ctx, extent.Set{r.window}); err != nil {
			return err
		}
		if err := r.checkUnchanged(ctx); err != nil {
			return err
		}
	}
	copy(data, r.content.Of(part))
	return nil
}

// whileDecoded does work while each encrypted image has a decoder.
func (r *Resting) whileDecoded(ctx context.Context, work func() error) error {
	var images []*diskimage.Encoded
	for _, disk := range r.disks {
		images = append(images, disk.Encoded()...)
	}
	return r.host.Libvirt.WhileDecoded(ctx, r.doc, images, r.host.Replicas.DialDecoder, work)
}

// runResting is a pass over a replica without a process.
func (p *pass) runResting(ctx context.Context, conn *stream.Conn, r *Resting) (end stream.End, err error) {
	err = conn.While(func() error {
		if err := r.list(ctx, p.request.Since, &p.reading); err != nil {
			return err
		}
		return r.whileDecoded(ctx, func() error { return p.supplyResting(ctx, conn, r) })
	})
	if err != nil {
		return end, err
	}
	return stream.End{Exact: true}, r.checkUnchanged(ctx)
}

func (p *pass) supplyResting(ctx context.Context, conn *stream.Conn, r *Resting) error {
	if err := conn.Send(r.offer); err != nil {
		return err
	}
	return conn.Supply(r.offer.Disks, func(disk int, data []byte, offset uint64) error {
		if err := r.read(ctx, disk, data, offset); err != nil {
			return err
		}
		return p.reading.Wait(ctx, len(data))
	})
}
