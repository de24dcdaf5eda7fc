package checkup

import (
	"context"
	"net/netip"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A firewall for a released version opens only the first ports, so one port of each part is tried.
func TestBothPartsOfThePortsAreProbed(t *testing.T) {
	c := config.Default()
	all := PortRange{Host: "127.0.0.1", First: c.Replication.Ports.First, Last: c.Replication.Ports.Last}
	b := new(Collector)
	b.Settings, b.Ports = config.OpenLive(c, new(statefile.Memory), zerolog.Nop()), NewPorts(all, all)
	defer clock.Go(t.Context(), func(ctx context.Context) { _ = b.Ports.Run(ctx) })()
	is, err := b.TakeProbe(t.Context(), "host-a", wire.ProbeRequest{Secondary: true})
	if err != nil || is.Secondary == nil || is.Further == nil {
		t.Fatalf("got %+v and %v, want two ports for replicas", is, err)
	}
	for port, want := range map[wire.ProbePort]bool{*is.Secondary: true, *is.Further: false} {
		if r := tryPort(t.Context(), port); r.Error != "" {
			t.Fatalf("%s: %s", r.Address, r.Error)
		}
		if got := int(netip.MustParseAddrPort(port.Address).Port()) < all.First+ft.PreferredPorts; got != want {
			t.Errorf("%s is among the first ports: got %v, want %v", port.Address, got, want)
		}
	}
}
