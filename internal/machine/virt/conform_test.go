package virt

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virt/jobs"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"
)

// The conformance suite: what a client guarantees, with any driver, on any libvirt.

// hand is a second connection, on which a test does what an operator would.
type hand interface {
	DomainDefineXMLFlags(xml string, flags libvirt.DomainDefineFlags) (libvirt.Domain, error)
	DomainCreate(libvirt.Domain) error
	DomainSuspend(libvirt.Domain) error
	DomainDestroy(libvirt.Domain) error
	DomainUndefine(libvirt.Domain) error
	DomainSnapshotCreateXML(dom libvirt.Domain, xml string, flags uint32) (libvirt.DomainSnapshot, error)
	DomainSnapshotDelete(s libvirt.DomainSnapshot, flags libvirt.DomainSnapshotDeleteFlags) error
	DomainCreateWithFlags(dom libvirt.Domain, flags uint32) (libvirt.Domain, error)
	DomainGetXMLDesc(libvirt.Domain, libvirt.DomainXMLFlags) (string, error)
	DomainSetMetadata(dom libvirt.Domain, typ int32, metadata, key, uri libvirt.OptString, flags libvirt.DomainModificationImpact) error
}

// place is where the suite runs.
type place struct {
	o    Options
	hand func(testing.TB) hand
	mock bool // libvirt's test driver, which has no jobs and no data about the machine
}

// client returns a client that runs until the test ends.
func (p place) client(t testing.TB) *Client {
	t.Helper()
	p.o.Log = zerolog.New(zerolog.NewTestWriter(t))
	c, err := New(p.o)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- c.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	if err := c.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

const guestXML = `<domain type='%s'><name>%s</name>
	<metadata><o:note xmlns:o='urn:other'>keep me</o:note></metadata>
	<memory unit='KiB'>98305</memory><vcpu current='1'>2</vcpu>
	<os><type arch='x86_64' machine='pc'>hvm</type></os>
	<devices><controller type='usb' model='none'/><memballoon model='none'/>
	<interface type='user'><mac address='52:54:00:00:00:01'/><bandwidth><inbound average='1250'/></bandwidth></interface>
	</devices></domain>`

// define defines a guest that is removed after the test.
func (p place) define(t testing.TB, lv hand, name string) libvirt.Domain {
	t.Helper()
	typ := "qemu"
	if p.mock {
		typ = "test"
	}
	d, err := lv.DomainDefineXMLFlags(fmt.Sprintf(guestXML, typ, name), 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = lv.DomainDestroy(d) // it may not be running
		if err := lv.DomainUndefine(d); err != nil && !libvirt.IsNotFound(err) {
			t.Error(err)
		}
	})
	return d
}

// await takes changes until ok is true after one.
func await(t *testing.T, c *Client, what string, ok func() bool) {
	t.Helper()
	late := time.After(20 * time.Second)
	for !ok() {
		select {
		case <-c.Changes():
		case <-late:
			t.Fatalf("%s: no change after which it holds", what)
		}
	}
}

// conform runs the suite.
func conform(t *testing.T, p place) {
	t.Run("driver", func(t *testing.T) {
		want := p.o.Driver
		if got := p.client(t).Driver(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
	t.Run("life", func(t *testing.T) { conformLifecycle(t, p) })
	t.Run("malformed metadata", func(t *testing.T) { conformMalformed(t, p) })
	t.Run("facts", func(t *testing.T) { conformFacts(t, p) })
	t.Run("needs", func(t *testing.T) { conformNeeds(t, p) })
	t.Run("events", func(t *testing.T) { conformEvents(t, p) })
	t.Run("networks", func(t *testing.T) { conformNetworks(t, p) })
	if !p.mock {
		t.Run("common CPU", func(t *testing.T) { conformCommonCPU(t, p) })
		t.Run("colo", func(t *testing.T) { conformProtection(t, p) })
		t.Run("holes", func(t *testing.T) { conformHoles(t, p) })
		t.Run("snapshots", func(t *testing.T) { conformSnapshots(t, p) })
	}
	t.Run("two clients", func(t *testing.T) { // each one receives its events
		one, two := p.client(t), p.client(t)
		d := p.define(t, p.hand(t), "virt-test-two")
		for _, c := range []*Client{one, two} {
			await(t, c, "defined", func() bool { _, err := c.Guest(t.Context(), driver.FormatUUID(d.UUID)); return err == nil })
		}
	})
	t.Run("no such guest", func(t *testing.T) {
		c, none := p.client(t), "00000000-0000-4000-8000-000000000000"
		_, errGuest := c.Guest(t.Context(), none)
		_, _, errJob := c.Job(t.Context(), none)
		_, errDone := c.CompletedJob(t.Context(), none)
		for call, err := range map[string]error{
			"Guest": errGuest, "Job": errJob, "CompletedJob": errDone, "AbortJob": c.AbortJob(t.Context(), none),
			"SetPair": c.SetPair(t.Context(), none, nil), "Migrate": c.Migrate(t.Context(), ft.Migration{UUID: none, DestURI: "qemu+tcp://x/system"}),
		} {
			if !errors.Is(err, daemon.ErrNoGuest) || errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("%s: %v", call, err)
			}
		}
	})
	t.Run("refused migration", func(t *testing.T) {
		c := p.client(t)
		d := p.define(t, p.hand(t), "virt-test-refused") // it is not running
		err := c.Migrate(t.Context(), ft.Migration{UUID: driver.FormatUUID(d.UUID), DestURI: "qemu+tcp://192.0.2.1/system", BandwidthMiB: 100})
		if !errors.As(err, new(*daemon.Error)) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("got %v, want libvirt's own no", err)
		}
		if err := c.Ping(t.Context()); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// Each kind of event is triggered alone.
func conformEvents(t *testing.T, p place) {
	c, lv := p.client(t), p.hand(t)
	k, err := c.daemon.Open(t.Context(), driver.ForTask)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer k.Close()
	seen := map[libvirt.DomainEventID]chan string{}
	for _, id := range driver.EventIDs {
		ch := make(chan string, 1000)
		handle := func(uuid string, what driver.Change) {
			if uuid == "" {
				t.Errorf("event %d names no guest", id)
			} else if !what.Edits() {
				uuid = ""
			}
			ch <- uuid
		}
		deliver, err := daemon.Call(t.Context(), k, "subscribe", func(lv driver.Link) (func(), error) { return lv.Watch(id, handle) })
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(deliver)
		seen[id] = ch
	}
	want := func(id libvirt.DomainEventID, what, edited string) {
		t.Helper()
		for late := time.After(20 * time.Second); ; {
			select {
			case got := <-seen[id]:
				if got == edited {
					return
				}
			case <-late:
				t.Errorf("%s: no event", what)
				return
			}
		}
	}
	d := p.define(t, lv, "virt-test-events")
	want(libvirt.DomainEventIDLifecycle, "defined", driver.FormatUUID(d.UUID))
	if err := c.SetPair(t.Context(), driver.FormatUUID(d.UUID), &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary}); err != nil {
		t.Fatal(err)
	}
	want(libvirt.DomainEventIDMetadataChange, "metadata", "")
}

func conformLifecycle(t *testing.T, p place) {
	c, lv := p.client(t), p.hand(t)
	d := p.define(t, lv, "virt-test-life")
	uuid := driver.FormatUUID(d.UUID)
	find := func() *ft.Guest {
		guests, err := c.Guests(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i := range guests {
			if guests[i].UUID == uuid {
				return &guests[i]
			}
		}
		return nil
	}
	await(t, c, "defined", func() bool { return find() != nil })
	want := &ft.Guest{UUID: uuid, Name: "virt-test-life", State: ft.GuestShutOff, Demand: ft.Resources{CPU: 1, MemoryMiB: 97, NICMbps: 10}, MACs: []string{"52:54:00:00:00:01"}}
	if diff := cmp.Diff(want, find()); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}

	set := func(p *ft.PairMetadata) {
		t.Helper()
		if err := c.SetPair(t.Context(), uuid, p); err != nil {
			t.Fatal(err)
		}
		await(t, c, "metadata", func() bool { return cmp.Equal(find().Pair, p) })
		conformMarks(t, c, uuid)
	}
	// both returns the metadata in the live and in the persistent definition.
	both := func() (live, persistent string) {
		var err error
		if live, err = lv.DomainGetXMLDesc(d, 0); err != nil {
			t.Fatal(err)
		}
		if persistent, err = lv.DomainGetXMLDesc(d, libvirt.DomainXMLInactive); err != nil {
			t.Fatal(err)
		}
		return live, persistent
	}
	first := &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary}
	set(first)
	if _, p := both(); !strings.Contains(p, `<ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" name="vm-1" role="secondary" mechanism="replicated"/>`) {
		t.Errorf("the element is not as docs/formats.md has it:\n%s", p)
	}

	if err := lv.DomainCreate(d); err != nil {
		t.Fatal(err)
	}
	await(t, c, "started", func() bool { return find().State == ft.GuestRunning })
	second := &ft.PairMetadata{Name: "vm-2", Role: ft.RolePrimary, Separation: ft.LevelPod, Pinned: true}
	set(second)
	live, persistent := both()
	for name, doc := range map[string]string{"live": live, "persistent": persistent} {
		got, err := domainxml.Summarize(doc)
		if err != nil || got.PairErr != nil || !cmp.Equal(got.Pair.Metadata, second) {
			t.Errorf("%s: got %+v, %v, %v", name, got.Pair.Metadata, got.PairErr, err)
		}
		if !strings.Contains(doc, "keep me") {
			t.Errorf("%s: other people's metadata is lost", name)
		}
	}
	if err := lv.DomainSuspend(d); err != nil {
		t.Fatal(err)
	}
	await(t, c, "suspended", func() bool { return find().State == ft.GuestPaused })
	set(nil)
	if err := c.SetPair(t.Context(), uuid, nil); err != nil {
		t.Errorf("remove what is not there: %v", err)
	}
	if live, persistent = both(); strings.Contains(live+persistent, "ftagent.org") {
		t.Error("the metadata is there still")
	}
	if !p.mock {
		if _, running, err := c.Job(t.Context(), uuid); running || err != nil {
			t.Errorf("Job: %v, %v", running, err)
		}
		if err := c.AbortJob(t.Context(), uuid); !errors.Is(err, jobs.ErrNoJob) {
			t.Errorf("AbortJob: %v", err)
		}
		if _, err := c.CompletedJob(t.Context(), uuid); !errors.Is(err, jobs.ErrNoJob) {
			t.Errorf("CompletedJob: %v", err)
		}
	}
	own := driver.FormatUUID(p.define(t, lv, "virt-test-own").UUID)
	for _, on := range []bool{true, false} {
		set := c.SetAutostart(t.Context(), own, on)
		guests, _, err := c.Inventory(t.Context())
		isListed := slices.ContainsFunc(guests, func(g ft.Guest) bool { return g.UUID == own && g.BootsWithHost == on })
		if set != nil || err != nil || !isListed {
			t.Errorf("autostart %v: %v, %v, listed: %+v", on, set, err, guests)
		}
	}
	if err := c.Undefine(t.Context(), own); err != nil && !p.mock { // which does not know its flags
		t.Fatal(err)
	}
	if err := lv.DomainUndefine(d); err != nil {
		t.Fatal(err)
	}
	await(t, c, "deleted", func() bool { return slices.Contains(c.Deleted(), uuid) })
	if slices.Contains(c.Deleted(), own) {
		t.Error("what the client itself has undefined counts as deleted")
	}
	if err := c.SetPair(t.Context(), uuid, first); err != nil { // the guest is transient now
		t.Errorf("SetPair of a transient guest: %v", err)
	}
	if err := lv.DomainDestroy(d); err != nil {
		t.Fatal(err)
	}
	await(t, c, "gone", func() bool { return find() == nil })
	if _, err := c.Guest(t.Context(), uuid); !errors.Is(err, daemon.ErrNoGuest) {
		t.Errorf("Guest: %v", err)
	}
}

// conformMarks checks that the metadata which libvirt returns during a job are those of the guest's XML.
func conformMarks(t *testing.T, c *Client, uuid string) {
	t.Helper()
	var doc, elements string
	err := c.daemon.OnGuest(t.Context(), uuid, "metadata of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) (err error) {
		if doc, err = lv.DomainGetXMLDesc(dom, 0); err == nil {
			elements, err = inventory.MetadataOf(lv, dom)
		}
		return err
	})
	want, errWant := domainxml.Summarize(doc)
	got, errGot := domainxml.SummarizeStale(doc, elements)
	if err = errors.Join(err, errWant, errGot); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("from %q: got %+v, %v: want %+v", elements, got, err, want)
	}
}

func conformMalformed(t *testing.T, p place) {
	c, lv := p.client(t), p.hand(t)
	d := p.define(t, lv, "virt-test-bad")
	uuid := driver.FormatUUID(d.UUID)
	err := lv.DomainSetMetadata(d, int32(libvirt.DomainMetadataElement), libvirt.OptString{`<pair role="both"/>`},
		libvirt.OptString{"x"}, libvirt.OptString{metadata.PairNamespace}, libvirt.DomainAffectConfig)
	if err != nil {
		t.Fatal(err)
	}
	g, err := c.Guest(t.Context(), uuid)
	if err != nil || g.Pair != nil || !strings.Contains(g.PairError, `"both" is not a valid role`) {
		t.Errorf("got %+v, %v", g, err)
	}
	// After it is set again, it is valid.
	if err := c.SetPair(t.Context(), uuid, &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary}); err != nil {
		t.Fatal(err)
	}
	if g, err := c.Guest(t.Context(), uuid); err != nil || g.Pair == nil || g.PairError != "" {
		t.Errorf("set anew: got %+v, %v", g, err)
	}
}

func conformFacts(t *testing.T, p place) {
	f, err := p.client(t).Facts(t.Context())
	if p.mock && errors.As(err, new(*daemon.Error)) {
		return // libvirt's test driver does not know the node's memory
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", f)
	if f.Threads < 1 || f.MemoryMiB < 256 || !strings.HasPrefix(f.Hypervisor, "libvirt ") {
		t.Errorf("got %+v", f)
	}
	for _, p := range f.Pools {
		if p.CapacityGiB < p.FreeGiB {
			t.Errorf("pool %+v: more free than there is", p)
		}
	}
}
