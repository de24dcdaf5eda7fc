package virt

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
)

func TestUsesByOtherGuests(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"linked", "overlay", "middle", "unreadable"} {
		if err := os.WriteFile(at(name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("linked", at("link")); err != nil {
		t.Fatal(err)
	}
	disk := func(format, name, rest string) string {
		return "<disk type='file'><driver type='" + format + "'/><source file='" + at(name) + "'/>" + rest + "</disk>"
	}
	const missing = "<disk type='file'><driver type='qcow2'/><source file='/nonexistent/gone'/></disk>"
	definition := func(name string, n byte, disks string) Reply {
		return Reply{Payload: Str(nil, "<domain><name>"+name+"</name><uuid>"+UUIDN(n)+"</uuid><devices>"+disks+"</devices></domain>")}
	}
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Payload: Dom(nil, "b", 1, 7)} })
		d.Set(ProcGetXML, func(args []byte) Reply {
			isPersistent := libvirt.DomainXMLFlags(args[len(args)-1])&libvirt.DomainXMLInactive != 0
			switch n := args[len(args)-9]; {
			case n == 1 && isPersistent:
				return definition("running", n, disk("raw", "next", ""))
			case n == 1:
				return definition("running", n, disk("qcow2", "top", "<backingStore type='file'><source file='"+at("base")+"'/></backingStore>"))
			case n == 2:
				return definition("off", n, disk("raw", "link", "<readonly/>")+disk("qcow2", "overlay", "")+disk("qcow2", "unreadable", "")+missing)
			case n == 3:
				return definition("itself", n, disk("raw", "own", ""))
			}
			return Reply{Code: uint32(libvirt.ErrNoDomain), Message: "Domain not found"}
		})
		c := start(t, d) // The daemon reads no file, so only the headers that are known already can be used.
		for image, backing := range map[string]string{"overlay": "middle", "middle": "bottom"} {
			_, version, _ := c.newUseSearch(t.Context(), nil).keyOf(t.Context(), at(image))
			c.backingFiles.Store(at(image), knownBacking{version, at(backing)})
		}
		c.backingFiles.Store(at("unreadable"), knownBacking{"an earlier version", at("own")})
		got, err := c.UsesByOtherGuests(t.Context(), UUIDN(3), []string{at("next"), at("base"), at("linked"), at("bottom"), at("own")})
		want := ft.ImageUses{
			Users:      map[string]string{at("next"): "running", at("base"): "running", at("linked"): "off", at("bottom"): "off"},
			Unreadable: at("unreadable"),
		}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	})
}
