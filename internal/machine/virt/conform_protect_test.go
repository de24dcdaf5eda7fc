package virt

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/qemu"

	"github.com/digitalocean/go-libvirt"
)

// conformProtection tests what COLO pairs need from a driver: creating and removing guests and their images, and QEMU's
// monitor.
func conformProtection(t *testing.T, p place) {
	const (
		image = "/var/lib/libvirt/images/virt-test.qcow2"
		uuid  = "f7a6e017-1111-4000-8000-000000000001"
		doc   = `<domain type='qemu'><name>virt-test-colo</name><uuid>` + uuid + `</uuid>
			<memory unit='MiB'>64</memory><vcpu>1</vcpu><os><type arch='x86_64' machine='pc'>hvm</type></os>
			<devices><controller type='usb' model='none'/><memballoon model='none'/>
			<interface type='bridge'><mac address='52:54:00:00:00:09'/><source bridge='br0'/><model type='virtio'/></interface>
			<tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>
			</devices></domain>`
	)
	c, ctx := p.client(t), t.Context()
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	twice := func(what string, do func() error) { // a restarted agent repeats its calls
		t.Helper()
		must(what, do())
		must(what+", again", do())
	}
	t.Cleanup(func() { // also if the test has failed
		lv := p.hand(t)
		d, err := lv.DomainDefineXMLFlags(doc, 0)
		if err == nil {
			_ = lv.DomainDestroy(d)
			_ = lv.DomainUndefine(d)
		}
	})

	must("create image", c.CreateImage(ctx, image, "qcow2", 5<<20))
	if n, err := imageBytes(p.hand(t).(*libvirt.Libvirt), image); err != nil || n != 5<<20 {
		t.Errorf("image of %d bytes, %v: want 5 MiB", n, err)
	}
	if err := c.CreateImage(ctx, image, "qcow2", 5<<20); err == nil {
		t.Error("an image that is there was made again")
	}
	twice("delete image", func() error { return c.DeleteImage(ctx, image) })
	if err := c.CreateImage(ctx, "/no/pool/x.qcow2", "qcow2", 1); err == nil || !strings.Contains(err.Error(), "no storage pool of this host has the directory /no/pool") {
		t.Errorf("image outside every pool: %v", err)
	}

	twice("define", func() error { return c.Define(ctx, doc) })
	twice("start", func() error { return c.Start(ctx, uuid) })
	if text, err := c.DomainXML(ctx, uuid); err != nil || strings.Contains(text, "vnet") || !strings.Contains(text, "virt-test-colo") {
		t.Errorf("xml, %v: want the definition, not the running guest's:\n%s", err, text)
	}
	elsewhere := strings.Replace(doc, "'br0'", "'br-colo'", 1)
	twice("connect", func() error { return c.ConnectInterfaces(ctx, uuid, elsewhere) })
	if text, err := c.RunningXML(ctx, uuid); err != nil || !strings.Contains(text, "br-colo") {
		t.Errorf("xml, %v: want the new bridge", err)
	}
	for _, want := range []wire.OriginalDomain{{Definition: elsewhere, Autostart: true}, {Definition: elsewhere, Transient: true}, {Definition: doc}} {
		twice("go home", func() error { return c.RestoreDefinition(ctx, uuid, want) })
		if h, err := c.OriginalDefinition(ctx, uuid); err != nil || h.Autostart != want.Autostart || h.Transient != want.Transient || strings.Contains(h.Definition, "br-colo") != (want.Definition == elsewhere) {
			t.Errorf("home %+v, %v: want %+v", h, err, want)
		}
	}
	conformMonitor(t, c, uuid)
	twice("undefine while it runs", func() error { return c.Undefine(ctx, uuid) })
	must("define again", c.Define(ctx, doc))
	must("quit", c.Quit(ctx, uuid))
	if c.Quit(ctx, uuid) == nil {
		t.Error("a guest that has ended before is ended in an orderly way")
	}
	must("start once more", c.Start(ctx, uuid))
	if h, err := c.GuestHardware(ctx, uuid); err != nil || h.CPUs == 0 || len(h.Interfaces) != 1 || h.Interfaces[0].Network != "br0" {
		t.Errorf("hardware %+v, %v: want a processor, and an interface on br0", h, err)
	}
	must("addresses", c.daemon.OnGuest(ctx, uuid, "addresses", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		_, err := lv.DomainInterfaceAddresses(dom, uint32(libvirt.DomainInterfaceAddressesSrcLease), 0)
		return err
	}))
	must("reboot", c.Reboot(ctx, uuid))
	must("shut down", c.Shutdown(ctx, uuid))
	twice("destroy", func() error { return c.Destroy(ctx, uuid) })
	conformSharedDisk(t, c, uuid, image)
	conformTPM(t, c, uuid)
	twice("undefine", func() error { return c.Undefine(ctx, uuid) })
	if _, _, err := c.ReadTPM(ctx, uuid, "2.0", ""); err == nil {
		t.Error("the state of its TPM is still there")
	}
	must("destroy what is gone", c.Destroy(ctx, uuid))
	if _, err := c.OpenMonitor(ctx, uuid); !errors.Is(err, daemon.ErrNoGuest) {
		t.Errorf("monitor of a guest that is gone: %v, want %v", err, daemon.ErrNoGuest)
	}
}

// conformSharedDisk starts a guest with a disk that its definition does not have, and takes that away from libvirt.
func conformSharedDisk(t *testing.T, c *Client, uuid, image string) {
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.CreateImage(ctx, image, "qcow2", 5<<20))
	meta := ft.Replication{Generation: 1, State: ft.ProtectionProtected, Shared: []string{"vda"}, Disk: "colo-disk0", Local: "parent0"}
	must(c.SetPair(ctx, uuid, &ft.PairMetadata{Name: "virt-test-colo", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &meta}))
	conformMarks(t, c, uuid)
	must(c.StartWaiting(ctx, uuid, `<disk type='file'><driver type='qcow2'/><source file='`+image+`'/><target dev='vda' bus='virtio'/></disk>`))
	if c.Disown(ctx, uuid) == nil {
		t.Error("a disk that the guest uses is disowned")
	}
	m, err := c.OpenMonitor(ctx, uuid)
	must(err)
	defer m.Close()
	must(m.QMP(ctx, "blockdev-add", map[string]any{"driver": "null-co", "node-name": "nothing"}, nil))
	must(m.QMP(ctx, "qom-set", map[string]any{"path": "/machine/peripheral/virtio-disk0/virtio-backend", "property": "drive", "value": "nothing"}, nil))
	must(c.Disown(ctx, uuid))
	must(c.Disown(ctx, uuid))
	if doc, err := c.RunningXML(ctx, uuid); err != nil || strings.Count(doc, "ftagent-left-vda") != 1 || !strings.Contains(doc, image) {
		t.Errorf("%v: want one overlay on the image:\n%s", err, doc)
	}
	if doc, err := c.DomainXML(ctx, uuid); err != nil || strings.Contains(doc, "<disk ") {
		t.Errorf("%v: want no disk at the next start:\n%s", err, doc)
	}
	must(c.Destroy(ctx, uuid))
	must(c.DeleteImage(ctx, image))
}

// conformTPM replaces the state of a guest's TPM. The guest does not run.
func conformTPM(t *testing.T, c *Client, uuid string) {
	const version = "2.0"
	is := func(want string) {
		t.Helper()
		if state, _, err := c.ReadTPM(t.Context(), uuid, version, ""); err != nil || string(state) != want && want != "" || len(state) == 0 {
			t.Errorf("the state of its TPM has %d bytes, %v: want %q", len(state), err, want)
		}
	}
	is("") // as libvirt has made it
	for _, state := range []string{"keys", strings.Repeat("many keys ", 20_000), "more"} {
		for range 2 {
			if err := c.KeepTPM(t.Context(), uuid, version, []byte(state)); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if err := c.UseTPM(t.Context(), uuid, version); err != nil {
				t.Fatal(err)
			}
		}
		is(state)
	}
}

func conformMonitor(t *testing.T, c *Client, uuid string) {
	m, err := c.OpenMonitor(t.Context(), uuid)
	if err != nil {
		t.Fatal(err)
	}
	events, err := m.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var status struct {
		Status string `json:"status"`
	}
	if err := m.QMP(t.Context(), "query-status", nil, &status); err != nil || status.Status != "running" {
		t.Errorf("query-status: %+v, %v", status, err)
	}
	if busy, err := c.MonitorBusyFor(t.Context(), uuid); err != nil || busy != 0 {
		t.Errorf("a QEMU that has answered is occupied for %v, %v", busy, err)
	}
	no := new(qmp.Error)
	if err := m.QMP(t.Context(), "qom-list", map[string]any{"path": "/no"}, nil); !errors.As(err, &no) || no.Class != "DeviceNotFound" {
		t.Errorf("qom-list of nothing: %v, want QEMU's own no", err)
	}
	for _, command := range []string{"stop", "cont"} {
		if err := m.QMP(t.Context(), command, nil, nil); err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
	late := time.After(20 * time.Second)
	for _, want := range []string{"STOP", "RESUME"} {
		select {
		case e := <-events:
			if e.Event != want || e.UUID != uuid || time.Since(e.At).Abs() > time.Hour {
				t.Errorf("event %+v, want %s of %s", e, want, uuid)
			}
		case <-late:
			t.Fatalf("no event %s", want)
		}
	}
	conformPauses(t, m)
	m.Close()
	for range events { // closed with the monitor
	}
	if err := m.QMP(t.Context(), "query-status", nil, nil); err == nil {
		t.Error("a closed monitor answers")
	}
}

// conformPauses tells a pause by the guest's owner from one through the monitor. The guest runs.
func conformPauses(t *testing.T, m *qemu.Monitor) {
	ctx := t.Context()
	send := func(command string) func() error { return func() error { return m.QMP(ctx, command, nil, nil) } }
	for i, step := range []struct {
		do                 func() error
		running, suspended bool
	}{
		{send("cont"), true, false},
		{send("stop"), false, false},
		{send("cont"), true, false},
		{func() error { return m.Suspend(ctx) }, false, true},
		{send("stop"), false, true},
		{send("cont"), true, false},
	} {
		var is struct {
			Running bool `json:"running"`
		}
		err := errors.Join(step.do(), m.QMP(ctx, "query-status", nil, &is))
		suspended, err2 := m.Suspended(ctx)
		if err = errors.Join(err, err2); err != nil || is.Running != step.running || suspended != step.suspended {
			t.Errorf("step %d: running %v, suspended %v, %v: want %v, %v", i, is.Running, suspended, err, step.running, step.suspended)
		}
	}
}

// imageBytes returns the size of an image as its guest sees it.
func imageBytes(lv *libvirt.Libvirt, image string) (bytes uint64, err error) {
	v, err := lv.StorageVolLookupByPath(image)
	if err != nil {
		return 0, err
	}
	_, bytes, _, err = lv.StorageVolGetInfo(v)
	return bytes, err
}
