package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// removeTimeout limits each of the two parts of a removal: ending the protection, and purging the hosts.
const removeTimeout = 30 * time.Second

// removeAbandoned removes the guests of earlier tests that were killed. It returns an error if another test is still running.
func (t *Test) removeAbandoned(ctx context.Context) error {
	uuids, inUse := t.remainingTestGuests()
	if inUse {
		t.o.Say("Waiting to see whether another self-test is still running")
		if err := clock.Sleep(ctx, wire.SelftestAbandonedAfter); err != nil {
			return err
		}
		s, err := t.cluster.Status(ctx)
		if err != nil {
			return err
		}
		t.queryHosts(ctx, s)
		uuids, inUse = t.remainingTestGuests()
	}
	if inUse {
		return exit.New(exit.Refused, "another self-test is running", "try again when it has finished")
	}
	hosts := slices.Sorted(maps.Keys(t.hostReports))
	for _, uuid := range uuids {
		t.o.Say("Removing %s, which an earlier self-test left behind", ft.SelftestName(uuid))
		if err := t.remove(ctx, uuid, hosts); err != nil && ctx.Err() == nil {
			t.fail(failureOf(stepRemove, err, hosts...))
		}
	}
	return ctx.Err()
}

// remainingTestGuests returns the UUIDs of the test guests of which any host still has a domain or a file. inUse reports
// whether a test has recently claimed one of them.
func (t *Test) remainingTestGuests() (uuids []string, inUse bool) {
	for _, offer := range t.hostReports {
		for _, g := range offer.Guests {
			uuids = append(uuids, g.UUID)
			inUse = inUse || g.InUse
		}
	}
	slices.Sort(uuids)
	return slices.Compact(uuids), inUse
}

// remove removes a test guest from the hosts and from the cluster state, whatever state the guest is in.
func (t *Test) remove(ctx context.Context, uuid string, hosts []ft.HostID) error {
	// Ignore the error: the hosts purge the guest even if its protection cannot be ended, for example when only its replica is
	// left.
	_ = await(ctx, removeTimeout, func() error { return t.unprotect(ctx, uuid) })
	err := await(ctx, removeTimeout, func() error { return t.purge(ctx, uuid, hosts) })
	if err == nil {
		return nil
	}
	f := failureOf(stepRemove, err, hosts...)
	return &finding{
		hosts: f.Hosts, code: f.Code, cause: fmt.Sprintf("%s may be left behind; %s", ft.SelftestName(uuid), f.Cause),
		remedy: "once that host responds, the next ftctl selftest removes the guest",
	}
}

// unprotect does what ftctl unprotect does. It succeeds once the leader cannot create another replica of the guest.
func (t *Test) unprotect(ctx context.Context, uuid string) error {
	name := ft.SelftestName(uuid)
	resp, err := t.cluster.Unprotect(ctx, wire.UnprotectRequest{Pair: name, By: t.o.By})
	switch {
	case ft.HasCode(err, ft.FaultRefused): // A failover is in progress.
		return notYet{err}
	case err != nil:
		return err
	case resp.Unfinished != "":
		return notYet{errors.New(resp.Unfinished)}
	}
	v, err := t.cluster.Run(ctx, operation.CurrentRun)
	if i := v.Run.NewReplica(name); i >= 0 && !v.Run.Moves[i].Phase.Ended() {
		return notYet{errors.New("a replica is still being created")}
	}
	return err
}

// purge makes the hosts delete the guest. It succeeds once neither the hosts nor the leader have any record of it.
func (t *Test) purge(ctx context.Context, uuid string, hosts []ft.HostID) error {
	var first error
	for _, host := range hosts {
		err := t.cluster.ChangeSelftest(ctx, wire.SelftestOrder{Host: host, UUID: uuid, Do: wire.SelftestPurge})
		first = cmp.Or(first, blame(host, err))
	}
	if first != nil {
		return notYet{first} // The leader may be removing the same replica, so try again.
	}
	if err := await(ctx, removeTimeout/3, func() error { return t.checkUnreported(ctx, uuid) }); err != nil {
		return err
	}
	for _, host := range hosts {
		offer, err := t.cluster.SelftestHost(ctx, host)
		if slices.ContainsFunc(offer.Guests, func(g wire.SelftestRemnant) bool { return g.UUID == uuid }) {
			err = errors.New("its agent still has a record of the guest")
		}
		if err != nil {
			return notYet{blame(host, err)}
		}
	}
	return nil
}

// checkUnreported tells the leader to forget test guests that their hosts have removed. It returns a temporary error while the
// status still lists this guest.
func (t *Test) checkUnreported(ctx context.Context, uuid string) error {
	s, err := t.cluster.Status(ctx)
	if err != nil {
		return err
	}
	if err := t.cluster.ForgetSelftests(ctx); err != nil {
		return err
	}
	listed := slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == uuid })
	hasStaleCopy := slices.ContainsFunc(s.StaleCopies, func(c overview.StaleCopy) bool { return c.UUID == uuid })
	if listed || hasStaleCopy {
		return notYet{errors.New("the leader still lists the guest")}
	}
	return nil
}
