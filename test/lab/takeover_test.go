//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// The hosts of the takeover test. None of them votes, so their crashes leave the leader alone.
const (
	firstHost    ft.HostID = "host-b" // every guest starts here
	replicaHost  ft.HostID = "host-d"
	rebootedHost ft.HostID = "host-f" // has the replicas whose host is rebooted
)

// rowsAtOnce is how many guests share one crash of their host, and with it the wait for failover.promote_after.
const rowsAtOnce = 16

// setsAtOnce is that for guests with several replicas, whose processes would overload two cores.
const setsAtOnce = 4

// A way is how a guest leaves its host.
type way struct {
	name string
	do   func(*testing.T, batch)
}

// The failover is last, because it ends the host of all guests that are still there.
var ways = []way{{name: "switch", do: bySwitch}, {name: "failover", do: byFailover}}

// A guest of some shape is protected, something happens to it, and it leaves its host. Its new QEMU then reads what the old
// one has acknowledged, from the same devices.
//
// The test runs each shape, event and way at least once. With FTLAB_TAKEOVER, a regular expression, it runs all
// combinations whose names match: shape,event,way. With FTLAB_REPLICAS each guest has that many, and moves on to a second one.
//
//test:long-debian13
func TestTakeover(t *testing.T) {
	confirmFailovers(t)
	rows := someRows()
	if expr := os.Getenv("FTLAB_TAKEOVER"); expr != "" {
		want, err := regexp.Compile(expr)
		if err != nil {
			t.Fatalf("FTLAB_TAKEOVER: %v", err)
		}
		rows = slices.DeleteFunc(allRows(), func(r *row) bool { return !want.MatchString(r.String()) })
		if len(rows) == 0 {
			t.Fatalf("FTLAB_TAKEOVER: no row matches %q; their names are like %s", expr, allRows()[0])
		}
	}
	clearProtected()
	lab(t, "mend")
	stand(t)
	lab(t, "guests", "clear")
	atOnce, replicas := rowsAtOnce, number(t, "FTLAB_REPLICAS", 1)
	if replicas > 1 {
		atOnce = setsAtOnce
	}
	for b := range slices.Chunk(rows, atOnce) {
		b.run(t, replicas)
	}
}

// someRows reads the three tables side by side. Their order puts each shape with what is hardest for it.
func someRows() (rows batch) {
	for i := range max(len(shapes), len(events)) {
		rows = append(rows, &row{shape: &shapes[i%len(shapes)], event: &events[i%len(events)], way: &ways[i%len(ways)]})
	}
	return rows
}

func allRows() (rows batch) {
	for e := range events {
		for s := range shapes {
			for w := range ways {
				rows = append(rows, &row{shape: &shapes[s], event: &events[e], way: &ways[w]})
			}
		}
	}
	return rows
}

// A batch is rows that go through the test side by side. A row that fails drops out, and the others continue.
type batch []*row

// run takes the rows through the test, and reports each as a subtest. It leaves a new lab behind, which is faster than
// removing the guests one by one.
func (b batch) run(t *testing.T, replicas int) {
	t.Helper()
	defer func() {
		if err := errors.Join(labErr("down"), labErr("up")); err != nil {
			t.Error(err)
		}
	}()
	spaceForAll(t)
	lab(t, "agent", "all", "start")
	installFirmware(t)
	settled(t, "host-a")
	for i, r := range b {
		r.number, r.name, r.host = i, fmt.Sprintf("row%02d", i), firstHost
	}

	b.each(t, "create", (*row).create)
	b.each(t, "write before protect", (*row).write)
	b.with(func(r *row) bool { return r.event.before != nil }).each(t, "before the event", func(r *row) error { return r.event.before(r) })
	b.each(t, "protect", func(r *row) error {
		to := []ft.HostID{replicaHost, "host-e", "host-c"}
		if r.event.replica != "" {
			to[0], to[1] = r.event.replica, replicaHost
		}
		return r.protectOn(to[:replicas]...)
	})
	b.each(t, "write after protect", (*row).write)
	for i := range events {
		if some := b.with(func(r *row) bool { return r.event == &events[i] }); events[i].toAll != nil && len(some) > 0 {
			events[i].toAll(t, some)
		}
	}
	b.with(func(r *row) bool { return r.event.do != nil }).each(t, "the event", func(r *row) error { return r.event.do(r) })
	b.each(t, "change the definition", (*row).describe)
	b.each(t, "the replica has the definition", (*row).described)
	b.each(t, "write after the event", (*row).write)
	for i := range ways {
		if some := b.with(func(r *row) bool { return r.way == &ways[i] }); len(some) > 0 {
			ways[i].do(t, some)
		}
	}

	for _, r := range b {
		t.Run(r.String(), func(t *testing.T) {
			if r.err != nil {
				t.Errorf("%s: %v\n%s", r.name, r.err, r.logs())
			}
		})
	}
}

// spaceForAll lets any host take all guests. Otherwise it would have as many processors as this machine.
func spaceForAll(t testing.TB) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "capacity"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		if err := os.WriteFile(filepath.Join(dir, "capacity", string(h)), []byte("64 16384 100 1000\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lab(t, "configure")
}

// with returns those of the rows that have not failed and are wanted.
func (b batch) with(want func(*row) bool) batch {
	return slices.DeleteFunc(slices.Clone(b), func(r *row) bool { return r.err != nil || !want(r) })
}

// each does a step for all rows that have not failed.
func (b batch) each(t *testing.T, step string, do func(*row) error) {
	t.Helper()
	began := time.Now()
	space := make(chan struct{}, 4) // more would only slow the agents down
	var all sync.WaitGroup
	for _, r := range b {
		if r.err != nil {
			continue
		}
		all.Go(func() {
			space <- struct{}{}
			defer func() { <-space }()
			if err := do(r); err != nil {
				r.err = fmt.Errorf("%s: %w", step, err)
			}
		})
	}
	all.Wait()
	t.Logf("%s: %v", step, time.Since(began).Round(100*time.Millisecond))
}

// bySwitch moves the running guests to their replicas. Then they are started anew there, because only that shows whether
// their definitions fit their images.
func bySwitch(t *testing.T, b batch) {
	b.each(t, "switch", inTurn((*row).leaves, (*row).switchOver))
	b.each(t, "after the switch", func(r *row) error {
		if err := errors.Join(r.arrived(), r.inSync(0)); err != nil {
			return err
		}
		return r.write()
	})
	b.onToTheNext(t)
	b.each(t, "cold start", func(r *row) error {
		if err := r.restart(); err != nil {
			return err
		}
		return r.arrived()
	})
}

// byFailover cuts the power of the guests' host, and starts them from their replicas.
func byFailover(t *testing.T, b batch) {
	b.each(t, "before the crash", (*row).leaves)
	began := time.Now()
	lab(t, "crash", string(firstHost))
	if b = b.with(func(*row) bool { return true }); len(b) == 0 {
		return
	}
	said := typed("failover", b[0].name, "--yes") // refused until the host has been silent long enough
	said = errors.Join(said, typed("failover", "--all", string(firstHost), "--yes"))
	t.Logf("crash -> all are started: %v", time.Since(began).Round(100*time.Millisecond))
	b.each(t, "failover", func(r *row) error {
		if err := r.follow(); err != nil {
			return errors.Join(err, said)
		}
		r.replica = ""
		r.boots++
		if state, err := r.virsh("domstate", r.name); err != nil || state != "running" {
			return errors.Join(fmt.Errorf("on %s it is %q", r.host, state), err, said)
		}
		return nil
	})
	b.each(t, "after the failover", (*row).arrived)
	b.onToTheNext(t)
}

// onToTheNext switches each guest that has several replicas to one that its takeover has left behind, when that has caught up.
func (b batch) onToTheNext(t *testing.T) {
	b.with(func(r *row) bool { return len(r.replicas) > 1 }).each(t, "on to the next replica", inTurn((*row).awaitNext, (*row).switchOver, (*row).arrived))
}

func (r *row) awaitNext() error {
	r.replica = r.replicas[slices.IndexFunc(r.replicas, func(h ft.HostID) bool { return h != r.host && h != firstHost })]
	return soon(func() error {
		l, err := r.pair()
		if err == nil && !slices.Contains(summary.SetOf(&l).InSync(), r.replica) {
			err = fmt.Errorf("want its replica on %s in sync: %+v", r.replica, *l.Protection)
		}
		return err
	})
}
