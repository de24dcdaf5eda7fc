package temporary

import (
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
)

func TestATestGuestSharesNothingWithTheRealOne(t *testing.T) {
	const doc = `<domain type="kvm"><name>web</name><uuid>real-uuid</uuid><metadata><pair xmlns="real">x</pair></metadata>
		<memory>1024</memory><vcpu cpuset="1">2</vcpu><os><type>hvm</type><loader type="pflash">/code</loader><nvram>/real/vars</nvram></os><devices>
		<disk type="file"><source file="/real/image"/><backingStore type="file"><source file="/real/base"/></backingStore><target dev="vda"/></disk>
		<disk type="file" device="cdrom"><source file="/media/seed.iso"/><target dev="hdc"/><readonly/></disk>
		<disk type="file" device="floppy"><source file="/real/floppy"/><target dev="fda"/></disk>
		<interface type="bridge"><source bridge="real0"/></interface>
		<filesystem type="mount"><source dir="/real/share"/><target dir="share"/></filesystem>
		<serial type="file"><source path="/real/serial"/><log file="/real/log"/></serial>
		<channel type="unix"><source mode="bind" path="/real/agent"/><target type="virtio" name="org.qemu.guest_agent.0"/></channel>
		<channel type="unix"><source mode="bind" path="/real/other"/><target type="virtio" name="other"/></channel>
		<graphics type="vnc" passwd="real"/></devices></domain>`
	g := wire.TestGuest{Name: "test", UUID: "test-uuid", Definition: doc, Running: doc, Exports: map[string]string{"vda": "view-a"}, Variables: "view-vars"}
	d, err := TestGuest(g)
	if err != nil {
		t.Fatal(err)
	}
	got, _ := d.Marshal()
	for text, want := range map[string]bool{"real": false, "cpuset": false, `readonly="yes"`: true, "view-a": true, "view-vars": true, "seed.iso": true, guestAgentPort: true} {
		if strings.Contains(got, text) != want {
			t.Errorf("want %q: %v, in:\n%s", text, want, got)
		}
	}
	g.Exports = nil
	if _, err := TestGuest(g); err == nil {
		t.Error("a disk without a view was accepted")
	}
}
