package inventory

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

func TestEventsTellASignalFromAPowerOff(t *testing.T) {
	dom := libvirt.Domain{UUID: libvirt.UUID{1}, ID: -1}
	event := func(kind libvirt.DomainEventType, detail libvirt.DomainEventShutdownDetailType) func(*Cache) {
		return func(c *Cache) {
			c.HandleEvent(driver.FormatUUID(dom.UUID), driver.LifecycleChange(int32(kind), int32(detail)))
		}
	}
	signal := event(libvirt.DomainEventShutdown, libvirt.DomainEventShutdownHost)
	powerOff := event(libvirt.DomainEventShutdown, libvirt.DomainEventShutdownGuest)
	exit := event(libvirt.DomainEventStopped, 0)
	later := func(c *Cache) {
		observed := c.exits[driver.FormatUUID(dom.UUID)]
		if !observed.signalledAt.IsZero() {
			observed.signalledAt = observed.signalledAt.Add(-15 * time.Second)
		}
		c.exits[driver.FormatUUID(dom.UUID)] = observed
	}
	start := event(libvirt.DomainEventStarted, 0)
	reconnect := func(c *Cache) { c.HandleEvent("", driver.ChangeOther) }
	for name, tt := range map[string]struct {
		events []func(*Cache)
		reason libvirt.DomainShutoffReason
		want   ft.Exit
	}{
		"SIGTERM":                      {[]func(*Cache){signal}, libvirt.DomainShutoffShutdown, ft.ExitBySignal},
		"SIGTERM some time ago":        {[]func(*Cache){signal, exit, later}, libvirt.DomainShutoffShutdown, ft.ExitBySignal},
		"a destroy that has timed out": {[]func(*Cache){signal, later, exit}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"a power-off":                  {[]func(*Cache){powerOff}, libvirt.DomainShutoffShutdown, ft.ExitExplained},
		"virsh destroy":                {[]func(*Cache){signal}, libvirt.DomainShutoffDestroyed, ft.ExitExplained},
		"no event":                     {nil, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"an event of an earlier exit":  {[]func(*Cache){signal, start}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
		"a new connection":             {[]func(*Cache){signal, reconnect}, libvirt.DomainShutoffShutdown, ft.ExitUnobserved},
	} {
		c := cacheOf(nil)
		for _, send := range tt.events {
			send(c)
		}
		if got := c.exitOf(listedDomain{dom: dom, state: int32(stateShutOff), reason: int32(tt.reason)}); got != tt.want {
			t.Errorf("%s: got the exit %d, want %d", name, got, tt.want)
		}
	}
}
