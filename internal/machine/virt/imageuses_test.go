package virt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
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
	definition := func(name string, n byte, disks string) reply {
		return reply{payload: str(nil, "<domain><name>"+name+"</name><uuid>"+uuidN(n)+"</uuid><devices>"+disks+"</devices></domain>")}
	}
	synctest.Test(t, func(t *testing.T) {
		d := hosting()
		d.set(procLookupByUUID, func([]byte) reply { return reply{payload: dom(nil, "b", 1, 7)} })
		d.set(procGetXML, func(args []byte) reply {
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
			return reply{code: uint32(libvirt.ErrNoDomain), message: "Domain not found"}
		})
		c := start(t, d) // The daemon reads no file, so only the headers that are known already can be used.
		for image, backing := range map[string]string{"overlay": "middle", "middle": "bottom"} {
			_, version, _ := c.newUseSearch(t.Context(), nil).keyOf(t.Context(), at(image))
			c.backingFiles.Store(at(image), knownBacking{version, at(backing)})
		}
		c.backingFiles.Store(at("unreadable"), knownBacking{"an earlier version", at("own")})
		got, err := c.UsesByOtherGuests(t.Context(), uuidN(3), []string{at("next"), at("base"), at("linked"), at("bottom"), at("own")})
		want := ft.ImageUses{
			Users:      map[string]string{at("next"): "running", at("base"): "running", at("linked"): "off", at("bottom"): "off"},
			Unreadable: at("unreadable"),
		}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	})
}

func TestFileIdentity(t *testing.T) {
	c, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "web")
	write := func(name, content string) ft.FileIdentity {
		err := os.WriteFile(name, []byte(content), 0o600)
		identity, identityErr := c.FileIdentity(t.Context(), name)
		if err = errors.Join(err, identityErr); err != nil {
			t.Fatal(err)
		}
		return identity
	}
	first, written, other := write(file, "a"), write(file, "abc"), write(file+".new", "abc")
	if written.ID != first.ID || written.Bytes != 3 || other.ID == first.ID {
		t.Errorf("got %+v, then %+v after a write, and %+v for another file", first, written, other)
	}
	root := fstest.MapFS{"sys/class/block/dm-1/dm/name": {Data: []byte("vg-web\n")}, "sys/class/block/dm-1/dm/uuid": {Data: []byte("LVM-1\n")}}
	if volume, err := volumeIdentity(root, "vg/web"); err != nil || volume.ID != "LVM-1" {
		t.Errorf("got %+v, %v, want the volume's UUID", volume, err)
	}
	if _, err := volumeIdentity(root, "vg/inactive"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want an inactive volume not to count as deleted", err)
	}
}
