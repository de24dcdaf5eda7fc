package inventory

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// withJob makes guest b of hosting withhold its XML, as libvirt 11 does during a job. Its metadata say that it has become a primary.
// It returns how many calls have waited.
func withJob(d *FakeDaemon) *atomic.Int32 {
	waits, xml := new(atomic.Int32), d.Answers[ProcGetXML]
	d.Set(ProcGetXML, func(args []byte) Reply {
		if args[len(args)-9] != 1 {
			return xml(args)
		}
		waits.Add(1)
		return Reply{Hang: true}
	})
	d.Set(ProcGetMetadata, func(args []byte) Reply {
		if !bytes.Contains(args, []byte(metadata.PairNamespace)) {
			return Reply{Code: uint32(libvirt.ErrNoDomainMetadata), Message: "metadata not found"}
		}
		return Reply{Payload: Str(nil, `<pair name="p" role="primary"/>`)}
	})
	return waits
}

// listedOnce returns the fake of hosting, and a client that has listed its guests.
func listedOnce(t *testing.T) (*FakeDaemon, *Cache) {
	t.Helper()
	d := Hosting()
	c := start(t, d)
	if _, err := c.Guests(t.Context()); err != nil {
		t.Fatal(err)
	}
	return d, c
}

// A guest in a job delays one list a little, and takes one of libvirt's threads. It is listed with its present metadata.
func TestGuestsDuringAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, c := listedOnce(t)
		waits := withJob(d)
		go func() { _, _ = c.Guests(t.Context()) }() // another part of the agent
		for _, want := range []time.Duration{xmlTimeout, 0, 0} {
			began := time.Now()
			got, err := c.Guests(t.Context())
			if err != nil || time.Since(began) != want || len(got) != 3 {
				t.Fatalf("got %d guests and %v after %v, want 3 after %v", len(got), err, time.Since(began), want)
			}
			if b := got[1]; b.Pair == nil || b.Pair.Role != ft.RolePrimary || b.Demand.CPU != 2 {
				t.Errorf("got %+v with %+v: want the last resources, and the present role", b, b.Pair)
			}
			time.Sleep(2 * c.daemon.CallTimeout())
		}
		if n := waits.Load(); n != 1 {
			t.Errorf("%d calls wait in libvirt, want 1", n)
		}
	})
}

// Nothing is made up about a guest that was never listed. libvirt does not count as hanging.
func TestAnUnknownGuestDuringAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		withJob(d)
		c := start(t, d)
		if _, err := c.Guests(t.Context()); !errors.Is(err, driver.ErrNoAnswer) {
			t.Errorf("got %v, want %v", err, driver.ErrNoAnswer)
		}
		if err := c.Ping(t.Context()); err != nil {
			t.Errorf("Ping: %v", err)
		}
	})
}

// Debian's libvirt answers after 30 s, although the job goes on. That answer serves the next lists.
func TestALateAnswerIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		xml := d.Answers[ProcGetXML]
		withJob(d)
		d.Set(ProcGetXML, func(args []byte) Reply {
			r := xml(args)
			if args[len(args)-9] == 1 {
				r.After = 30 * time.Second
			}
			return r
		})
		c := start(t, d)
		if _, err := c.Guests(t.Context()); err == nil {
			t.Fatal("a guest was listed without its XML")
		}
		time.Sleep(30 * time.Second)
		if got, err := c.Guests(t.Context()); err != nil || len(got) != 3 {
			t.Errorf("got %d guests and %v, want 3", len(got), err)
		}
		time.Sleep(time.Minute) // until the fake has answered
	})
}

// The last XML outlasts a restart of libvirt, which is then asked again.
func TestAJobAcrossARestartOfLibvirt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, c := listedOnce(t)
		waits := withJob(d)
		for want := range int32(2) {
			if got, err := c.Guests(t.Context()); err != nil || len(got) != 3 || waits.Load() != want+1 {
				t.Fatalf("got %d guests and %v with %d calls, want 3 with %d", len(got), err, waits.Load(), want+1)
			}
			d.Kill(false)
			synctest.Wait()
			AwaitPing(t, c)
		}
	})
}

// The process ends between the list of the states and the call for the XML, which then lacks a disk that only the process had.
func TestARunningGuestIsNotDescribedByItsPersistentDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const live, persistent = "<domain type='kvm' id='7'><disk/></domain>", "<domain type='kvm'><vcpu id='0'/></domain>"
		d := Hosting()
		c := start(t, d)
		k, err := c.daemon.MainConn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct {
			id           int32
			answer, want string
		}{{7, live, live}, {7, persistent, live}, {-1, persistent, persistent}, {-1, live, live}, {-1, persistent, persistent}} {
			d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, step.answer)} })
			if doc, err := c.CurrentDocument(t.Context(), k, libvirt.Domain{Name: "b", ID: step.id}, time.Second); err != nil || doc.XML != step.want {
				t.Errorf("step %d: got %q, %v, want %q", i, doc.XML, err, step.want)
			}
		}
	})
}
