package virt

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/hostparts"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
)

// conformNeeds tests a guest's needs and blockers, with a snapshot, which is not in the guest's XML.
func conformNeeds(t *testing.T, p place) {
	c, lv := p.client(t), p.hand(t)
	d := p.define(t, lv, "virt-test-needs")
	uuid := driver.FormatUUID(d.UUID)
	if err := lv.DomainCreate(d); err != nil {
		t.Fatal(err)
	}
	n, err := c.Needs(t.Context(), uuid)
	if err != nil || n.MemoryMiB != 97 || n.Versions.Libvirt == 0 || len(n.Blockers) > 0 {
		t.Errorf("got %+v, %v", n, err)
	}
	if !p.mock && n.Versions.QEMU < 4000000 {
		t.Errorf("the guest runs on QEMU %d", n.Versions.QEMU)
	}
	if got := c.ThisHost(t.Context(), uuid).Meets(hostparts.Need{Kind: hostparts.NeedFilter, Name: "virt-test-none"}); !p.mock && got != hostparts.Unmet {
		t.Errorf("a network filter that is not defined: %d, want %d", got, hostparts.Unmet)
	}
	if err := lv.DomainDestroy(d); err != nil {
		t.Fatal(err)
	}
	if !p.mock && p.o.Driver == daemon.DriverRPC { // only libvirt knows that the guest ends with lv
		if _, err := lv.DomainCreateWithFlags(d, uint32(libvirt.DomainStartAutodestroy)); err != nil {
			t.Fatal(err)
		}
		n, err := c.Needs(t.Context(), uuid)
		if diff := cmp.Diff([]ft.Blocker{{Kind: ft.BlockerAutodestroy}}, n.Blockers); diff != "" || err != nil {
			t.Errorf("autodestroy: -want +got, %v:\n%s", err, diff)
		}
		if err := lv.DomainDestroy(d); err != nil {
			t.Fatal(err)
		}
	}
	if !p.mock { // QEMU cannot snapshot a guest without a disk
		const image = "/var/lib/libvirt/images/virt-test-needs.qcow2"
		if err := c.CreateImage(t.Context(), image, "qcow2", 1<<20); err != nil {
			t.Fatal(err)
		}
		defer func() { // no cleanup: c ends before those run
			if err := c.DeleteImage(t.Context(), image); err != nil {
				t.Error(err)
			}
		}()
		doc := strings.Replace(fmt.Sprintf(guestXML, "qemu", "virt-test-needs"), "<devices>",
			"<uuid>"+uuid+"</uuid><devices><disk type='file'><driver name='qemu' type='qcow2'/><source file='"+image+"'/><target dev='vda'/></disk>", 1)
		if _, err := lv.DomainDefineXMLFlags(doc, 0); err != nil {
			t.Fatal(err)
		}
	}
	s, err := lv.DomainSnapshotCreateXML(d, "<domainsnapshot><name>one</name></domainsnapshot>", 0)
	if err != nil {
		t.Fatal(err)
	}
	n, err = c.Needs(t.Context(), uuid)
	if diff := cmp.Diff([]ft.Blocker{{Kind: ft.BlockerSnapshots, Name: "1"}}, n.Blockers); diff != "" || err != nil {
		t.Errorf("-want +got, %v:\n%s", err, diff)
	}
	if err := lv.DomainSnapshotDelete(s, 0); err != nil {
		t.Error(err)
	}
}
