//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// patience is how long a test waits for what must happen.
const patience = 30 * time.Second

const uuid = "00000000-0000-4000-8000-000000000001"

// pair is a guest's QEMU, its relay and its replica. Its methods end the test if something fails.
type pair struct {
	testing.TB
	controller
	relay  relayProcess
	here   *qemu
	away   *replica
	set    []*replica // in a test with several: all, of which away is one
	writer *writer
	folder string
	rhel   bool // the QEMUs that it starts have only the block drivers of RHEL 9
	// libraries are preloaded into the QEMUs that it starts.
	libraries []string
	// repeated is how many failed writes QEMU may count that it has repeated, unseen by the guest.
	repeated int64
}

// newPair returns a pair that has only its relay so far.
func newPair(t testing.TB) *pair {
	p := &pair{TB: t, rhel: likeRHEL(), writer: &writer{rnd: rand.New(rand.NewPCG(1, 1))}}
	folder, err := os.MkdirTemp("/dev/shm", "ftagent-") // processes are killed, not the machine: a flush to a disk would only take time
	p.must(err)
	t.Cleanup(func() { p.must(os.RemoveAll(folder)) })
	p.folder = folder
	p.firstRelay()
	p.control, p.disks = p.relay, []ft.DiskSpec{disk}
	return p
}

// loaded returns a pair with raw images whose writer writes to the first blocks, and has no replica yet.
func loaded(t testing.TB) *pair {
	p := newPair(t)
	p.writer.span.Store(256)
	p.boot(p.create("a", diskBytes))
	p.load()
	return p
}

func (p *pair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// do sends a command to a QEMU.
func (p *pair) do(q *qemu, command string, args object) {
	p.Helper()
	if args == nil {
		args = object{}
	}
	p.must(q.QMP(p.Context(), command, args, nil))
}

func (p *pair) run(name string, args ...string) {
	p.Helper()
	if out, err := exec.CommandContext(p.Context(), name, args...).CombinedOutput(); err != nil {
		p.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

// until waits for a condition.
func (p *pair) until(what string, is func() bool) {
	p.Helper()
	for end := time.Now().Add(patience); !is(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			p.Fatalf("still not so after %v: %s", patience, what)
		}
	}
}

// create makes an empty image, which is raw unless its name ends in ".qcow2".
func (p *pair) create(name string, bytes int64) string {
	p.Helper()
	image := filepath.Join(p.folder, name)
	if formatOf(image) == "raw" {
		p.must(errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, bytes)))
	} else {
		p.run("qemu-img", "create", "-f", "qcow2", "-o", "cluster_size=4k", image, strconv.FormatInt(bytes, 10))
	}
	return image
}

// boot starts the guest's QEMU: see start.
func (p *pair) boot(image string, more ...string) {
	p.Helper()
	var err error
	p.here, err = start(p.Context(), p, image, more...)
	p.must(err)
	p.q = protect.On(p.here)
}

// load inserts the relay, and starts the writer above it.
func (p *pair) load() {
	p.Helper()
	p.must(p.insert(p.Context()))
	p.loadOn(datapath.Top(disk.Target))
}

func (p *pair) loadOn(node string) {
	p.Helper()
	p.must(p.here.serve(p.Context(), node))
	p.must(p.writer.start(p.Context(), p.here.socket()))
	p.writes(100)
}

// unload stops the writer, and lets go of its node. That flushes it.
func (p *pair) unload() {
	p.Helper()
	p.must(p.writer.stop())
	p.must(p.q.Stop(p.Context()))
	p.must(p.q.NBDServerStop(p.Context()))
}

// writes waits until more writes are acknowledged.
func (p *pair) writes(more int64) {
	p.Helper()
	goal := p.writer.acknowledged.Load() + more
	p.until("the guest writes", func() bool {
		if len(p.writer.ended) > 0 {
			p.Fatal(p.writer.stop())
		}
		return p.writer.acknowledged.Load() >= goal
	})
}

// has checks that an image has every write that was acknowledged.
func (p *pair) has(image string) {
	p.Helper()
	raw := image
	if formatOf(image) != "raw" {
		raw = filepath.Join(p.folder, "converted")
		p.run("qemu-img", "convert", "-U", image, raw)
	}
	data, err := os.ReadFile(raw)
	p.must(err)
	if err := p.writer.check(data); err != nil {
		p.Fatalf("%s: %v", filepath.Base(image), err)
	}
}

// equal checks that two images have the same content.
func (p *pair) equal(a, b string) {
	p.Helper()
	p.run("qemu-img", "compare", "-U", "-f", formatOf(a), "-F", formatOf(b), a, b)
}

// inSync stops the writer, and checks that the disk and its replica have exactly what it has written.
func (p *pair) inSync() {
	p.Helper()
	p.writes(100)
	p.unload()
	p.has(p.away.image)
	p.equal(p.here.image, p.away.image)
}

// protect makes a replica of the next generation from an image. since is the generation whose changes it gets; 0: it gets everything.
func (p *pair) protect(image string, since int) {
	p.Helper()
	p.startReplica(image)
	p.must(p.replicate(p.Context(), p.away.Target, since))
}

// seen returns the replica as the relay sees it.
func (p *pair) seen() relay.Replica {
	p.Helper()
	r, _ := p.record().Replica(p.away.Generation)
	return r
}

func (p *pair) record() relay.Guest {
	p.Helper()
	all, err := p.relay.Guests(p.Context())
	if err != nil || len(all) != 1 {
		p.Fatalf("the relay has %d guests: %v", len(all), err)
	}
	return all[0]
}

// drop lets the guest go on without its replica, and ends that.
func (p *pair) release() {
	p.Helper()
	p.must(p.relay.Drop(p.Context(), uuid, p.away.Generation))
	p.away.kill()
}

// state returns the disk as QEMU has it.
func (p *pair) state() datapath.Disk {
	p.Helper()
	all, err := datapath.Observe(p.Context(), p.q, p.disks)
	p.must(err)
	return all[0]
}

// controller does what the agent of the guest's host does with QEMU and the relay, in the same order.
type controller struct {
	q       protect.QEMU
	control relay.Control
	disks   []ft.DiskSpec
	guest   relay.Guest
}

func (c *controller) insert(ctx context.Context) error {
	a, err := datapath.Describe(ctx, c.q, c.disks)
	if err != nil {
		return err
	}
	a.UUID, a.Pair = uuid, "test"
	if c.guest, err = c.control.Attach(ctx, a); err != nil {
		return err
	}
	return datapath.Insert(ctx, c.q, c.guest, c.disks)
}

func (c *controller) replicate(ctx context.Context, to relay.Target, since int) error {
	if err := c.catchUp(ctx, to, since, 0); err != nil {
		return err
	}
	return c.require(ctx, to.Generation)
}

// catchUp is join for a replica that lacks only the changes of an earlier generation.
func (c *controller) catchUp(ctx context.Context, to relay.Target, since int, bandwidth int64) error {
	if err := datapath.BeginCatchUp(ctx, c.q, c.disks, to.Generation, since); err != nil {
		return err
	}
	return c.join(ctx, to, datapath.Resync{Bandwidth: bandwidth})
}

// join begins a resync.
func (c *controller) join(ctx context.Context, to relay.Target, r datapath.Resync) error {
	if err := c.control.Join(ctx, uuid, to); err != nil {
		return err
	}
	r.Generation = to.Generation
	return datapath.StartResync(ctx, c.q, c.guest, c.disks, r)
}

// require waits for the end of a resync, and makes its replica required.
func (c *controller) require(ctx context.Context, generation int) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := qmp.Until(ctx, fmt.Sprint("resync ", generation), func(ctx context.Context) (bool, error) {
		_, complete, err := datapath.ResyncProgress(ctx, c.q, c.disks, generation)
		return complete, err
	})
	if err != nil {
		return err
	}
	if err := datapath.EndResync(ctx, c.q, generation); err != nil {
		return err
	}
	if err := datapath.Track(ctx, c.q, c.disks, generation); err != nil {
		return err
	}
	if err := c.control.Require(ctx, uuid, generation); err != nil {
		return err
	}
	return datapath.Forget(ctx, c.q, generation)
}
