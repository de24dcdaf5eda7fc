//go:build lab

package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive"
	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/store/storetest"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/pace"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/points"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay/nbd"
)

const (
	uuid       = "0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e"
	mib        = 1 << 20
	block      = stream.BlockBytes
	definition = `<domain type="qemu"><os><type>hvm</type></os><devices><disk><target dev="vda"/></disk></devices></domain>`
)

var template = new(store.Template)

// rig has the product's source and puller, joined over loopback. It stands in for libvirt and for the leader.
type rig struct {
	testing.TB
	dir       string
	env       []string
	images    []datapath.ReplicaImage
	encrypted bool
	scratch   string
	qemu      *qemu
	port      int
	source    *points.Source
	store     store.Store
	guest     store.Guest
	serving   sync.WaitGroup
	settings  config.Archive
	clock     time.Time    // zero: the real one
	hosts     []ft.HostID  // in the catalog; they all have the same replica
	name      string       // in the catalog
	uuids     []string     // in the catalog
	passes    atomic.Int32 // that serveReplica answers now
	group     int          // of the processes of the last archive
	asked     []ft.HostID
	read      atomic.Uint64 // the bytes that the host has read of the replica

	captures                    int
	cutAfter                    int64  // bytes of each connection; 0: never
	duringPass                  func() // called when the first bytes of each pass have arrived
	beforeCapture, afterCapture func()
	freeze                      func(ctx context.Context, thaw bool) error // nil: the guest has no agent
}

// withBothQEMUs runs a test with the quorum driver and without.
func withBothQEMUs(t *testing.T, test func(*rig)) {
	t.Run("quorum", func(t *testing.T) { test(newRig(t)) })
	t.Run("rhel9", func(t *testing.T) { test(newRigWithoutQuorum(t)) })
}

func newRigWithoutQuorum(t *testing.T) *rig {
	r := newRig(t)
	run(t, "gcc", "-shared", "-fPIC", "-o", r.file("rhel9.so"), "../lab/lib/rhel9.c")
	r.env = []string{"LD_PRELOAD=" + r.file("rhel9.so")}
	return r
}

func newRig(t testing.TB) *rig {
	r := &rig{TB: t, name: "../db", settings: config.DefaultArchive(), hosts: []ft.HostID{"host-b"}, uuids: []string{uuid}, dir: t.TempDir(), scratch: t.TempDir()}
	r.source, r.store = points.NewSource(r, func() int64 { return 0 }, zerolog.Nop()), store.Store{Dir: r.file("points"), Passphrase: r.file("passphrase"), Template: template}
	must(t, errors.Join(r.store.Create(), os.WriteFile(r.store.Passphrase, []byte(rand.Text()), 0o600)))
	r.guest, _ = r.store.Guest(uuid)
	return r
}

func (r *rig) file(name string) string { return filepath.Join(r.dir, name) }

// start replaces the replica's process by one with disks of these sizes. The second is qcow2, and the others keep their data.
func (r *rig) start(sizes ...uint64) {
	if r.qemu != nil {
		r.qemu.kill()
	}
	var args []string
	r.images = nil
	for n, size := range sizes {
		disk, format := "vd"+string(rune('a'+n)), "raw"
		if run(r, "truncate", "-s", fmt.Sprint(size), r.file(disk)); n == 1 {
			format = "qcow2"
			run(r, "qemu-img", "create", "-f", format, r.file(disk), fmt.Sprint(size))
		}
		r.images = append(r.images, datapath.ReplicaImage{Disk: disk, Node: disk, Export: disk, Bytes: size})
		args = append(args, "-device", "virtio-blk,drive="+disk,
			"-blockdev", fmt.Sprintf("node-name=%s,driver=%s,discard=unmap,file.driver=file,file.filename=%s", disk, format, r.file(disk)))
	}
	r.qemu = startQEMU(r.TB, r.env, args)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(r, err)
	r.port = free.Addr().(*net.TCPAddr).Port
	free.Close()
	address := map[string]any{"type": "inet", "data": map[string]string{"host": "127.0.0.1", "port": fmt.Sprint(r.port)}}
	must(r, r.qemu.QMP(r.Context(), "nbd-server-start", map[string]any{"addr": address}, nil))
	for _, image := range r.images {
		must(r, qmp.On(r.qemu).BlockExportAdd(r.Context(), qmp.Export{ID: image.Disk, Node: image.Node, Name: image.Export, Writable: true}))
	}
}

// relay returns a connection like that of a relay.
func (r *rig) relay(disk int) *nbd.Conn {
	conn, err := nbd.Dial(r.Context(), fmt.Sprint("127.0.0.1:", r.port), r.images[disk].Export, nil)
	must(r, err)
	r.Cleanup(conn.Close)
	return conn
}

func (r *rig) write(offset int64, data []byte) {
	conn := r.relay(0)
	defer conn.Disconnect()
	if _, err := conn.WriteAt(data, offset); err != nil {
		r.Errorf("a write of the guest has failed: %v", err)
	}
}

func noise(bytes int) []byte {
	data := make([]byte, bytes)
	rand.Read(data)
	return data
}

func (r *rig) tryPull() (store.Point, uint64, error) { return r.tryPullFrom(r) }

func (r *rig) tryPullFrom(hosts archive.Hosts) (store.Point, uint64, error) {
	defer r.serving.Wait()
	return archive.Puller{Hosts: hosts, Settings: r.settings, Limit: &pace.Limit{}, Now: r.now}.Pull(r.Context(), r.guest)
}

func (r *rig) now() time.Time { return cmp.Or(r.clock, time.Now()) }

func (r *rig) pull() store.Point {
	r.Helper()
	point, _, err := r.tryPull()
	must(r, err)
	return point
}

var keepAll = store.Rule{Suspended: true}

func (r *rig) tidy(rule store.Rule) {
	r.Helper()
	must(r, storetest.Tidy(r.Context(), r.guest, rule))
}

// pullEqual requires a point that equals the first disk, for at most so many bytes on the link.
func (r *rig) pullEqual(what string, most uint64) store.Point {
	r.Helper()
	point, received, err := r.tryPull()
	must(r, err)
	want, err := os.ReadFile(r.file("vda"))
	must(r, err)
	if equal := bytes.Equal(r.content(point, 0), want); !equal || received > most+most/50+4096 {
		r.Fatalf("%s: equal %v after %d bytes, want it equal after %d", what, equal, received, most)
	}
	return point
}

// content reads a disk of a point as the manual does.
func (r *rig) content(p store.Point, disk int) []byte {
	r.Helper()
	return r.contentOf(r.chain(p, disk))
}

func (r *rig) chain(p store.Point, disk int) store.Chain {
	r.Helper()
	chain, err := r.guest.Chain(p.Number, p.Disks[disk])
	must(r, err)
	return chain
}

// byHeaders names a chain for a QEMU that has the secret s, and that finds the backing files itself.
func byHeaders(chain store.Chain) string {
	layers := `"driver":"qcow2"`
	if chain.Passphrase != "" {
		below := len(chain.Files) - 1
		layers += `,"encrypt.key-secret":"s"` + strings.Repeat(`,"backing":{"encrypt.key-secret":"s"`, below) + strings.Repeat("}", below)
	}
	return fmt.Sprintf(`json:{"file.filename":%q,%s}`, chain.Files[0], layers)
}

func (r *rig) contentOf(chain store.Chain) []byte {
	r.Helper()
	run(r, "qemu-img", "convert", "--object", "secret,id=s,file="+r.store.Passphrase, byHeaders(chain), r.file("raw"))
	data, err := os.ReadFile(r.file("raw"))
	must(r, err)
	return data
}

func (r *rig) points() []store.Point {
	all, err := r.guest.Points()
	must(r, err)
	return all
}

// The rig as archive.Hosts.

func (r *rig) Catalog(context.Context, *wire.ArchiveReport) (wire.Catalog, error) {
	catalog, replicas := wire.Catalog{}, map[ft.HostID]int{}
	for _, host := range r.hosts {
		replicas[host] = 1
	}
	for _, uuid := range r.uuids {
		catalog.Guests = append(catalog.Guests, wire.CatalogGuest{UUID: uuid, Name: r.name, Pair: "db", Replicas: replicas})
	}
	return catalog, nil
}

func (r *rig) Connect(ctx context.Context, host ft.HostID) (*stream.Conn, error) {
	r.asked = append(r.asked, host)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(r, err)
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	must(r, err)
	far, err := listener.Accept()
	must(r, err)
	context.AfterFunc(ctx, func() { near.Close() })
	r.serving.Go(func() {
		conn, request := stream.ToArchive(far), stream.Request{}
		defer conn.Close()
		conn.Receive(&request)
		if err := r.source.Serve(r.Context(), conn, "far", *request.Pass); err != nil {
			conn.Fail(err)
		}
		conn.Linger()
	})
	l := &link{Conn: near, from: near, arrived: sync.OnceFunc(func() { call(r.duringPass) })}
	if r.cutAfter > 0 {
		must(r, near.(*net.TCPConn).SetReadBuffer(mib)) // so a cut loses what a distant link holds, and not the tens of MiB of loopback
		l.from = io.LimitReader(near, r.cutAfter)
	}
	return stream.ToHost(l), nil
}

type link struct {
	net.Conn
	from    io.Reader
	arrived func()
}

func (l *link) Read(p []byte) (int, error) {
	defer l.arrived()
	return l.from.Read(p)
}

func call(hook func()) {
	if hook != nil {
		hook()
	}
}

// The rig as points.Replicas.

func (r *rig) OpenSession(context.Context, string) (qmp.Session, error) { return r.qemu, nil }

func (r *rig) Resting(context.Context, wire.CatalogGuest) (*points.IdleReplica, error) {
	return nil, nil
}

func (r *rig) ReadOnly(context.Context, wire.CatalogGuest) (points.ReadOnly, error) {
	return points.ReadOnly{}, nil
}

func (r *rig) GuestHost(context.Context, wire.CatalogGuest) (instant.AskHost, error) {
	return func(context.Context, wire.CaptureRequest) (wire.CaptureAnswer, error) {
		return wire.CaptureAnswer{MayFreeze: r.freeze != nil}, nil
	}, nil
}

func (r *rig) InSync(context.Context, wire.CatalogGuest) error { return nil }

func (r *rig) CheckCurrent(context.Context, wire.CatalogGuest) error { return nil }

func (r *rig) Locked(ctx context.Context, _ string, work func(context.Context) error) error {
	return work(ctx)
}

func (r *rig) Drainable(ctx context.Context, _ string, q protect.QEMU, work func(context.Context) error) error {
	jobs, _ := q.QueryJobs(ctx)
	if slices.ContainsFunc(jobs, func(j qmp.Job) bool { return j.Type == "backup" }) { // the capture has begun already
		return work(ctx)
	}
	r.captures++
	call(r.beforeCapture)
	defer call(r.afterCapture)
	return work(ctx)
}

func (r *rig) Thaw(ctx context.Context, _ string) error {
	err := datapath.Thaw(ctx, protect.On(r.qemu))
	if err != nil {
		r.Errorf("thaw: %v", err)
	}
	return err
}

func (r *rig) Describe(context.Context, protect.QEMU, wire.CatalogGuest) (points.Replica, error) {
	exports := countedExports{points.NBD{Exports: mirror.Exports{Address: "127.0.0.1"}, Port: r.port}, &r.read}
	replica := points.Replica{Offer: stream.Offer{Definition: definition}, Images: r.images, Exports: exports, Freeze: r.freeze}
	for _, image := range r.images {
		replica.Offer.Disks = append(replica.Offer.Disks, stream.Disk{Name: image.Disk, Bytes: image.Bytes, Encrypted: r.encrypted})
	}
	dir := datapath.ScratchDir{Path: r.scratch}
	if r.encrypted {
		dir.WriteHead = func(_ context.Context, file string, head []byte) error { return overwrite(file, 0, head) }
	}
	replica.Scratch = func(context.Context) (datapath.ScratchDir, uint64, error) { return dir, math.MaxUint64, nil }
	return replica, nil
}

type countedExports struct {
	points.Exports
	read *atomic.Uint64
}

func (e countedExports) Open(ctx context.Context, export string) (points.Reader, error) {
	reader, err := e.Exports.Open(ctx, export)
	return countedReader{reader, e.read}, err
}

type countedReader struct {
	points.Reader
	read *atomic.Uint64
}

func (r countedReader) ReadAt(p []byte, offset int64) (int, error) {
	r.read.Add(uint64(len(p)))
	return r.Reader.ReadAt(p, offset)
}

func overwrite(file string, offset int64, data []byte) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Close())
}
