//go:build lab

package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// A guest with two replicas stays protected while one is away. After a failover the other one catches up without a comparison.
//
//test:story
func TestTwoReplicas(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	w := startWriter(t, "web", firstHost)
	w.watch(t)
	must := w.must(t)
	must("protect", soon(func() error { return w.protectOn(replicaHost, rebootedHost) }))

	lab(t, "crash", string(rebootedHost))
	must("the replica is lost", w.unprotected())
	w.protectedBy(t, replicaHost)
	w.writesOn(t, w.host)
	wantSaid(t, 0, "1 of 2 replicas", "status", w.name)
	wantSaid(t, 1, "web (1 of 2 replicas)", "check")
	powerOn(t, rebootedHost)
	must("the replica returns", w.inSync(w.generation))

	must("the replicas know their recent writes", w.knowRecentWrites())
	before := resyncsOn(t, rebootedHost)
	lab(t, "crash", string(w.host))
	must("failover", typed("failover", w.name, "--to", string(rebootedHost), "--yes"))
	w.host = rebootedHost
	w.catchesUp(t, replicaHost, before)
	w.writesOn(t, w.host)
}

// A replica's QEMU dies with the guest's host, and so does its record of recent writes. After the failover that replica is compared.
//
//test:long
func TestAKilledSiblingIsCompared(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	w := startWriter(t, "web", firstHost)
	w.watch(t)
	must := w.must(t)
	must("protect", soon(func() error { return w.protectOn(replicaHost, rebootedHost) }))
	must("the replicas know their recent writes", w.knowRecentWrites())
	comparisons := func() int {
		return strings.Count(lab(t, "exec", string(rebootedHost), "cat", "/var/log/ftagent.log"), "the disks were compared with the old images")
	}
	before := comparisons()
	lab(t, "crash", string(w.host))
	must("kill", signalQEMU(replicaHost, w.name, "KILL"))
	must("failover", typed("failover", w.name, "--to", string(rebootedHost), "--yes"))
	w.host = rebootedHost
	t.Logf("the guest's start -> protected: %v", w.protectedBy(t, replicaHost).Round(100*time.Millisecond))
	if n := comparisons() - before; n != 1 {
		errorf(t, "%d comparisons, want 1:\n%s", n, w.logs())
	}
	w.writesOn(t, w.host)
	must("verify", soon(func() error { return typed("verify", w.name) }))
}

// The hosts of a guest's replicas shut down, and then its own. After they have booted, nothing is compared.
//
//test:long
func TestTwoReplicasAcrossAShutdown(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("qcow2")}}}
	must := r.must(t)
	must("create", errors.Join(r.create(), r.do([]string{"autostart", r.name})))
	must("protect", soon(func() error { return r.protectOn(replicaHost, rebootedHost) }))
	before := resyncsOn(t, r.host)
	for _, h := range []ft.HostID{rebootedHost, replicaHost, r.host} {
		must("write", r.write())
		lab(t, "shutdown", string(h))
	}
	powerOn(t, rebootedHost, replicaHost, r.host)
	must("protected again", r.protectAgain())
	r.wantCatchUps(t, 2, before)
	r.replica = rebootedHost
	must("the first to leave has every write", inTurn((*row).switchOver, (*row).compare)(r))
}

// A guest is unprotected while the host that it was failed over from is away, and so is that of its replica. Nothing starts their stale disks.
//
//test:long
func TestHostsComeBackAfterUnprotect(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	w := startWriter(t, "web", firstHost)
	must := w.must(t)
	lab(t, "virsh", string(firstHost), "autostart", w.name)
	must("protect", soon(func() error { return w.protectOn(replicaHost, rebootedHost) }))
	lab(t, "crash", string(firstHost))
	must("failover", typed("failover", w.name, "--to", string(replicaHost), "--yes"))
	w.host = replicaHost
	w.protectedBy(t, rebootedHost)
	eventually(t, 2*time.Minute, "two replicas again", func() error {
		s, err := status(t, "host-a")
		if err == nil && (len(s.Pairs) == 0 || len(summary.SetOf(&s.Pairs[0]).InSync()) < 2 || s.Run.Outcome == ft.RunRunning) {
			err = errors.New("one is missing")
		}
		return err
	})
	lab(t, "crash", string(rebootedHost))
	must("unprotect", soon(func() error { return typed("unprotect", w.name, "--yes") }))
	lab(t, "virsh", string(w.host), "destroy", w.name)
	eventually(t, time.Minute, "the end of the pair, before its hosts return", func() error {
		s, err := status(t, "host-a")
		if err == nil && len(s.Pairs) > 0 {
			err = fmt.Errorf("%+v", s.Pairs)
		}
		return err
	})

	powerOn(t, firstHost, rebootedHost)
	eventually(t, time.Minute, "the old primary retired, and named", func() error {
		out, _, _ := ftctl(t, "host-a", "status")
		if doc := lab(t, "virsh", string(firstHost), "dumpxml", w.name); strings.Contains(doc, `role="primary"`) || !strings.Contains(out, "ftctl discard web "+string(firstHost)) {
			return errors.New(out)
		}
		return nil
	})
	out, errs, _ := ftctl(t, "host-a", "start", w.name, "--yes")
	t.Log(out, errs)
	if is := domState(t, firstHost, w.name); !strings.HasPrefix(is, "shut off") {
		errorf(t, "on %s it is %s", firstHost, is)
	}
	if runs := strings.TrimSpace(lab(t, "virsh", string(rebootedHost), "list", "--name")); runs != "" {
		errorf(t, "%s runs on %s", runs, rebootedHost)
	}
	eventually(t, time.Minute, "the removal of the replica that was away", func() error {
		if left := strings.TrimSpace(lab(t, "virsh", string(rebootedHost), "list", "--all", "--name")); left != "" {
			return errors.New(left)
		}
		return nil
	})
}

// wantSaid runs ftctl, and checks its exit code and a part of its output, however that is wrapped.
func wantSaid(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	out, errs, got := ftctl(t, "host-a", args...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), text) {
		errorf(t, "ftctl %s: exit %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, code, text, out, errs)
	}
}

// protectedBy waits until ftctl calls the guest protected on its host, with this replica in sync. It returns how long that took.
func (r *row) protectedBy(t *testing.T, replica ft.HostID) time.Duration {
	t.Helper()
	return eventually(t, time.Minute, r.name+" protected by "+string(replica), func() error {
		s, err := status(t, "host-a")
		for _, g := range s.Guests {
			if g.Name == r.name && g.Host == r.host && summary.DisplayStateOf(&g) == summary.Protected && slices.Contains(summary.SetOfGuest(&g).InSync(), replica) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%+v", s.Guests))
	})
}

// resyncCount is what an agent has logged about resyncs.
type resyncCount struct{ catchUps, comparisons int }

func resyncsOn(t *testing.T, h ft.HostID) resyncCount {
	t.Helper()
	log := lab(t, "exec", string(h), "cat", "/var/log/ftagent.log")
	return resyncCount{strings.Count(log, "the resync sends only the changes"), countComparisons(log)}
}

// countComparisons counts the mentions of a disk comparison in an agent's log. It ignores the notice that a guest has no
// activity log, which only describes what a crash would cost.
func countComparisons(log string) int {
	return strings.Count(log, "compared") + strings.Count(log, "comparing") - strings.Count(log, "would be compared in full")
}

// catchesUp checks that the other replica of a guest that was just failed over gets only the changes.
func (r *row) catchesUp(t *testing.T, replica ft.HostID, before resyncCount) {
	t.Helper()
	t.Logf("the guest's start -> protected: %v", r.protectedBy(t, replica).Round(100*time.Millisecond))
	r.wantCatchUps(t, 1, before)
}

// wantCatchUps checks that the guest's host has made so many since, and no comparison.
func (r *row) wantCatchUps(t *testing.T, n int, before resyncCount) {
	t.Helper()
	if got, want := resyncsOn(t, r.host), (resyncCount{before.catchUps + n, before.comparisons}); got != want {
		errorf(t, "%s has logged %+v, want %+v:\n%s", r.host, got, want, r.logs())
	}
}
