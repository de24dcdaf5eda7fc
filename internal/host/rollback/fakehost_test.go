package rollback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/machine/virt"
	"ftagent/internal/machine/virtxml/domainxml"
)

const (
	block      = stream.BlockBytes
	diskBlocks = 8
	diskBytes  = diskBlocks * block
	hole       = '.'
)

// content has one letter for each block of a disk, with which the block is filled. A dot is a block of zeroes.
type content [diskBlocks]byte

func contentOf(letters string) (c content) {
	copy(c[:], letters+strings.Repeat(string(hole), diskBlocks))
	return c
}

func (c content) String() string { return strings.TrimRight(string(c[:]), string(hole)) }

func blocksWhere(isWanted func(n int) bool) (blocks extent.Set) {
	for n := range diskBlocks {
		if isWanted(n) {
			blocks = blocks.Append(uint64(n*block), uint64((n+1)*block))
		}
	}
	return blocks
}

func (c content) data() extent.Set { return blocksWhere(func(n int) bool { return c[n] != hole }) }

func (c content) read(p []byte, offset uint64) {
	for i := 0; i < len(p); i += block {
		letter := c[(int(offset)+i)/block]
		if letter == hole {
			letter = 0
		}
		copy(p[i:], bytes.Repeat([]byte{letter}, block))
	}
}

// file is an image on the fake host.
type file struct {
	content content
	shared  [diskBlocks]bool // the blocks that belong to a snapshot, too
	kept    int              // the number of overwritten blocks that a snapshot still has
	writes  int64
}

func (f *file) allocated() uint64 { return f.content.data().Bytes() + uint64(f.kept*block) }

func (f *file) write(n int, letter byte) {
	if f.shared[n] {
		f.shared[n] = false
		f.kept++
	}
	f.content[n] = letter
	f.writes++
}

func (f *file) snapshot() {
	for n, letter := range f.content {
		f.shared[n] = letter != hole
	}
}

// fakeHost implements Libvirt and Ownership for one guest. It reads and changes definitions with the real code, and fails the
// test at each step that could lose data.
type fakeHost struct {
	shutdownTakes time.Duration
	*virt.Client
	t          *testing.T
	copyStates *copystate.Store

	mu         sync.Mutex
	definition string
	running    bool
	isSaved    bool
	stops      int
	// replicasAreCurrent says that a failover would start a replica.
	replicasAreCurrent bool
	// endsUncleanly makes it unknown where the guest's images differ from its replicas.
	endsUncleanly bool
	// unreplicated has the blocks of each image that its replicas, and so its restore points, do not have.
	unreplicated extent.Set
	files        map[string]*file
	// pools has the capacity of each pool beyond the reserve, in blocks.
	pools map[string]int
	// copiesOnWrite says that the pools' file system may share data between files.
	copiesOnWrite bool
	// thinFree has the free space beyond the reserve in the pool of each thin volume, in blocks.
	thinFree map[string]int
	// hasForgottenServer says that an image server still locks the images.
	hasForgottenServer bool
	// otherUsers has the name of the other guest that uses each image.
	otherUsers map[string]string
	// failedDefines is the number of definitions that libvirt stores without answering.
	failedDefines int
	tpm           []byte
}

var errNoGuest = errors.New("no such guest")

func (h *fakeHost) locked(work func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	work()
}

func (h *fakeHost) disksOf(doc string) []ft.DiskSpec {
	spec, err := h.Client.ReadSpec(doc)
	if err != nil {
		h.t.Errorf("the definition cannot be read: %v\n%s", err, doc)
		return nil
	}
	return spec.Guest().Disks
}

func (h *fakeHost) imageOf(doc, target string) string {
	for _, disk := range h.disksOf(doc) {
		if disk.Target == target {
			return disk.Image
		}
	}
	return ""
}

func (h *fakeHost) Guest(context.Context, string) (g ft.Guest, err error) {
	g = ft.Guest{Name: "db", UUID: guestUUID, State: ft.GuestShutOff, Pair: &ft.PairMetadata{Role: ft.RolePrimary}}
	h.locked(func() {
		if h.running {
			g.State = ft.GuestRunning
		}
		if h.definition == "" {
			g, err = ft.Guest{}, errNoGuest
		}
	})
	return g, err
}

func (*fakeHost) Capabilities(context.Context) (string, error) { return "<capabilities/>", nil }

func (h *fakeHost) PlaceNVRAM(_ context.Context, doc string, host ft.HostID) (string, error) {
	variables, err := h.NVRAMFile(doc)
	if err != nil || h.otherUsers[variables.Image] == "" {
		return doc, err
	}
	return domainxml.WithNVRAM(doc, variables.Image+".ftagent-"+string(host))
}

func (*fakeHost) IsNoGuest(err error) bool                    { return errors.Is(err, errNoGuest) }
func (*fakeHost) TryDefinition(context.Context, string) error { return nil }
func (*fakeHost) KeepOff(context.Context, ft.Guest)           {}

func (h *fakeHost) IsSaved(context.Context, string) (isSaved bool, _ error) {
	h.locked(func() { isSaved = h.isSaved })
	return isSaved, nil
}

func (h *fakeHost) Shutdown(ctx context.Context, uuid string) error {
	if h.shutdownTakes == 0 {
		return h.Destroy(ctx, uuid)
	}
	go func() {
		if clock.Sleep(h.t.Context(), h.shutdownTakes) == nil {
			_ = h.Destroy(ctx, uuid) // It never fails.
		}
	}()
	return nil
}

func (h *fakeHost) Destroy(context.Context, string) error {
	h.locked(func() {
		if h.running {
			h.stops++
		}
		h.running = false
	})
	return nil
}

func (h *fakeHost) OriginalDefinition(context.Context, string) (original wire.OriginalDomain, _ error) {
	h.locked(func() { original.Definition = h.definition })
	return original, nil
}

func (h *fakeHost) ReadSpec(doc string) (protect.Definition, error) { return h.Client.ReadSpec(doc) }

func (h *fakeHost) Define(_ context.Context, doc string) (err error) {
	h.locked(func() {
		h.definition = doc
		if h.failedDefines > 0 {
			h.failedDefines--
			err = context.DeadlineExceeded
		}
	})
	return err
}

func (h *fakeHost) PutTPM(_ context.Context, _, _ string, state []byte) error {
	h.locked(func() { h.tpm = state })
	return nil
}

type offDisk struct {
	offcopy.GuestDisk
	image string
}

func (offDisk) Size() uint64      { return diskBytes }
func (d offDisk) Files() []string { return []string{d.image} }

func (h *fakeHost) OpenOffDisk(_ context.Context, doc, target string) (offcopy.GuestDisk, error) {
	if image := h.imageOf(doc, target); image != "" {
		return offDisk{image: image}, nil
	}
	return nil, fmt.Errorf("the definition has no disk %s", target)
}

// fileNamed returns a copy of a file.
func (h *fakeHost) fileNamed(name string) (f file, exists bool) {
	h.locked(func() {
		if exists = h.files[name] != nil; exists {
			f = *h.files[name]
		}
	})
	return f, exists
}

func (h *fakeHost) FileStat(_ context.Context, name string) (ft.FileStat, error) {
	f, _ := h.fileNamed(name)
	return ft.FileStat{Inode: 1, Modified: f.writes}, nil
}

func (h *fakeHost) IsGone(_ context.Context, name string) bool {
	_, exists := h.fileNamed(name)
	return !exists
}

func (h *fakeHost) HasImage(ctx context.Context, name string) (bool, error) {
	return !h.IsGone(ctx, name), nil
}

func (h *fakeHost) AllocatedBytes(_ context.Context, name string) uint64 {
	if f, exists := h.fileNamed(name); exists {
		return f.allocated()
	}
	return 0
}

func (h *fakeHost) Overwritable(_ context.Context, doc, target string, parts extent.Set) (extent.Set, error) {
	f, _ := h.fileNamed(h.imageOf(doc, target))
	return parts.Intersect(blocksWhere(func(n int) bool { return f.content[n] != hole && !f.shared[n] })), nil
}

func (h *fakeHost) OverwritesInPlace(context.Context, string) (bool, error) {
	return !h.copiesOnWrite, nil
}

func (h *fakeHost) ThinPoolSpace(_ context.Context, device string) (ft.FreeSpace, bool) {
	free, isThin := h.thinFree[device]
	return ft.FreeSpace{FileSystem: "vg/pool", Bytes: uint64(reserveBytes + free*block)}, isThin
}

func (h *fakeHost) LocalPools(context.Context) (pools []wire.SelftestPool, _ error) {
	h.locked(func() {
		for _, dir := range slices.Sorted(maps.Keys(h.pools)) {
			pools = append(pools, wire.SelftestPool{Type: "dir", Path: dir})
		}
	})
	return pools, nil
}

// free needs mu.
func (h *fakeHost) free(dir string) uint64 {
	free := uint64(reserveBytes + h.pools[dir]*block)
	for name, f := range h.files {
		if path.Dir(name) == dir {
			free -= f.allocated()
		}
	}
	return free
}

func (h *fakeHost) FreeSpace(_ context.Context, dir string) (space ft.FreeSpace, known bool) {
	h.locked(func() { space = ft.FreeSpace{FileSystem: dir, Bytes: h.free(dir)} })
	return space, true
}

func (h *fakeHost) CreateImage(_ context.Context, name, _ string, _ uint64) (err error) {
	h.locked(func() {
		if h.files[name] != nil {
			err = fs.ErrExist
			return
		}
		h.files[name] = &file{content: contentOf("")}
	})
	return err
}

func (h *fakeHost) DeleteImage(_ context.Context, name string) error {
	h.locked(func() {
		if strings.Contains(h.definition, name) {
			h.t.Errorf("%s is deleted, although the guest uses it", name)
		}
		delete(h.files, name)
	})
	return nil
}

func (h *fakeHost) EndImageServer(context.Context, string) error {
	h.locked(func() { h.hasForgottenServer = false })
	return nil
}

func (*fakeHost) Locked(ctx context.Context, _ string, work func(context.Context) error) error {
	return work(ctx)
}

func (h *fakeHost) BlocksDifferingFromReplicas(context.Context, string, ft.DiskSpec) (blocks extent.Set, known bool) {
	if h.endsUncleanly {
		return nil, false
	}
	return h.unreplicated, true
}

func (h *fakeHost) OutdateReplicas(context.Context, ft.Guest) error {
	h.locked(func() { h.replicasAreCurrent = false })
	return nil
}

func (h *fakeHost) UsesByOtherGuests(context.Context, string, []string) (ft.ImageUses, error) {
	return ft.ImageUses{Users: h.otherUsers}, nil
}

func (h *fakeHost) IsUnused(_ context.Context, name string) (isUnused bool, _ error) {
	h.locked(func() { isUnused = h.files[name] != nil && !strings.Contains(h.definition, name) })
	return isUnused, nil
}

func (h *fakeHost) Boot(context.Context, ft.Guest) (err error) {
	h.locked(func() {
		if h.copyStates.IsBeingRewritten(guestUUID) || h.hasForgottenServer {
			err = errors.New("the guest is barred, or its images are locked")
			return
		}
		h.running = true
	})
	return err
}

// open is an Opener.
func (h *fakeHost) open(_ context.Context, doc string, specs []ft.DiskSpec, writable func(int) bool, work func([]Image) error) error {
	var images []Image
	for n, spec := range specs {
		isGuests := spec.Target != ""
		if isGuests && h.imageOf(doc, spec.Target) != spec.Image {
			h.t.Errorf("%s is opened as the disk %s, which has another image", spec.Image, spec.Target)
		}
		h.mu.Lock()
		f, isLocked := h.files[spec.Image], isGuests && h.running
		h.mu.Unlock()
		if f == nil || isLocked {
			return fmt.Errorf("%s is missing or in use", spec.Image)
		}
		images = append(images, openImage{host: h, file: f, name: spec.Image, isGuests: isGuests, isWritable: writable(n)})
	}
	return work(images)
}

// openImage implements Image.
type openImage struct {
	host                 *fakeHost
	file                 *file
	name                 string
	isGuests, isWritable bool
}

func (openImage) Size() uint64 { return diskBytes }
func (openImage) Flush() error { return nil }

func (m openImage) Data(context.Context) (data extent.Set, _ error) {
	m.host.locked(func() { data = m.file.content.data() })
	return data, nil
}

func (m openImage) ReadAt(p []byte, offset int64) (int, error) {
	m.host.locked(func() { m.file.content.read(p, uint64(offset)) })
	return len(p), nil
}

func (m openImage) Erase(part extent.Extent) error {
	for b := range (extent.Set{part}).Blocks(block) {
		if _, err := m.WriteAt(make([]byte, block), int64(b.Offset)); err != nil {
			return err
		}
	}
	return nil
}

func (m openImage) WriteAt(p []byte, offset int64) (int, error) {
	if !m.isWritable {
		return 0, fs.ErrPermission
	}
	h, letter := m.host, p[0]
	if letter == 0 {
		letter = hole
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.isGuests && h.replicasAreCurrent {
		h.t.Errorf("%s is written while a failover could still start a replica with the old state", m.name)
	}
	if m.isGuests && !h.copyStates.IsBeingRewritten(guestUUID) {
		h.t.Errorf("%s is written while the guest could be started", m.name)
	}
	before := m.file.allocated()
	m.file.write(int(offset/block), letter)
	if m.file.allocated() > before && h.free(path.Dir(m.name)) < reserveBytes {
		h.t.Errorf("a write to %s takes space from the pool's reserve", m.name)
	}
	return len(p), nil
}
