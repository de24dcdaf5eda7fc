package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/retry"
)

// grouped returns a world with a group whose guests are not in pairs, one on each of the given hosts.
func grouped(t *testing.T, hosts ...ft.HostID) *world {
	t.Helper()
	w := newWorld(t)
	names := []string{"pg-1", "pg-2", "pg-3", "pg-4", "pg-5"}[:len(hosts)]
	meta := dbMark(1, names...)
	meta.Keep = ft.Majority(len(hosts))
	for i, h := range hosts {
		w.hosts[h].guests = append(w.hosts[h].guests, ft.Guest{UUID: "u-" + names[i], Name: names[i], State: ft.GuestRunning, Demand: size, Group: meta})
	}
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	return w
}

func memberMove(id int, guest string, from, to ft.HostID) ft.Move {
	return ft.Move{ID: id, Pair: "db/" + guest, Domain: guest, From: from, To: to, Kind: ft.KindMove, Group: "db", Unpaired: true}
}

func TestOneOfAGroupMovesAtATime(t *testing.T) {
	w := grouped(t, "host-a", "host-a", "host-a", "host-b", "host-c")
	w.apply(memberMove(1, "pg-1", "host-a", "host-e"), memberMove(2, "pg-2", "host-a", "host-d"))
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.put("pg-1", "host-e")
	w.report("host-a", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
	w.want("result 1 done ", "intent 2")
	w.want("order p-1#3.1/2.1")
	if o := w.orders[1]; o.GuestUUID() != "u-pg-2" || o.ExecutingHost() != "host-a" || o.Pair.Primary != nil {
		t.Errorf("order %+v", o)
	}
}

func TestNoGroupGetsWorse(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*world)
		code   string
	}{
		{"another one has come to the destination's rack", func(w *world) { w.put("pg-3", "host-f") }, retry.CodeRule},
		{"it has left the group", func(w *world) {
			for _, h := range w.hosts {
				for i := range h.guests {
					if h.guests[i].Group != nil {
						h.guests[i].Group = dbMark(2, "pg-2", "pg-3")
						h.guests[i].Group.Keep = 1
					}
				}
			}
		}, ft.RefusedNotHere},
		{"it is in a pair by now", func(w *world) {
			w.hosts["host-a"].guests[len(w.hosts["host-a"].guests)-1].Pair = &ft.PairMetadata{Name: "pg", Role: ft.RolePrimary}
		}, ft.RefusedNotSecondary},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := grouped(t, "host-a", "host-d", "host-b")
			w.apply(memberMove(1, "pg-1", "host-a", "host-e"))
			tt.change(w)
			w.want("result 1 skipped "+tt.code, "end partly")
		})
	}
}

// The automatic mode repairs a group once its violation has lasted long enough, and creates events for
// it.
func TestAutoRepairsGroups(t *testing.T) {
	w := grouped(t, "host-a", "host-b", "host-c")
	for _, name := range []string{"vm-1s", "vm-5s", "vm-6s"} { // no other violations
		w.put(name, map[string]ft.HostID{"vm-1s": "host-c", "vm-5s": "host-a", "vm-6s": "host-b"}[name])
	}
	w.with.Auto = leader.Auto{On: true, After: time.Minute, MovesPerHour: 10, Cooldown: time.Minute}
	w.want()
	w.after(2 * time.Minute)
	w.want("run by auto round 0: pg-1 host-a -> host-e")
	if e := w.ledger.Compliance.Groups; len(e) != 1 || e[0].Pair != "db" || e[0].Status != ft.PairNonCompliant {
		t.Errorf("the record of groups: %+v", e)
	}
}

// A drain takes the members of groups away, too, one of a group at a time. After a failed move it leaves the group alone for
// a while.
func TestDrainsOfGroups(t *testing.T) {
	drained := func() *world {
		w := grouped(t, "host-a", "host-a", "host-c", "host-d", "host-e")
		w.with.Attempts = 1
		w.put("vm-4s", "host-b") // so that only members are there
		w.step()
		w.drain("host-a")
		w.want()
		w.after(drainDelay)
		w.want("run by ann round 0: pg-1 host-a -> host-b pg-2 host-a -> host-e")
		w.want("intent 1")
		return w
	}
	w := drained()
	id := ft.OrderID(w.ledger.Run, 1, 1)
	w.want("order " + id)
	w.put("pg-1", "host-b")
	w.report("host-a", ft.OrderStatus{ID: id, Phase: ft.OrderDone})
	w.want("result 1 done ", "intent 2")

	w = drained()
	w.want("order " + ft.OrderID(w.ledger.Run, 1, 1))
	w.fails(1, ft.RefusedClash)
	w.want("result 1 failed "+ft.RefusedClash, "result 2 skipped "+retry.CodeAfter, "end partly")
	w.after(drainCooldown / 2)
	w.want()
	w.after(drainCooldown)
	w.want("run by ann round 0: pg-1 host-a -> host-b pg-2 host-a -> host-e")
}
