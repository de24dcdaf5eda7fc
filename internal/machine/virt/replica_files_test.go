package virt

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/digitalocean/go-libvirt"
)

// Without this flag libvirt kills QEMU after 10 s, although it may not have written everything to its images.
func TestQuitIsGraceful(t *testing.T) {
	const procDestroy = 234
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		var flags libvirt.DomainDestroyFlagsValues
		d.Set(procDestroy, func(args []byte) Reply {
			flags = libvirt.DomainDestroyFlagsValues(binary.BigEndian.Uint32(args[len(args)-4:]))
			return Reply{}
		})
		err := start(t, d).Quit(t.Context(), UUIDN(1))
		if synctest.Wait(); err != nil || flags != libvirt.DomainDestroyGraceful {
			t.Errorf("%v, flags %d: want VIR_DOMAIN_DESTROY_GRACEFUL", err, flags)
		}
	})
}

func TestTheImageOfAGuestWithSnapshotsIsSpared(t *testing.T) {
	const procVolumeByName, procSnapshotXML, procListSnapshots = 95, 186, 274
	for count, list := range [][]byte{nil, Dom(Str(nil, "old"), "g", 1, 7)} {
		synctest.Test(t, func(t *testing.T) {
			d := WithImagePool()
			d.Set(procVolumeByName, func([]byte) Reply { return SomeVolume() })
			d.Set(procListSnapshots, func([]byte) Reply {
				return Reply{Payload: U32(append(U32(nil, uint32(count)), list...), uint32(count))}
			})
			d.Set(procSnapshotXML, func([]byte) Reply { return Reply{Payload: Str(nil, "<domainsnapshot/>")} })
			if spared, err := start(t, d).MustKeepImage(t.Context(), UUIDN(1), "/dev/vg/web", "raw"); err != nil || spared != (count > 0) {
				t.Errorf("with %d snapshots: spared %v, %v", count, spared, err)
			}
		})
	}
}

func TestAReplicaGetsUEFIVariablesOfItsOwn(t *testing.T) {
	dir := t.TempDir()
	existing := filepath.Join(dir, "web.fd")
	free := filepath.Join(dir, "free.fd")
	if err := os.WriteFile(existing, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const standard = domainxml.NVRAMDir + "web_VARS.fd"
	for _, tt := range []struct{ name, file, ofOtherGuest, want string }{
		{"the path is free", free, existing, free},
		{"the file may be the guest's own, on shared storage", existing, free, existing + ".ftagent-h2"},
		{"another replica has the host-specific name", existing, existing + ".ftagent-h2", existing + ".ftagent-h2.ftagent-h2"},
		{"the directory is missing", "/nonexistent/vars.fd.ftagent-h1", free, standard},
		{"a guest that has never started names the file", free, free, standard},
		{"two guests were renamed from one name", domainxml.NVRAMDir + "new_VARS.fd", domainxml.NVRAMDir + "new_VARS.fd", standard},
		{"another guest had this guest's name", standard, standard, standard + ".ftagent-h2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := Hosting()
			d.Set(ProcGetXML, func(args []byte) Reply {
				other := strings.Replace(SmallGuest("other", args[len(args)-9]), "<devices>", "<os><nvram>"+tt.ofOtherGuest+"</nvram></os><devices>", 1)
				return Reply{Payload: Str(nil, other)}
			})
			const procRefreshPool, procPoolByPath, procVolumeByName = 83, 391, 95 // needed where libvirt's directory is not accessible
			d.Set(procPoolByPath, func([]byte) Reply { return Reply{Payload: append(Str(nil, "nvram"), make([]byte, 16)...)} })
			d.Set(procRefreshPool, func([]byte) Reply { return Reply{} })
			d.Set(procVolumeByName, func([]byte) Reply { return Reply{Code: uint32(libvirt.ErrNoStorageVol), Message: "no such volume"} })
			doc, err := start(t, d).PlaceNVRAM(t.Context(), xmltest.DefinitionWith("<nvram>"+tt.file+"</nvram>", ""), "h2")
			if err != nil || !strings.Contains(doc, "<nvram>"+tt.want+"</nvram>") {
				t.Errorf("%s: %v, want the variables in %s:\n%s", tt.name, err, tt.want, doc)
			}
		})
	}
}
