package virtsim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/rollback"
)

// RollbackBytes is the size of the placeholder data that a rollback sees at the start of a simulated disk. Simulated disks
// track versions instead of bytes.
const RollbackBytes = 256 << 10

// An image server takes serverTakes to start, and writeTakes to write a block of a guest's image.
const (
	serverTakes = 500 * time.Millisecond
	writeTakes  = 500 * time.Millisecond
)

var errOnlyDisks = errors.New("a simulated guest gets no secret and no firmware from a restore point")

func (l libvirt) FileStat(ctx context.Context, file string) (ft.FileStat, error) {
	return l.Stat(ctx, file)
}

// Capabilities lists no QEMU, so a restored guest keeps its machine type and firmware.
func (libvirt) Capabilities(context.Context) (string, error) { return "<capabilities/>", nil }

func (l libvirt) LocalPools(context.Context) (local []wire.SelftestPool, _ error) {
	for _, pool := range l.Pools {
		if pool.Kind == ft.PoolOfFiles && !pool.Shared {
			local = append(local, wire.SelftestPool{Name: pool.Name, Type: "dir", Path: pool.Dir})
		}
	}
	return local, nil
}

// MatchHardware matches disks by their names, because simulated disks have no other identity and are never renamed.
func (libvirt) MatchHardware(_ context.Context, _, point, _ string, _ []string) (ft.HardwareMatch, error) {
	def, err := readDefinition(point)
	match := ft.HardwareMatch{Disks: map[string]string{}}
	for _, disk := range def.Disks {
		match.Disks[disk.Target] = disk.Target
	}
	return match, err
}

func (l libvirt) DefinitionAfterRollback(doc string, r ft.Rollback) (string, error) {
	doc, _, err := l.WithoutDisks(doc, r.Detached)
	if err != nil {
		return "", err
	}
	return withNewImages(doc, r.NewImages)
}

func (libvirt) Overwritable(_ context.Context, _, _ string, parts extent.Set) (extent.Set, error) {
	return parts, nil
}

func (libvirt) OverwritesInPlace(context.Context, string) (bool, error) { return true, nil }

func (libvirt) ThinPoolSpace(context.Context, string) (ft.FreeSpace, bool) {
	return ft.FreeSpace{}, false
}

func (libvirt) FreeSpace(context.Context, string) (ft.FreeSpace, bool) { return ft.FreeSpace{}, false }
func (libvirt) AllocatedBytes(context.Context, string) uint64          { return 0 }
func (libvirt) EndImageServer(context.Context, string) error           { return nil }
func (libvirt) NVRAMFile(string) (ft.DiskSpec, error)                  { return ft.DiskSpec{}, errOnlyDisks }
func (libvirt) FindSecret(context.Context, string) (string, error)     { return "", errOnlyDisks }
func (libvirt) PutTPM(context.Context, string, string, []byte) error   { return errOnlyDisks }

// Opener returns the function with which a rollback opens the images of this host.
func (l libvirt) Opener() rollback.Opener {
	return func(ctx context.Context, doc string, specs []ft.DiskSpec, writable func(int) bool, work func([]rollback.Image) error) error {
		def, err := readDefinition(doc)
		if err := errors.Join(err, clock.Sleep(ctx, serverTakes)); err != nil {
			return err
		}
		var images []rollback.Image
		for n, spec := range specs {
			image := &servedImage{ctx: ctx, libvirt: l, uuid: def.UUID, spec: spec, writable: writable(n), content: make([]byte, RollbackBytes)}
			if err := image.locked(image.load); err != nil {
				return err
			}
			images = append(images, image)
		}
		return work(images)
	}
}

// servedImage implements rollback.Image. Data that is not flushed is lost.
type servedImage struct {
	ctx      context.Context
	libvirt  libvirt
	uuid     string
	spec     ft.DiskSpec
	writable bool
	content  []byte
}

func (m *servedImage) isGuests() bool { return m.spec.Target != "" }

// locked runs work with the world locked. It fails if the host is powered off, or the image is missing or in use.
func (m *servedImage) locked(work func(*Host)) error {
	if there, err := m.libvirt.HasImage(m.ctx, m.spec.Image); err != nil || !there {
		return cmp.Or(err, fs.ErrNotExist)
	}
	h := m.libvirt.of
	h.c.world.Lock()
	defer h.c.world.Unlock()
	if d := h.kvm.Domain(m.uuid); m.isGuests() && (d == nil || d.QEMU != nil) {
		return errors.New("failed to get the lock of the image")
	}
	work(h)
	return nil
}

func (m *servedImage) load(h *Host) {
	copy(m.content, h.journals[m.spec.Image])
	if m.isGuests() {
		m.content = bytes.Repeat([]byte{0xff}, RollbackBytes)
	}
}

func (m *servedImage) Size() uint64 { return RollbackBytes }

func (m *servedImage) Data(context.Context) (extent.Set, error) {
	return extent.Between(0, RollbackBytes), nil
}

func (m *servedImage) ReadAt(p []byte, offset int64) (int, error) {
	return len(p), m.locked(func(*Host) { copy(p, m.content[offset:]) })
}

func (m *servedImage) WriteAt(p []byte, offset int64) (int, error) {
	if !m.writable {
		return 0, fs.ErrPermission
	}
	err := m.locked(func(h *Host) {
		copy(m.content[offset:], p)
		if m.isGuests() {
			h.c.Rewritten(h.name, m.uuid, h.kvm.ChangeImages(m.uuid), nil)
		}
	})
	if err == nil && m.isGuests() {
		err = clock.Sleep(m.ctx, writeTakes)
	}
	return len(p), err
}

func (m *servedImage) Erase(part extent.Extent) error {
	_, err := m.WriteAt(make([]byte, part.Length), int64(part.Offset))
	return err
}

func (m *servedImage) Flush() error {
	return m.locked(func(h *Host) {
		if m.isGuests() {
			h.c.Rewritten(h.name, m.uuid, h.kvm.ChangeImages(m.uuid), m.content)
			return
		}
		if h.journals == nil {
			h.journals = map[string][]byte{}
		}
		h.journals[m.spec.Image] = slices.Clone(m.content)
	})
}
