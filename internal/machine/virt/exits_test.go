package virt

import (
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/ft"
)

func TestEventsTellASignalFromAPowerOff(t *testing.T) {
	dom := libvirt.Domain{UUID: libvirt.UUID{1}, ID: -1}
	event := func(kind libvirt.DomainEventType, detail libvirt.DomainEventShutdownDetailType) func(*Client) {
		return func(c *Client) { c.handleEvent(formatUUID(dom.UUID), lifecycleChange(int32(kind), int32(detail))) }
	}
	signal := event(libvirt.DomainEventShutdown, libvirt.DomainEventShutdownHost)
	powerOff := event(libvirt.DomainEventShutdown, libvirt.DomainEventShutdownGuest)
	exit := event(libvirt.DomainEventStopped, 0)
	later := func(c *Client) {
		observed := c.exits[formatUUID(dom.UUID)]
		if !observed.signalledAt.IsZero() {
			observed.signalledAt = observed.signalledAt.Add(-15 * time.Second)
		}
		c.exits[formatUUID(dom.UUID)] = observed
	}
	start := event(libvirt.DomainEventStarted, 0)
	reconnect := func(c *Client) { c.handleEvent("", changeOther) }
	for name, tt := range map[string]struct {
		events []func(*Client)
		reason libvirt.DomainShutoffReason
		want   ft.Exit
	}{
		"SIGTERM":                      {[]func(*Client){signal}, libvirt.DomainShutoffShutdown, ft.ExitBySignal},
		"SIGTERM some time ago":        {[]func(*Client){signal, exit, later}, libvirt.DomainShutoffShutdown, ft.ExitBySignal},
		"a destroy that has timed out": {[]func(*Client){signal, later, exit}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"a power-off":                  {[]func(*Client){powerOff}, libvirt.DomainShutoffShutdown, ft.ExitExplained},
		"virsh destroy":                {[]func(*Client){signal}, libvirt.DomainShutoffDestroyed, ft.ExitExplained},
		"no event":                     {nil, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"an event of an earlier exit":  {[]func(*Client){signal, start}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"a new connection":             {[]func(*Client){signal, reconnect}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
	} {
		c, err := New(Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, send := range tt.events {
			send(c)
		}
		if got := c.exitOf(listedDomain{dom: dom, state: int32(stateShutOff), reason: int32(tt.reason)}); got != tt.want {
			t.Errorf("%s: got the exit %d, want %d", name, got, tt.want)
		}
	}
}
