package inventory

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

func TestGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		c := start(t, d)
		guest := func(name string, n byte, state ft.GuestState) ft.Guest {
			return ft.Guest{
				UUID: UUIDN(n), Name: name, State: state, CopyGiB: 2, DataGiB: 1.1,
				Demand: ft.Resources{CPU: 2, MemoryMiB: 1024, DiskGiB: 2},
				Pair:   &ft.PairMetadata{Name: "p", Role: ft.RoleSecondary},
			}
		}
		want := []ft.Guest{guest("a", 2, ft.GuestShutOff), guest("b", 1, ft.GuestRunning), guest("in", 3, ft.GuestIncoming)}
		got, err := c.Guests(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}

		// The second time, the sizes of the disks are not queried again.
		count := func() (n int) {
			for len(d.Asked) > 0 {
				if <-d.Asked == ProcAllStats {
					n++
				}
			}
			return n
		}
		count()
		if _, err := c.Guests(t.Context()); err != nil || count() != 1 {
			t.Errorf("again: %v, or more than the list was asked for", err)
		}
		time.Sleep(SizesTTL + time.Second)
		if _, err := c.Guests(t.Context()); err != nil || count() != 4 {
			t.Errorf("after %v: %v, or the sizes were not asked for", SizesTTL, err)
		}

		// A shared disk needs no storage where the guest moves to.
		if got, err := start(t, Hosting(), "/a").Guests(t.Context()); err != nil || got[0].Demand.DiskGiB != 0 || got[0].CopyGiB != 0 {
			t.Errorf("with shared disks: got %+v, %v", got, err)
		}
	})
}

// The source of a migration is paused at the switch-over, for the same reason as the copy on the destination.
func TestGuestAtSwitchOver(t *testing.T) {
	job := func(kind uint32, op int32) Reply {
		return Reply{Payload: IntParam(U32(U32(nil, kind), 1), "operation", op)}
	}
	tests := []struct {
		name     string
		job      Reply
		outgoing int
		want     ft.GuestState
	}{
		{"leaves", job(2, 5), 0, ft.GuestRunning},
		{"no job", job(0, 0), 0, ft.GuestPaused},
		{"comes", Reply{Code: 55}, 0, ft.GuestIncoming},
		{"comes, newer libvirt", Reply{Code: 84}, 0, ft.GuestIncoming},
		{"no answer", Reply{Hang: true}, 0, ft.GuestIncoming},
		{"comes, and we sent it", Reply{Code: 84}, 1, ft.GuestIncoming},
		{"no answer, but we send it", Reply{Hang: true}, 1, ft.GuestRunning},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Hosting()
				d.Set(ProcGetJobStats, func([]byte) Reply { return tt.job })
				c := start(t, d)
				c.CountOutgoing(UUIDN(3), tt.outgoing)
				got, err := c.Guests(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if g := got[2]; g.Name != "in" || g.State != tt.want {
					t.Errorf("got %s %v, want %v", g.Name, g.State, tt.want)
				}
			})
		})
	}
}

// After the switch-over of a post-copy migration the guest runs at the destination, and the source only has a copy.
func TestGuestLeftByPostCopy(t *testing.T) {
	for reason, want := range map[int32]ft.GuestState{12: ft.GuestIncoming, 13: ft.GuestIncoming /* its connection broke */, 1: ft.GuestPaused} {
		c := cacheOf(nil)
		if got := c.stateIfMoving(t.Context(), listedDomain{state: 3, reason: reason}); got != want {
			t.Errorf("paused for reason %d: %v, want %v", reason, got, want)
		}
	}
}

// A QEMU that hangs delays the list, but not other calls, and the known sizes of its disks stay.
func TestGuestsWithAHungGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		c := start(t, d)
		if _, err := c.Guests(t.Context()); err != nil {
			t.Fatal(err)
		}
		list := d.Answers[ProcAllStats]
		d.Set(ProcAllStats, func(args []byte) Reply {
			if args[3] == 0 {
				return list(args)
			}
			return Reply{Hang: true}
		})
		time.Sleep(SizesTTL + time.Second)
		for _, want := range []time.Duration{sizesTimeout, 0} {
			began := time.Now()
			got, err := c.Guests(t.Context())
			if err != nil || time.Since(began) != want {
				t.Fatalf("got %v after %v, want it after %v", err, time.Since(began), want)
			}
			if got[0].Demand.DiskGiB != 2 {
				t.Errorf("disk: got %d, want what was known: 2", got[0].Demand.DiskGiB)
			}
		}
		if err := c.Ping(t.Context()); err != nil {
			t.Errorf("Ping: %v", err)
		}
	})
}

// A guest that does not report its sizes because it is busy is asked again soon.
func TestGuestsAsksABusyGuestAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		list := d.Answers[ProcAllStats]
		d.Set(ProcAllStats, func(args []byte) Reply {
			if args[3] == 0 {
				return list(args)
			}
			n := args[len(args)-13]
			return Reply{Payload: U32(Dom(U32(nil, 1), "busy", n, 7), 0)}
		})
		c := start(t, d)
		got, err := c.Guests(t.Context())
		if err != nil || got[0].Demand.DiskGiB != 0 {
			t.Fatalf("busy: got %+v, %v", got, err)
		}
		d.Set(ProcAllStats, list)
		time.Sleep(sizesRetryDelay + time.Second)
		got, err = c.Guests(t.Context())
		if err != nil || got[0].Demand.DiskGiB != 2 || got[0].CopyGiB != 2 {
			t.Errorf("not busy any more: got %+v, %v", got, err)
		}
	})
}

func TestGuestsRefusesWhatItCannotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, "<domain>")} })
		c := start(t, d)
		if got, err := c.Guests(t.Context()); err == nil || !strings.Contains(err.Error(), "guest b: domain xml") {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

func TestGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		d.Set(ProcLookupByUUID, func(args []byte) Reply {
			if args[15] > 4 {
				return Reply{Code: 42, Message: "Domain not found"}
			}
			return Reply{Payload: Dom(nil, "b", args[15], 7)}
		})
		d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 3), 1)} })
		c := start(t, d)
		g, err := c.Guest(t.Context(), UUIDN(1))
		if err != nil || g.Name != "b" || g.State != ft.GuestPaused || g.Pair == nil {
			t.Errorf("got %+v, %v", g, err)
		}
		for name, uuid := range map[string]string{"unknown": UUIDN(9), "undefined meanwhile": UUIDN(4)} {
			if _, err := c.Guest(t.Context(), uuid); !errors.Is(err, daemon.ErrNoGuest) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := c.Guest(t.Context(), "b"); err == nil || errors.Is(err, daemon.ErrNoGuest) {
			t.Errorf("no uuid: %v", err)
		}
	})
}

func TestGuestState(t *testing.T) {
	tests := []struct {
		state  int32
		active bool
		want   ft.GuestState
	}{
		{0, false, ft.GuestUnknown},
		{1, true, ft.GuestRunning},
		{2, true, ft.GuestRunning},
		{3, true, ft.GuestPaused},
		{4, true, ft.GuestRunning},
		{5, false, ft.GuestShutOff},
		{6, true, ft.GuestPaused},
		{6, false, ft.GuestShutOff},
		{7, true, ft.GuestPaused},
		{99, true, ft.GuestUnknown},
	}
	for _, tt := range tests {
		if got := guestState(tt.state, tt.active); got != tt.want {
			t.Errorf("state %d, active %v: got %v, want %v", tt.state, tt.active, got, tt.want)
		}
	}
}

// The agent checks the link of these.
func TestAReplicaNamesItsUplinks(t *testing.T) {
	c := cacheOf(nil)
	d, err := domainxml.Summarize(xmltest.GuestWith(t, xmltest.ReplicaMark(), xmltest.LocalDisk+`<interface type='direct'><source dev='eth1' mode='bridge'/></interface>`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.guest(t.Context(), listedDomain{}, &Entry{Summary: d}).Uplinks, []string{"eth1", "br0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
