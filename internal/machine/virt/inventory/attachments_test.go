package inventory

import (
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/google/go-cmp/cmp"
)

func TestAttachments(t *testing.T) {
	const doc = `<domain type='kvm'><name>web</name><uuid>00000000-0000-0000-0000-000000000001</uuid><devices>
		<interface type='network'><source network='default' bridge='virbr0'/></interface>
		<interface type='network'><source network='default' bridge='virbr0'/></interface>
		<interface type='network'><source network='inner'/></interface>
		<interface type='bridge'><source bridge='br0'/></interface>
		<interface type='bridge'><source bridge='br1'/><link state='down'/></interface>
		<interface type='direct'><source dev='eth0' mode='bridge'/></interface>
		<interface type='user'/>
		<interface type='ethernet'><source><route family='ipv4' address='203.0.113.10' prefix='32'/></source></interface>
		</devices></domain>`
	const procNetworkXML, procNetworkByName = 43, 46
	want := []ft.Attachment{
		{Name: "the network default", Source: "default", Bridge: "virbr0"},
		{Name: "the network inner", Source: "inner", Bridge: "virbr7"},
		{Name: "the bridge br0", Source: "br0", Bridge: "br0"},
		{Name: "the user-mode network", IsLocal: true},
		{Name: "the routed tap device", IsLocal: true},
	}
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
		d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, uint32(stateShutOff)), 1)} })
		d.Set(procNetworkByName, func([]byte) Reply { return Reply{Payload: append(Str(nil, "inner"), make([]byte, 16)...)} })
		d.Set(procNetworkXML, func([]byte) Reply { return Reply{Payload: Str(nil, "<network><bridge name='virbr7'/></network>")} })
		c := start(t, d)
		if _, err := c.Guest(t.Context(), UUIDN(1)); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, c.Attachments(t.Context(), UUIDN(1))); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		d.Set(procNetworkByName, func([]byte) Reply { return Reply{Hang: true} })
		time.Sleep(bridgeTTL)
		if diff := cmp.Diff(want, c.Attachments(t.Context(), UUIDN(1))); diff != "" {
			t.Errorf("while the network daemon hangs, -want +got:\n%s", diff)
		}
	})
}
