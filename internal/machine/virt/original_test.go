package virt

import (
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"
)

// A promoted guest keeps the group that it has, not the one in its stored definition.
func TestRestoreDefinitionWritesOnlyAGroupThatIsThere(t *testing.T) {
	const procSetAutostart, procIsActive, procSetMetadata, procDefine = 29, 150, 264, 350
	doc := func(metadata string) string {
		return "<domain type='kvm'><name>g</name><uuid>" + UUIDN(1) + "</uuid><metadata>" + metadata + "</metadata></domain>"
	}
	none, db := doc(""), doc(xmltest.GroupInMetadata(t, xmltest.GroupMark))
	for _, tt := range []struct {
		name, home, now string
		wrote, member   bool
	}{
		{"in no group", none, none, false, false},
		{"has joined a group since", none, db, true, true},
		{"has left its group since", db, none, true, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				for _, proc := range []uint32{procIsActive, ProcIsPersistent} {
					d.Set(proc, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
				}
				d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, tt.now)} })
				d.Set(procDefine, func([]byte) Reply { return Reply{Payload: Dom(nil, "g", 1, 7)} })
				d.Set(procSetAutostart, func([]byte) Reply { return Reply{} })
				d.Set(ProcGetJobStats, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 0), 0)} })
				var group string
				d.Set(procSetMetadata, func(args []byte) Reply {
					if strings.Contains(string(args), metadata.GroupNamespace) {
						group = string(args)
					}
					return Reply{}
				})
				if err := start(t, d).RestoreDefinition(t.Context(), UUIDN(1), wire.OriginalDomain{Definition: tt.home}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait() // the fake may still be working
				if (group != "") != tt.wrote || strings.Contains(group, "pg-3") != tt.member {
					t.Errorf("wrote the group %q", group)
				}
			})
		})
	}
}

// A transient guest that has come to a secondary's process is not that secondary, although libvirt has no other definition of it.
func TestATransientGuestThatHasMoved(t *testing.T) {
	own := xmltest.GuestWith(t, nil, xmltest.LocalDisk)
	g, err := secondary.Read(own, diskxml.Storage{}, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	m := g.ReplicationMetadata()
	m.Generation = 1
	doc, err := g.Secondary(ft.PairMetadata{Name: "web", Mechanism: ft.MechanismMirror, Role: ft.RoleSecondary, Replication: &m}, &wire.OriginalDomain{Definition: own}, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	for persistent, secondary := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const procGetAutostart = 15
			d := Migrating(nil)
			d.Set(ProcIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, uint32(persistent))} })
			d.Set(procGetAutostart, func([]byte) Reply { return Reply{Payload: U32(nil, 0)} })
			d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
			c := start(t, d)
			if is, err := c.DefinedAsSecondary(t.Context(), UUIDN(1)); err != nil || is != secondary {
				t.Errorf("persistent %d: a secondary: %v, %v", persistent, is, err)
			}
			if h, err := c.OriginalDefinition(t.Context(), UUIDN(1)); err != nil || strings.Contains(h.Definition, "-incoming") != secondary || !strings.Contains(h.Definition, metadata.PairNamespace) {
				t.Errorf("persistent %d: %v, its definition is %s", persistent, err, h.Definition)
			}
		})
	}
}
