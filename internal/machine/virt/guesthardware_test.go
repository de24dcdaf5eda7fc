package virt

import (
	"fmt"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
)

func TestAGuestsOwnAddressesComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ofAgent = `{"return":[{"name":"lo","ip-addresses":[{"ip-address":"127.0.0.1"}]},{"hardware-address":"52:54:00:AA:00:01",
	"ip-addresses":[{"ip-address":"192.0.2.1","prefix":24},{"ip-address":"fe80::1%4"},{"ip-address":"any text"},{"ip-address":"2001:db8::1"}]}]}`
		const table = `IP address HW type Flags HW address Mask Device
192.0.2.9 0x1 0x2 52:54:00:aa:00:01 * br0
192.0.2.8 0x1 0x0 52:54:00:aa:00:02 * br0
192.0.2.2 0x1 0x2 52:54:00:aa:00:02 * br0`
		d := Migrating(nil)
		d.Set(ProcOfQEMU+3, func([]byte) Reply { return Reply{Payload: Str(U32(nil, 1), ofAgent)} })
		interfaces := []wire.GuestInterface{{MAC: "52:54:00:aa:00:01"}, {MAC: "52:54:00:aa:00:02"}}
		addAddresses(interfaces, start(t, d).addressesFromAgent(t.Context(), UUIDN(1)))
		addAddresses(interfaces, parseARP(table))
		if got, want := fmt.Sprint(interfaces[0].Addresses, interfaces[1].Addresses), "[192.0.2.1 2001:db8::1] [192.0.2.2]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestTheWritesOfAllDisksAreAdded(t *testing.T) {
	busy := driver.Params{driver.NumberParam("block.count", 2), driver.NumberParam("block.0.capacity", 1<<30)}
	if got := sumOfWrites(busy); got != nil {
		t.Errorf("got %d without a counter, want nil", *got)
	}
	counted := append(busy, driver.NumberParam("block.0.wr.bytes", 4096), driver.NumberParam("block.0.rd.bytes", 7), driver.NumberParam("block.1.wr.bytes", 512))
	if got := sumOfWrites(counted); got == nil || *got != 4608 {
		t.Errorf("got %v, want 4608", got)
	}
}
