package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// LeaveHost switches the protected guests of a host that is shutting down over to their replicas, in order of priority. It runs
// unattended, and the shutdown continues in any case. A guest that cannot move now therefore stays, and the returned error
// names each such guest. During a pause no guest is moved, which is how a whole cluster is shut down.
//
// Other hosts may be shutting down too, and the status shows this with a delay. So if a switchover fails, the guest's other
// replicas are tried after the other guests have had their turn.
func (r *Runner) LeaveHost(ctx context.Context, host ft.HostID) error {
	tried := map[string][]ft.HostID{} // The destinations that were tried, by pair.
	staying := map[string]error{}     // The first error of each pair that has not moved.
	result := func(last error) error {
		var all []error
		for _, name := range slices.Sorted(maps.Keys(staying)) {
			all = append(all, staying[name])
		}
		return errors.Join(append(all, last)...)
	}
	for {
		s, err := r.Cluster.Status(ctx)
		if err != nil {
			return result(fmt.Errorf("no more guests are moved: %w", err))
		}
		remaining := slices.DeleteFunc(slices.Clone(s.Pairs), func(p ft.PairStatus) bool {
			moved := tried[p.Name] != nil && staying[p.Name] == nil
			// Aimed only chooses a host that was tried already if no other replica exists.
			done := moved || slices.Contains(tried[p.Name], firstReplica(WithBestDestination(s, p, tried[p.Name]...)))
			return done || p.Protection == nil || !isOn(p.Primary, []ft.HostID{host})
		})
		if len(remaining) == 0 {
			return result(nil)
		}
		if pause := PauseOf(s); pause != nil {
			r.Report.Say("the guests will shut down with %s: %v", host, pause)
			return result(nil)
		}
		p := slices.MinFunc(remaining, func(a, b ft.PairStatus) int {
			return cmp.Or(len(tried[a.Name])-len(tried[b.Name]), b.Protection.Start.Priority-a.Protection.Start.Priority)
		})
		p = WithBestDestination(s, p, tried[p.Name]...)
		tried[p.Name] = append(tried[p.Name], firstReplica(p))
		if err := r.switchWithoutWaiting(ctx, s, p); err != nil {
			staying[p.Name] = cmp.Or(staying[p.Name], fmt.Errorf("%s will shut down with %s: %w", p.Called(), host, err))
		} else {
			delete(staying, p.Name)
		}
	}
}

// firstReplica returns the host of a pair's first secondary, or an empty string if it has none.
func firstReplica(p ft.PairStatus) ft.HostID {
	return cmp.Or(p.FirstSecondary(), &ft.InstanceStatus{}).Host
}

// switchWithoutWaiting switches one guest over. It returns an error instead of waiting for a backup or a resync.
func (r *Runner) switchWithoutWaiting(ctx context.Context, s ft.Status, p ft.PairStatus) error {
	if err := MaySwitch(p); err != nil {
		return err
	}
	switch job := r.leaderViewOf(ctx, p).Job; {
	case p.Protection.State != ft.ProtectionProtected:
		return fmt.Errorf("it is %v", p.Protection.State)
	case isClosed(s, p.FirstSecondary().Host):
		return fmt.Errorf("%s accepts no guests: it is cordoned, drained or shutting down", p.FirstSecondary().Host)
	case job != "":
		return ft.BusyWith(p.Called(), job)
	case sharesDisks(p):
		return r.switchShared(ctx, p)
	}
	v, err := r.switchOnce(ctx, p)
	if err == nil {
		r.Report.Say("%s is running on %s", p.Called(), v.Record.Failover.To)
	}
	return err
}

// Lines is the Reporter for an unattended operation. It confirms everything, and writes the steps to a log.
type Lines struct {
	discard
	To io.Writer
}

// Say writes a line.
func (l Lines) Say(format string, args ...any) {
	_, _ = fmt.Fprintf(l.To, format+"\n", args...) // A failure to write the log must not stop the operation.
}
