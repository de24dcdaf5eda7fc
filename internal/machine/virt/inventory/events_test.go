package inventory

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

func TestOnlyAnUndefinedGuestCountsAsDeleted(t *testing.T) {
	c := cacheOf(nil)
	for _, tt := range []struct {
		name, uuid string
		event      libvirt.DomainEventType
		detail     libvirt.DomainEventStoppedDetailType
		want       int
	}{
		{name: "destroyed", uuid: "u", event: libvirt.DomainEventStopped, detail: libvirt.DomainEventStoppedDestroyed, want: 1},
		{name: "killed", uuid: "u", event: libvirt.DomainEventStopped, detail: libvirt.DomainEventStoppedFailed},
		{name: "shut down with its host", uuid: "u", event: libvirt.DomainEventStopped, detail: libvirt.DomainEventStoppedShutdown},
		{name: "defined", uuid: "u", event: libvirt.DomainEventDefined},
		{name: "libvirt was restarted", event: libvirt.DomainEventStarted},
	} {
		c.HandleEvent("u", driver.LifecycleChange(int32(libvirt.DomainEventUndefined), 0))
		c.HandleEvent(tt.uuid, driver.LifecycleChange(int32(tt.event), int32(tt.detail)))
		if got := c.Deleted(); len(got) != tt.want {
			t.Errorf("undefined, and then %s: %q, want %d", tt.name, got, tt.want)
		}
	}
}

func TestEventsAreChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFake()
		c := start(t, d)
		AwaitPing(t, c)
		Drain(c)
		second := make(chan string, 16)
		c.OnEvent(func(edited string) { second <- edited })
		d.Event()
		d.Event()
		synctest.Wait()
		if len(second) == 0 {
			t.Error("an event: no change for a second reader")
		}
		select {
		case <-c.Changes():
		default:
			t.Error("an event: no change")
		}
		select {
		case <-c.Changes():
			t.Error("two events at once: two changes, want one")
		default:
		}
	})
}
