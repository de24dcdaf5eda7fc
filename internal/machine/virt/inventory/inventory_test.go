package inventory

import (
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
)

// An agent starts while a job withholds the XML of one guest. It must look after the others all the same.
func TestTheInventoryWaitsForNoGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		waits := withJob(d)
		c := start(t, d)
		for _, want := range []time.Duration{xmlTimeout, 0} {
			began := time.Now()
			guests, withheld, err := c.Inventory(t.Context())
			if err != nil || len(guests) != 2 || len(withheld) != 1 || time.Since(began) != want {
				t.Errorf("got %d guests, %v withheld and %v after %v, want 2 and one after %v", len(guests), withheld, err, time.Since(began), want)
			}
		}
		if n := waits.Load(); n != 1 {
			t.Errorf("%d calls wait in libvirt, want 1", n)
		}
	})
}

func TestTheInventoryReadsOrdinaryGuestsAfterEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		reads, xml := new(atomic.Int32), d.Answers[ProcGetXML]
		d.Set(ProcGetXML, func(args []byte) Reply {
			r := xml(args)
			if r.Code == 0 { // one guest has just gone
				reads.Add(1)
			}
			return r
		})
		c := start(t, d)
		synctest.Wait()
		for i, step := range []struct {
			before func()
			want   int32
		}{{func() {}, 3}, {func() {}, 0}, {func() { c.HandleEvent("", driver.ChangeOther) }, 3}, {func() { c.HandleEvent(c.anyGuest(), driver.ChangeOther) }, 1}, {func() { time.Sleep(xmlTTL) }, 3}} {
			step.before()
			guests, _, err := c.Inventory(t.Context())
			if got := reads.Swap(0); err != nil || len(guests) != 3 || got != step.want {
				t.Errorf("step %d: got %d guests and %v with %d reads, want 3 with %d", i, len(guests), err, got, step.want)
			}
		}
	})
}

func (c *Cache) anyGuest() string { return slices.Min(slices.Collect(maps.Keys(c.cache))) }

func TestACrowdedHostReliesOnEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := cacheOf(nil), listedDomain{}
		f := &Entry{readAt: time.Now()}
		f.Summary.Pair.Metadata = &ft.PairMetadata{Replication: new(ft.Replication)}
		relies := func(when string, want bool) {
			if got := c.cachedIfValid(s, xmlTTL) != nil; got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		c.cache[s.uuid()] = f
		relies("on a small host", false)
		for n := range manyGuests {
			c.cache[strconv.Itoa(n)] = new(Entry)
		}
		c.RecordChange("another")
		relies("in a crowd", true)
		c.RecordChange(s.uuid())
		relies("after a change", false)
		f.changeCount = c.changeCount
		time.Sleep(manyGuestsTTL)
		relies("after a while", false)
		f.Summary.Pair.Metadata.Role, f.Summary.Pair.Metadata.Mechanism = ft.RoleSecondary, ft.MechanismMirror
		relies("a replica", true)
		c.RecordChange("")
		relies("after a lost connection", false)
		f.changeCount = c.changeCount
		time.Sleep(xmlTTL)
		relies("a replica whose event was lost", false)
	})
}

func TestAnExternalSnapshotCountsAsAnEdit(t *testing.T) {
	c := cacheOf(nil)
	edits := 0
	c.OnEvent(func(edited string) { edits += min(len(edited), 1) })
	for want, image := range []string{"base", "overlay"} {
		doc, err := c.store.Editor().WithPair(`<domain type="kvm"><name>web</name><uuid>f7a6e017-0000-4000-9000-000000000001</uuid><memory>1024</memory>
			<devices><disk type="file" device="disk"><source file="/images/`+image+`"/><target dev="vda"/></disk></devices></domain>`, ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 0))
		if err == nil {
			_, err = c.parseAndCache(listedDomain{}, Document{XML: doc})
		}
		if err != nil || edits != want {
			t.Errorf("with %s: got %d edits and %v, want %d", image, edits, err, want)
		}
	}
}
