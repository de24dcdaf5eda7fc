package livemigrate

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

func (r *rig) wantAt(t *testing.T, hosts ...ft.HostID) {
	t.Helper()
	if diff := cmp.Diff(r.sim.Where("uuid-vm-1s"), hosts); diff != "" {
		t.Errorf("where the guest runs (-got +want):\n%s", diff)
	}
}

func TestOrderMovesTheSecondary(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		if _, err := r.executor.Take(t.Context(), order()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // in the bubble's time: half of the copy
		if s := r.status("p-1/1.1"); s.Phase != ft.OrderMigrating || s.Progress.Fraction() < 0.3 || s.Progress.Fraction() > 0.7 {
			t.Errorf("half way: %v at %.2f, want migrating at about a half", s.Phase, s.Progress.Fraction())
		}
		if s := r.ended("p-1/1.1"); s.Phase != ft.OrderDone {
			t.Errorf("status %+v, want done", s)
		}
		r.wantAt(t, "dst")
		// The reservation was released, so there is capacity for another guest.
		if _, err := r.destinations["dst"].Reserve(t.Context(), wire.ReservationRequest{Order: other(), Source: "src", Guest: guest("vm-2s", "vm-2", ft.RoleSecondary)}); err != nil {
			t.Errorf("reservation after the move: %v", err)
		}
	})
}

func other() ft.Order {
	o := order()
	o.ID, o.Move.Pair, o.Pair.Name = "p-1/2.1", "vm-2", "vm-2"
	return o
}

func TestAnOrderIsActedOnOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		for range 3 {
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		again := order()
		again.ID = "p-1/1.2"
		if s := r.take(t, again); s.Code != ft.RefusedBusy {
			t.Errorf("second order for the guest: %+v, want %s", s, ft.RefusedBusy)
		}
		if s := r.ended("p-1/1.1"); s.Phase != ft.OrderDone {
			t.Errorf("first order: %+v, want done", s)
		}
		if n := r.hosts["src"].Starts(); n != 1 {
			t.Errorf("%d migrations were started, want 1", n)
		}
	})
}

// Guarantees 1 and 2 are checked on the source and now, whatever the leader believes.
func TestRefusals(t *testing.T) {
	tests := []struct {
		name   string
		change func(*rig, *ft.Order)
		code   string
		detail string
	}{
		{"the guest is gone", func(r *rig, _ *ft.Order) { r.hosts["src"].Remove("uuid-vm-1s") }, ft.RefusedNotHere, "vm-1s (uuid-vm-1s) is not on src"},
		{"the guest is a primary", func(r *rig, _ *ft.Order) { r.hosts["src"].Start(guest("vm-1s", "vm-1", ft.RolePrimary)) }, ft.RefusedNotSecondary, "vm-1s is the primary of pair vm-1, not the secondary of vm-1"},
		{"the guest is in no pair", func(r *rig, _ *ft.Order) {
			g := guest("vm-1s", "vm-1", ft.RoleSecondary)
			g.Pair = nil
			r.hosts["src"].Start(g)
		}, ft.RefusedNotSecondary, "vm-1s does not belong to a pair"},
		{"the guest is of another pair", func(r *rig, _ *ft.Order) { r.hosts["src"].Start(guest("vm-1s", "vm-7", ft.RoleSecondary)) }, ft.RefusedNotSecondary, "vm-1s is the secondary of pair vm-7, not the secondary of vm-1"},
		{"the guest is paused", func(r *rig, _ *ft.Order) {
			g := guest("vm-1s", "vm-1", ft.RoleSecondary)
			g.State = ft.GuestPaused
			r.hosts["src"].Start(g)
		}, ft.RefusedNotHere, "vm-1s is paused on src, not running"},
		{"the destination is dead", func(r *rig, _ *ft.Order) { r.set("dst", func(m *ft.Member) { m.State = ft.StateDead }) }, ft.RefusedUnreachable, "dst is offline according to src"},
		{"gossip has not brought the destination yet", func(r *rig, _ *ft.Order) { delete(r.members, "dst") }, ft.RefusedUnreachable, "src has not discovered dst yet"},
		{"the destination's agent has left", func(r *rig, _ *ft.Order) { r.set("dst", func(m *ft.Member) { m.Left = true }) }, ft.RefusedUnreachable, "dst is offline according to src"},
		{"the destination is in the primary's rack", func(r *rig, _ *ft.Order) { r.set("dst", func(m *ft.Member) { m.Labels.Rack = "r3" }) }, ft.RefusedFaultDomain, "dst is in rack r3, and so is the primary of vm-1"},
		{"the destination has no label", func(r *rig, _ *ft.Order) { r.set("dst", func(m *ft.Member) { m.Labels.Rack = "" }) }, ft.RefusedDestination, "pri or dst has no label of level rack"},
		{"the destination is on the primary's power feed", func(r *rig, o *ft.Order) {
			o.Keys = []string{"power"}
			for _, h := range []ft.HostID{"pri", "src", "dst"} {
				r.set(h, func(m *ft.Member) { m.Labels.More = "power=f1" })
			}
		}, ft.RefusedFaultDomain, "dst is in power f1, and so is the primary of vm-1"},
		{"the destination has no power label", func(r *rig, o *ft.Order) {
			o.Keys = []string{"power"}
			r.set("pri", func(m *ft.Member) { m.Labels.More = "power=f1" })
		}, ft.RefusedDestination, "pri or dst has no power label"},
		{"the destination is the primary's host", func(_ *rig, o *ft.Order) { o.Move.To = "pri" }, ft.RefusedFaultDomain, "the primary of vm-1 runs on pri"},
		{"the destination is here", func(_ *rig, o *ft.Order) { o.Move.To = "src" }, ft.RefusedDestination, "vm-1s is already on this host"},
		{"the primary has gone elsewhere", func(r *rig, _ *ft.Order) { r.hosts["pri"].Remove("uuid-vm-1p") }, ft.RefusedPrimary, ""},
		{"the primary cannot be asked", func(r *rig, _ *ft.Order) { r.cut("pri", true) }, ft.RefusedPrimary, "cannot ask pri about the primary of vm-1: no route to host"},
		{"the destination cannot be asked", func(r *rig, _ *ft.Order) { r.cut("dst", true) }, ft.RefusedUnreachable, "dst has not confirmed that it has enough capacity: no route to host"},
		{"the destination has the name", func(r *rig, _ *ft.Order) {
			g := guest("vm-1s", "", ft.RoleUnset)
			g.UUID, g.State, g.Pair = "other", ft.GuestShutOff, nil
			r.hosts["dst"].Start(g)
		}, ft.RefusedClash, "dst already has a guest vm-1s (other, shut-off). Undefine it there first"},
		{"the destination's hypervisor is frozen", func(r *rig, _ *ft.Order) { r.hosts["dst"].Freeze(true) }, ft.RefusedHypervisor, "on dst, dst: hypervisor does not answer"},
		{"the destination has no room", func(r *rig, _ *ft.Order) {
			g := guest("vm-1s", "vm-1", ft.RoleSecondary)
			g.Demand.MemoryMiB = 4096
			r.hosts["src"].Start(g)
		}, ft.RefusedCapacity, "dst does not have enough capacity for vm-1s: memory 2.5 GiB short"},
		{"the destination refuses the guest", func(r *rig, _ *ft.Order) {
			r.hosts["dst"].Next(virtsim.Script{Refuse: errors.New("unsupported machine type")})
		}, ft.RefusedMigration, "unsupported machine type"},
		{"the migration breaks off", func(r *rig, _ *ft.Order) { r.hosts["dst"].Next(virtsim.Script{Break: errNoRoute}) }, ft.RefusedMigration, "no route to host"},
		{"a COLO pair on a host that can have none", func(_ *rig, o *ft.Order) {
			o.Pair.Mechanism, o.Pair.Primary.Host = ft.MechanismCOLO, "src"
		}, ft.RefusedMechanism, "src cannot carry out an order of the kind colo"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				o := order()
				tt.change(r, &o)
				before := r.sim.Where("uuid-vm-1s")
				s := r.take(t, o)
				if s.Phase != ft.OrderFailed || s.Code != tt.code || s.Stayed != (tt.code == ft.RefusedMigration) || !strings.Contains(s.Detail, tt.detail) {
					t.Errorf("status %v %s %q, want failed %s %q", s.Phase, s.Code, s.Detail, tt.code, tt.detail)
				}
				if diff := cmp.Diff(r.sim.Where("uuid-vm-1s"), before); diff != "" {
					t.Errorf("the guest has moved (-got +want):\n%s", diff)
				}
			})
		})
	}
}

func (r *rig) set(h ft.HostID, change func(*ft.Member)) {
	m := r.members[h]
	change(&m)
	r.members[h] = m
}

// Guarantee 4: an order is carried out only under the highest term that the host has seen, and that term is on disk.
func TestStaleTermIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		if err := r.terms.Admit(4); err != nil {
			t.Fatal(err)
		}
		_, err := r.executor.Take(t.Context(), order())
		var no *ft.Refusal
		if !errors.As(err, &no) || no.Code != ft.RefusedStaleTerm {
			t.Fatalf("take: %v, want %s", err, ft.RefusedStaleTerm)
		}
		if _, err := r.destinations["dst"].Reserve(t.Context(), wire.ReservationRequest{Order: order(), Source: "src", Guest: guest("vm-1s", "vm-1", ft.RoleSecondary)}); err != nil {
			t.Fatalf("the destination has not seen term 4: %v", err)
		}
		r.wantAt(t, "src")
		if n := r.hosts["src"].Starts(); n != 0 {
			t.Errorf("%d migrations were started, want none", n)
		}
	})
	t.Run("kept on disk", func(t *testing.T) {
		dir := t.TempDir()
		f, err := OpenTermGate(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Admit(7); err != nil {
			t.Fatal(err)
		}
		again, err := OpenTermGate(dir)
		if err != nil || again.Highest() != 7 {
			t.Errorf("reopened: %v, %v, want term 7", again.Highest(), err)
		}
		if err := again.Admit(6); err == nil {
			t.Error("term 6 was admitted after 7")
		}
	})
	t.Run("damaged file", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "fence.json"), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenTermGate(dir); err == nil || !strings.Contains(err.Error(), "fence.json") {
			t.Errorf("error %v, want one that names the file", err)
		}
	})
}

// Guarantee 6: no answer means unknown. Look where the guest runs, then decide.
func TestLostAnswer(t *testing.T) {
	t.Run("it had gone", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{LoseAnswer: true})
			if s := r.take(t, order()); s.Phase != ft.OrderDone {
				t.Errorf("status %+v, want done", s)
			}
			r.wantAt(t, "dst")
		})
	})
	t.Run("it had stayed", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{LoseAnswer: true, Break: errNoRoute})
			if s := r.take(t, order()); s.Phase != ft.OrderFailed || s.Code != ft.RefusedMigration || !s.Stayed {
				t.Errorf("status %+v, want failed", s)
			}
			r.wantAt(t, "src")
		})
	})
	t.Run("it had gone and the destination cannot be asked", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{LoseAnswer: true})
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			r.cut("dst", true)
			if s := r.ended("p-1/1.1"); s.Phase != ft.OrderUnknown {
				t.Errorf("status %+v, want unknown", s)
			}
			r.cut("dst", false)
			if s := r.ended("p-1/1.1"); s.Phase != ft.OrderDone {
				t.Errorf("status %+v, want done", s)
			}
		})
	})
	t.Run("someone has taken it elsewhere", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{Stall: true})
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			r.hosts["src"].Remove("uuid-vm-1s")
			r.hosts["dst"].Remove("uuid-vm-1s")
			s := r.ended("p-1/1.1")
			if s.Phase != ft.OrderFailed || s.Code != ft.RefusedNotHere || s.Stayed || !strings.Contains(s.Detail, "is running neither on src nor on dst") {
				t.Errorf("status %+v, want failed: on neither host", s)
			}
			// The guest is no longer claimed: if it comes back, it can be moved again.
			r.hosts["src"].Start(guest("vm-1s", "vm-1", ft.RoleSecondary))
			r.hosts["dst"].Next(virtsim.Script{})
			again := order()
			again.ID = "p-2/1.1"
			if s := r.take(t, again); s.Phase != ft.OrderDone {
				t.Errorf("the next order: %+v, want done", s)
			}
		})
	})
	t.Run("it runs on both", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			r.hosts["dst"].Next(virtsim.Script{KeepSource: true})
			if s := r.take(t, order()); s.Phase != ft.OrderUnknown || !strings.Contains(s.Detail, "is running on both src and dst") {
				t.Errorf("status %+v, want unknown, naming both hosts", s)
			}
			r.wantAt(t, "dst", "src") // nothing is destroyed to tidy up
		})
	})
}

// Guarantee 8: when the agent ends, no guest changes, and the next agent finds the running migration again.
func TestRestartFindsTheRunningMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		stop := r.run()
		if _, err := r.executor.Take(t.Context(), order()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		stop()
		r.restart(t)
		defer r.run()()
		if s := r.take(t, order()); s.Phase != ft.OrderDone {
			t.Errorf("status %+v, want done", s)
		}
		r.wantAt(t, "dst")
		if n := r.hosts["src"].Starts(); n != 1 {
			t.Errorf("%d migrations were started, want 1", n)
		}
	})
}

func TestMigrationPastItsTimeIsAborted(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.hosts["dst"].Next(virtsim.Script{Stall: true})
		if s := r.take(t, order()); s.Phase != ft.OrderFailed || !strings.Contains(s.Detail, "aborted") {
			t.Errorf("status %+v, want failed by an abort", s)
		}
		r.wantAt(t, "src")
	})
}

func TestReservations(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		reserve := func(o ft.Order, name string) error {
			_, err := r.destinations["dst"].Reserve(t.Context(), wire.ReservationRequest{Order: o, Source: "src", Guest: guest(name, o.Move.Pair, ft.RoleSecondary)})
			return err
		}
		if err := errors.Join(reserve(order(), "vm-1s"), reserve(order(), "vm-1s")); err != nil {
			t.Fatalf("the same reservation twice: %v", err)
		}
		var no *ft.Refusal
		if err := reserve(other(), "vm-2s"); !errors.As(err, &no) || no.Code != ft.RefusedCapacity {
			t.Errorf("room that is held: %v, want %s", err, ft.RefusedCapacity)
		}
		time.Sleep(reservationLifetime + time.Second) // in the bubble's time
		if err := reserve(other(), "vm-2s"); err != nil {
			t.Errorf("after the first has expired: %v", err)
		}
	})
}

// An order may need its capacity long after the reservation was made. It then gets the capacity again, unless other guests have
// taken it.
func TestCapacityIsStillThereWhenASecondaryIsMade(t *testing.T) {
	inBubbleWith(t, &script{}, func(t *testing.T, r *rig, web ft.Order) {
		d, late := r.destinations["dst"], reservationLifetime+time.Second
		web.Pair.Demand = demand.OfSecondary()
		reserve := func(o ft.Order, g ft.Guest) error {
			_, err := d.Reserve(t.Context(), wire.ReservationRequest{Order: o, Source: "src", Guest: g})
			return err
		}
		primary, err := r.hosts["src"].Guest(t.Context(), web.GuestUUID())
		if err := errors.Join(err, reserve(web, primary)); err != nil {
			t.Fatal(err)
		}
		var no *ft.Refusal
		for _, after := range []time.Duration{reservationLifetime - time.Second, reservationLifetime - time.Second, late} {
			time.Sleep(after) // in the bubble's time
			if err := d.Keep(t.Context(), web); err != nil {
				t.Errorf("after %v: %v", after, err)
			}
			if err := reserve(other(), guest("vm-2s", "vm-2", ft.RoleSecondary)); !errors.As(err, &no) || no.Code != ft.RefusedCapacity {
				t.Errorf("after %v another guest gets its room: %v", after, err)
			}
		}
		time.Sleep(late)
		if err := reserve(other(), guest("vm-2s", "vm-2", ft.RoleSecondary)); err != nil {
			t.Fatal(err)
		}
		if err := d.Keep(t.Context(), web); !errors.As(err, &no) || no.Code != ft.RefusedCapacity || !strings.Contains(no.Detail, "no longer has enough capacity for web: memory") {
			t.Errorf("another guest has the room: %v, want %s", err, ft.RefusedCapacity)
		}
		d.Release("src", other().ID)
		d.o.Cordoned = func() bool { return true }
		if err := d.Keep(t.Context(), web); !errors.As(err, &no) || no.Code != ft.RefusedDestination {
			t.Errorf("the host was cordoned since: %v, want %s", err, ft.RefusedDestination)
		}
		d.o.Cordoned = func() bool { return false }
		if err := d.Keep(t.Context(), web); err != nil {
			t.Fatal(err)
		}
		d.o.Cordoned = func() bool { return true }
		if err := d.Keep(t.Context(), web); err != nil {
			t.Errorf("its room is reserved: %v", err)
		}
		d.Release("src", web.ID)
		if len(d.reservations.byOrder) > 0 {
			t.Errorf("the order has ended, and still has %v", d.reservations.byOrder)
		}
	})
}

// The secondary of a COLO pair needs its guest's memory twice, once of it in ordinary memory.
func TestCapacityForACOLOSecondary(t *testing.T) {
	for _, tt := range []struct {
		needs ft.GuestNeeds
		free  ft.Resources
		want  string
	}{
		{free: ft.Resources{CPU: 1, MemoryMiB: 2000}},
		{free: ft.Resources{CPU: 1, MemoryMiB: 1999}, want: "memory 1 MiB short"},
		{needs: ft.GuestNeeds{HugePages: true}, free: ft.Resources{CPU: 1, MemoryMiB: 2000, HugeMiB: 1000}},
		{needs: ft.GuestNeeds{HugePages: true}, free: ft.Resources{CPU: 1, MemoryMiB: 2000, HugeMiB: 1500}, want: "memory 500 MiB short"},
	} {
		r := wire.ReservationRequest{Order: order(), Source: "src", Guest: guest("web", "web", ft.RolePrimary), Needs: &tt.needs}
		r.Order.Pair.Mechanism = ft.MechanismCOLO
		var b Reservations
		now := time.Unix(0, 0)
		err := b.Grant(now, r, Space{Free: tt.free})
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: %v, want %q", tt.free, err, tt.want)
		}
		if err != nil {
			continue
		}
		next := wire.ReservationRequest{Order: other(), Source: "src", Guest: guest("vm-2s", "vm-2", ft.RoleSecondary)}
		if err := b.CheckCapacity(now, next, Space{Free: tt.free.Add(ft.Resources{CPU: 1, MemoryMiB: 999})}); err == nil {
			t.Errorf("%+v: what is held for it is given to another", tt.free)
		}
	}
}

// Free ordinary memory is of no use to a guest with huge pages, and the reverse.
func TestCapacityIsOfTheGuestsKind(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.hosts["dst"].SetOffer(ft.HostOffer{HugePages: []ft.HugePages{{SizeKiB: 2048, Total: 1000, Free: 1000}}})
		for _, tt := range []struct {
			needs ft.GuestNeeds
			huge  int64 // MiB of the 1500 that are free
			want  string
		}{
			{huge: 0},
			{huge: 1000, want: "memory 500 MiB short"},
			{needs: ft.GuestNeeds{HugePages: true}, huge: 400, want: "memory in huge pages 600 MiB short"},
			{needs: ft.GuestNeeds{HugePages: true, Pages: []ft.PageNeed{{SizeKiB: 2048, MemoryMiB: 300}}}, huge: 400},
			{needs: ft.GuestNeeds{HugePages: true}, huge: 1000},
		} {
			r.destinations["dst"].o.Observer = capacity{r.hosts["dst"], ft.Resources{CPU: 2, MemoryMiB: 1500, HugeMiB: tt.huge}}
			_, err := r.destinations["dst"].Reserve(t.Context(), wire.ReservationRequest{Order: order(), Source: "src", Guest: guest("vm-1s", "vm-1", ft.RoleSecondary), Needs: &tt.needs})
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%+v, %d MiB free in huge pages: %v, want %q", tt.needs, tt.huge, err, tt.want)
			}
		}
	})
}
