package definition

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
)

// wellConnected has each kind of device through which a guest can reach its host or a network.
const wellConnected = `<domain type="kvm"><os><type machine="q35">hvm</type></os><devices>
<interface type="bridge"><mac address="52:54:00:00:00:01"/><source bridge="prod"/><model type="virtio"/><driver queues="4"/><mtu size="9000"/>
<vlan><tag id="7"/></vlan><virtualport type="openvswitch"/><filterref filter="clean-traffic"/><bandwidth><inbound average="1"/></bandwidth></interface>
<interface type="hostdev"><mac address="52:54:00:00:00:02"/><source><address type="pci" bus="1"/></source></interface>
<interface type="user"><mac address="52:54:00:00:00:03"/></interface>
<vsock model="virtio"><cid auto="yes"/></vsock><hostdev mode="subsystem" type="usb"/><shmem name="prod"/><smartcard mode="host"/>
<filesystem><source dir="/prod"/></filesystem><redirdev type="tcp"><source host="prod"/></redirdev>
<channel type="unix"><source path="/prod"/><target type="guestfwd" address="10.0.2.1" port="4600"/></channel>
<channel type="tcp"><source host="prod" service="1"/><target type="virtio" name="other"/></channel>
<serial type="tcp"><source host="prod" service="1"/></serial><rng model="virtio"><backend model="egd" type="tcp"><source host="prod"/></backend></rng>
</devices></domain>`

func restoredWith(t *testing.T, networks Networks) Original {
	t.Helper()
	original, _ := Read(wellConnected)
	doc, _, err := original.Restored(Place{Networks: networks})
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Read(doc)
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

func TestARehearsedGuestIsConnectedOnlyToTheSwitch(t *testing.T) {
	guest := restoredWith(t, Networks{fallback: "prod", Rehearsal: &wire.RehearsalMember{FirstPort: 255, Ports: 2, AllPorts: 257}})
	var devices, links []string
	for _, device := range guest.root.child("devices").Children {
		devices = append(devices, device.XMLName.Local+" "+device.attr("type"))
	}
	if want := []string{"interface udp", "interface udp", "channel pty", "serial pty", "rng "}; !slices.Equal(devices, want) {
		t.Errorf("got the devices %q, want %q", devices, want)
	}
	for _, nic := range guest.root.child("devices").all("interface") {
		source, local := nic.child("source"), nic.child("source").child("local")
		links = append(links, "udp="+local.attr("address")+":"+local.attr("port")+",localaddr="+source.attr("address")+":"+source.attr("port"))
	}
	if want := []string{"udp=127.79.0.255:7945,localaddr=127.80.0.255:7945", "udp=127.79.1.0:7945,localaddr=127.80.1.0:7945"}; !slices.Equal(links, want) {
		t.Errorf("got the links %q, want %q", links, want)
	}
	switchDoc, err := guest.Switch(257)
	if !strings.Contains(switchDoc, `<type machine="q35">hvm</type>`) {
		t.Errorf("the switch does not have the guest's machine type:\n%.400s", switchDoc)
	}
	for _, link := range links {
		if err != nil || !strings.Contains(switchDoc, link+`"`) {
			t.Errorf("the switch has no end of the link %s: %v", link, err)
		}
	}
	doc, _ := guest.root.format()
	for _, unwanted := range []string{"prod", "queues", "mtu", "vlan", "virtualport", "filterref", "bandwidth"} {
		if strings.Contains(doc, unwanted) {
			t.Errorf("got %s in:\n%s", unwanted, doc)
		}
	}
	if got, want := guest.MACs(), []string{"52:54:00:00:00:01", "52:54:00:00:00:02"}; !slices.Equal(got, want) {
		t.Errorf("got the MAC addresses %q, want the original's, %q", got, want)
	}
}

func TestACopyGetsNewMACAddresses(t *testing.T) {
	guest := restoredWith(t, Networks{fallback: "test", NewMACs: true})
	if len(guest.Networks()) != 3 || len(guest.MACs()) > 0 {
		t.Errorf("got the networks %v and the MAC addresses %q, want three interfaces without one", guest.Networks(), guest.MACs())
	}
}

func TestGuestsWithSimilarNamesStayApartInARehearsal(t *testing.T) {
	got := []string{RehearsalName("db", "11111111-"), RehearsalName("数据", "22222222-"), RehearsalName("应用", "33333333-")}
	if want := []string{"ftagent-rehearsal-db", "ftagent-rehearsal-__-22222222", "ftagent-rehearsal-__-33333333"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
