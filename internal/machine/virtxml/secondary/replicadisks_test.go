package secondary

import (
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
	"libvirt.org/go/libvirtxml"
)

func TestAReplicasDriverIsTheProductsAndTheOwnersStaysTheOwners(t *testing.T) {
	modes := func(doc string) string {
		devices := doc[strings.LastIndex(doc, "<devices>"):]
		return strings.ReplaceAll(strings.Join(regexp.MustCompile(`\b(cache|io)=.\w+.`).FindAllString(devices, -1), " "), `"`, `'`)
	}
	for owners, want := range map[string]string{
		"":                         "",
		"cache='unsafe'":           "cache='writeback'",
		"cache='writethrough'":     "cache='writethrough'",
		"cache='none' io='native'": "cache='none' io='threads'",
	} {
		doc := `<domain type='kvm'><name>web</name><uuid>00000000-0000-0000-0000-000000000001</uuid><memory>65536</memory><os><type>hvm</type></os><devices>
<disk type='file' device='disk'><driver name='qemu' type='raw' ` + owners + `/><source file='/images/web.img'/><target dev='vda' bus='virtio'/></disk>
</devices></domain>`
		g, err := read(doc)
		if err != nil {
			t.Fatal(err)
		}
		meta := ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: new(g.ReplicationMetadata())}
		ports := ft.Ports{Migrate: 9000, Mirror: 9001, Compare: 9002, NBD: 9003}
		replica, err := g.Secondary(meta, &wire.OriginalDomain{Definition: doc, Transient: true}, "br-colo", "192.0.2.2", ports)
		if err != nil || modes(replica) != want {
			t.Fatalf("the replica of %q has %q, %v: want %q", owners, modes(replica), err, want)
		}
		if arrived, err := WithoutSettings(replica); err != nil || modes(arrived) != owners {
			t.Errorf("after a switchover, the next start of a transient guest has %q, %v: want %q", modes(arrived), err, owners)
		}
	}
}

func TestAReplicaHasTheErrorPoliciesOfTheNextStart(t *testing.T) {
	running := xmltest.WithPolicies("", [2]string{"vda"}, [2]string{"vdb", "stop"}, [2]string{"vdc"}, [2]string{"vdd", "ignore"})
	next := xmltest.WithPolicies("", [2]string{"vda", "stop"}, [2]string{"vdb", "report"})
	var replica libvirtxml.Domain
	if err := replica.Unmarshal(running); err != nil {
		t.Fatal(err)
	}
	setReplicaErrorPolicies(replica.Devices.Disks, next)
	doc, err := replica.Marshal()
	if diff := cmp.Diff(map[string]string{"vda": "stop", "vdb": "report", "vdc": "stop", "vdd": "ignore"}, domainxml.ErrorPoliciesOf(doc)); diff != "" || err != nil {
		t.Error(diff, err)
	}
	if !domainxml.HasOtherErrorPolicy(running, doc) || domainxml.HasOtherErrorPolicy(doc, doc) {
		t.Error("want only a process with other error policies restarted before it receives the guest")
	}
}
