package virt

import (
	"strings"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
)

func TestOnlyOurErrorPoliciesAreSetAndRemoved(t *testing.T) {
	const procIsPersistent, procUpdateDevice, procSetMetadata = 151, 174, 264
	add := func(t *testing.T, c *Client) error {
		return c.AddErrorPolicy(t.Context(), UUIDN(1), []string{"vda", "vdb", "vdc"})
	}
	remove := func(t *testing.T, c *Client) error { return c.RemoveErrorPolicy(t.Context(), UUIDN(1)) }
	tests := []struct {
		name, doc string
		transient bool
		do        func(*testing.T, *Client) error
		want      []string
	}{
		{
			name: "added", do: add, doc: xmltest.WithPolicies("vdc", [2]string{"vda"}, [2]string{"vdb", "report"}, [2]string{"vdc", "stop"}, [2]string{"vdz"}),
			want: []string{`<errorpolicy disks="vda vdc"></errorpolicy>`, "<disk><driver type='raw' error_policy='stop'/><target dev='vda'/></disk>"},
		},
		{name: "nothing to add", do: add, doc: xmltest.WithPolicies("", [2]string{"vda", "stop"})},
		{name: "transient", do: add, doc: xmltest.WithPolicies("", [2]string{"vda"}), transient: true},
		{
			name: "removed", do: remove, doc: xmltest.WithPolicies("vda vdb", [2]string{"vda", "stop"}, [2]string{"vdb", "report"}, [2]string{"vdc", "stop"}),
			want: []string{"<disk><driver type='raw'/><target dev='vda'/></disk>", ""},
		},
		{name: "nothing to remove", do: remove, doc: xmltest.WithPolicies("", [2]string{"vda", "stop"})},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				var got []string
				record := func(args []byte) Reply {
					if flags := args[len(args)-1]; flags != byte(libvirt.DomainAffectConfig) {
						t.Errorf("got the flags %d, want only the persistent definition changed", flags)
					}
					text := string(args)
					got = append(got, text[max(0, strings.Index(text, "<")):strings.LastIndex(text, ">")+1])
					return Reply{}
				}
				persistent := map[bool]uint32{false: 1}[tt.transient]
				d.Set(procIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, persistent)} })
				d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, tt.doc)} })
				d.Set(procUpdateDevice, record)
				d.Set(procSetMetadata, record)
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
