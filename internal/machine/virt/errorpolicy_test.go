package virt

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
	"libvirt.org/go/libvirtxml"
)

// withPolicies returns a definition with a disk for each pair of a target and an error policy. listed is the value of ftagent's
// metadata element, which is omitted if listed is empty.
func withPolicies(listed string, disks ...[2]string) string {
	doc := "<domain type='kvm'><name>g</name>"
	if listed != "" {
		doc += "<metadata><ftpolicy:errorpolicy xmlns:ftpolicy='" + errorPolicySpace + "' disks='" + listed + "'/></metadata>"
	}
	doc += "<devices>"
	for _, disk := range disks {
		doc += strings.Replace("<disk><driver type='raw' error_policy='"+disk[1]+"'/><target dev='"+disk[0]+"'/></disk>", " error_policy=''", "", 1)
	}
	return doc + "</devices></domain>"
}

func TestOnlyOurErrorPoliciesAreSetAndRemoved(t *testing.T) {
	const procIsPersistent, procUpdateDevice, procSetMetadata = 151, 174, 264
	add := func(t *testing.T, c *Client) error {
		return c.AddErrorPolicy(t.Context(), uuidN(1), []string{"vda", "vdb", "vdc"})
	}
	remove := func(t *testing.T, c *Client) error { return c.RemoveErrorPolicy(t.Context(), uuidN(1)) }
	tests := []struct {
		name, doc string
		transient bool
		do        func(*testing.T, *Client) error
		want      []string
	}{
		{
			name: "added", do: add, doc: withPolicies("vdc", [2]string{"vda"}, [2]string{"vdb", "report"}, [2]string{"vdc", "stop"}, [2]string{"vdz"}),
			want: []string{`<errorpolicy disks="vda vdc"></errorpolicy>`, "<disk><driver type='raw' error_policy='stop'/><target dev='vda'/></disk>"},
		},
		{name: "nothing to add", do: add, doc: withPolicies("", [2]string{"vda", "stop"})},
		{name: "transient", do: add, doc: withPolicies("", [2]string{"vda"}), transient: true},
		{
			name: "removed", do: remove, doc: withPolicies("vda vdb", [2]string{"vda", "stop"}, [2]string{"vdb", "report"}, [2]string{"vdc", "stop"}),
			want: []string{"<disk><driver type='raw'/><target dev='vda'/></disk>", ""},
		},
		{name: "nothing to remove", do: remove, doc: withPolicies("", [2]string{"vda", "stop"})},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := migrating(nil)
				var got []string
				record := func(args []byte) reply {
					if flags := args[len(args)-1]; flags != byte(libvirt.DomainAffectConfig) {
						t.Errorf("got the flags %d, want only the persistent definition changed", flags)
					}
					text := string(args)
					got = append(got, text[max(0, strings.Index(text, "<")):strings.LastIndex(text, ">")+1])
					return reply{}
				}
				persistent := map[bool]uint32{false: 1}[tt.transient]
				d.set(procIsPersistent, func([]byte) reply { return reply{payload: u32(nil, persistent)} })
				d.set(procGetXML, func([]byte) reply { return reply{payload: str(nil, tt.doc)} })
				d.set(procUpdateDevice, record)
				d.set(procSetMetadata, record)
				if err := tt.do(t, start(t, d)); err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(tt.want, got); diff != "" {
					t.Error(diff)
				}
			})
		})
	}
}

func TestAReplicaHasTheErrorPoliciesOfTheNextStart(t *testing.T) {
	running := withPolicies("", [2]string{"vda"}, [2]string{"vdb", "stop"}, [2]string{"vdc"}, [2]string{"vdd", "ignore"})
	next := withPolicies("", [2]string{"vda", "stop"}, [2]string{"vdb", "report"})
	var replica libvirtxml.Domain
	if err := replica.Unmarshal(running); err != nil {
		t.Fatal(err)
	}
	setReplicaErrorPolicies(replica.Devices.Disks, next)
	doc, err := replica.Marshal()
	if diff := cmp.Diff(map[string]string{"vda": "stop", "vdb": "report", "vdc": "stop", "vdd": "ignore"}, errorPoliciesOf(doc)); diff != "" || err != nil {
		t.Error(diff, err)
	}
	if !hasOtherErrorPolicy(running, doc) || hasOtherErrorPolicy(doc, doc) {
		t.Error("want only a process with other error policies restarted before it receives the guest")
	}
}

func TestWhetherLibvirtWaitsForQEMU(t *testing.T) {
	const procBackupGetXML = 422
	backup, noBackup := reply{payload: str(nil, "<domainbackup/>")}, reply{code: uint32(libvirt.ErrNoDomainBackup), message: "no domain backup job present"}
	synctest.Test(t, func(t *testing.T) {
		for i, tt := range []struct {
			state  libvirt.DomainControlState
			backup reply
			waits  bool
			inJob  bool
		}{
			{libvirt.DomainControlOk, backup, false, false},
			{libvirt.DomainControlJob, noBackup, true, true},
			{libvirt.DomainControlJob, backup, true, false},
			{libvirt.DomainControlOccupied, noBackup, true, false},
		} {
			d := migrating(nil)
			d.set(procGetControlInfo, func([]byte) reply { return reply{payload: u64(u32(u32(nil, uint32(tt.state)), 0), 1500)} })
			d.set(procBackupGetXML, func([]byte) reply { return tt.backup })
			if waits, inJob, err := start(t, d).WaitsForQEMU(t.Context(), uuidN(1)); err != nil || waits != tt.waits || inJob != tt.inJob {
				t.Errorf("case %d: got %v, %v, %v, want %v, %v", i, waits, inJob, err, tt.waits, tt.inJob)
			}
		}
	})
}
