package consent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file decides one request of the hook. The definition that libvirt is starting may be old or may have no metadata, so the
// decision uses the local copy state, which is this host's own record of the guest.

const (
	// decideTimeout limits a decision. The hook waits one second longer, and libvirt cannot list its guests until then.
	decideTimeout = 4 * time.Second
	// firstTimeout limits the first request to the leader, which may have just died. The replicas can consent in its place.
	firstTimeout = 500 * time.Millisecond
	// callTimeout limits any other request, so that a host that does not answer leaves time to ask the others.
	callTimeout = 2 * time.Second
	// askAgainAfter is the pause between two attempts, in which an election may end.
	askAgainAfter = 250 * time.Millisecond
)

// refusal is the reason why a guest must not start, with the advice that the user of virsh sees. Any other error means that
// nobody has answered.
type refusal string

func (r refusal) Error() string { return string(r) }

func isFinal(err error) bool { return err == nil || errors.As(err, new(refusal)) }

// refuse returns a refusal that points to the guest's status.
func (r request) refuse(why string) error {
	return refusal(fmt.Sprintf("%s must not start on this host, because %s. See %s", r.name, why, text.Command("ftctl status", r.name)))
}

// decide returns nil if libvirt may start the guest.
func (s *Service) decide(ctx context.Context, r request) error {
	state := s.o.CopyStates.Of(r.uuid)
	m := state.Metadata
	switch {
	case state.IsRetired():
		return refusal(fmt.Sprintf("this copy of %s is stale, because another host has taken over. To avoid data loss, use the guest on that host. ", r.name) +
			"To start this copy and lose all later writes, first run " + text.Command("ftctl free", r.name))
	case m == nil && !r.hasMetadata: // The hook's list of protected guests is out of date.
		return nil
	case m == nil:
		return s.untilAnswered(ctx, r, func(ctx context.Context) error { return s.decideUnknownCopy(ctx, r) })
	case m.Role != ft.RolePrimary:
		return r.refuse("this host has its replica")
	case state.Sole > 0 && state.Sole == m.Replication.Generation:
		return r.refuse("its images have been stale since a disk failed")
	}
	timeout := firstTimeout
	return s.untilAnswered(ctx, r, func(ctx context.Context) error {
		err := s.askLeader(ctx, r, *m, timeout)
		timeout = callTimeout
		switch {
		case isFinal(err):
			return err
		case m.Replication.Generation == 0: // The guest has never had a replica, so it cannot run anywhere else.
			return nil
		case m.Mechanism.Has(ft.DiskReplica):
			return s.askReplicas(ctx, r, s.holder(r, *m), replicasOf(*m.Replication))
		}
		return err // A COLO primary cannot serve without a leader anyway.
	})
}

// untilAnswered repeats attempt until it consents or refuses. It refuses if the time is up.
func (s *Service) untilAnswered(ctx context.Context, r request, attempt func(context.Context) error) error {
	ctx, cancel := clock.WithTimeout(ctx, decideTimeout)
	defer cancel()
	for {
		err := attempt(ctx)
		if isFinal(err) {
			return err
		}
		if clock.Sleep(ctx, askAgainAfter) != nil {
			s.o.Log.Warn().Err(err).Str("guest", r.name).Msg("neither a leader nor all replicas have confirmed that the guest may start")
			return refusal(fmt.Sprintf("%s may be running on another host, and neither a leader nor all of its replicas answer. ", r.name) +
				"If you are sure that it runs nowhere else, first run " + text.Command("ftagent allow-start", r.name))
		}
	}
}

// decideUnknownCopy decides about a definition with metadata of which this host has no record, as for virsh create.
func (s *Service) decideUnknownCopy(ctx context.Context, r request) error {
	holder := ft.LeaseHolder{Pair: r.name, UUID: r.uuid, Host: s.o.Host}
	answer, err := s.o.AskLeader(ctx, wire.LeaseRequest{Instance: holder, Down: true})
	record := answer.Record
	if err != nil || record.UUID != r.uuid || !record.LastKnown.Protected() {
		return err
	}
	return s.askLeader(ctx, r, record.LastKnown.Settings.Primary(record.Pair, record.LastKnown.Generation), callTimeout)
}

// holder identifies this host's copy, which has the metadata m, to the leader and the replicas.
func (s *Notes) holder(r request, m ft.PairMetadata) ft.LeaseHolder {
	return ft.LeaseHolder{Pair: m.Name, UUID: r.uuid, Host: s.o.Host, Generation: m.Replication.Generation}
}

// askLeader asks the leader for a lease, with which the ledger stores the note of the start. A query comes first, because the
// same request from the target of a takeover would commit that takeover.
func (s *Service) askLeader(ctx context.Context, r request, m ft.PairMetadata, timeout time.Duration) error {
	holder := s.holder(r, m)
	ctx, cancel := clock.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := s.o.AskLeader(ctx, wire.LeaseRequest{Instance: holder, Down: true})
	switch {
	case err != nil:
		return err
	case s.isMovingAwayWhileOff(answer.Record):
		holder.StartNote = s.open(ctx, r, holder, nil)
		_, err = s.o.AskLeader(ctx, wire.LeaseRequest{Instance: holder, Down: true})
		return err
	case answer.Record.FailoverInProgress():
		return r.refuse("it is being moved or failed over to " + string(answer.Record.Failover.To))
	case answer.Record.Diskless:
		return r.refuse("its images have been stale since a disk failed")
	case answer.Decision == ft.LeaseRevoked:
		return r.refuse("another host has taken it over")
	case answer.Fenced && len(m.Replication.Shared) > 0: // A failover could open the shared disks at any moment.
		return r.refuse("the cluster state still lists this host as powered off")
	}
	if m.Mechanism.Has(ft.DiskReplica) { // A COLO secondary gets no writes once its primary's process has ended.
		holder.StartNote = s.open(ctx, r, holder, nil)
	}
	answer, err = s.o.AskLeader(ctx, wire.LeaseRequest{Instance: holder})
	if err == nil && answer.Decision != ft.LeaseGranted {
		return r.refuse("it belongs on another host")
	}
	return err
}

// isMovingAwayWhileOff reports whether a guest is being switched over from this host while it is shut off. Comparing its disks can
// take hours, and the leader grants no lease meanwhile. The start is safe nevertheless, because this host gives up the switchover
// if the guest gets a process before its definition has become a replica's.
func (s *Service) isMovingAwayWhileOff(record ft.FailoverRecord) bool {
	return record.FailoverInProgress() && record.Failover.Off && record.Failover.From == s.o.Host
}

// askReplicas has the note of the start stored by the given replicas, each of which must answer.
func (s *Service) askReplicas(ctx context.Context, r request, holder ft.LeaseHolder, all replicas) error {
	if len(all) == 0 {
		return errors.New("the guest was failed over to this host, and only a leader can confirm that the failover is final")
	}
	holder.StartNote = s.open(ctx, r, holder, all)
	failures := s.tellReplicas(ctx, holder, all)
	for host, err := range failures {
		if refusalCode(err) == ft.RefusedNotSecondary {
			return r.refuse(string(host) + " has taken it over")
		}
	}
	return errors.Join(slices.Collect(maps.Values(failures))...)
}

// tellReplicas sends the holder's note to all replicas at once, and returns the errors of those that have not stored it.
func (s *Notes) tellReplicas(ctx context.Context, holder ft.LeaseHolder, all replicas) map[ft.HostID]error {
	ctx, cancel := clock.WithTimeout(ctx, callTimeout)
	defer cancel()
	var mu sync.Mutex
	failures := map[ft.HostID]error{}
	var work []func(context.Context)
	for host, generation := range all {
		ref := wire.SecondaryRef{By: s.o.Host, Pair: holder.Pair, UUID: holder.UUID, Generation: generation, StartNote: holder.StartNote}
		work = append(work, func(ctx context.Context) {
			err := s.o.TellReplica(ctx, host, ref)
			if err == nil || refusalCode(err) == ft.RefusedOutdated { // An outdated replica never takes over automatically.
				return
			}
			mu.Lock()
			defer mu.Unlock()
			failures[host] = err
		})
	}
	clock.All(ctx, work)
	return failures
}

// refusalCode returns the code with which a host has refused a request, or an empty string if err is not a refusal.
func refusalCode(err error) string {
	if refused, ok := errors.AsType[*ft.Refusal](err); ok {
		return refused.Code
	}
	return ""
}

// replicas has the generations of a guest's replicas, by host.
type replicas map[ft.HostID]int

// replicasOf returns all replicas that a primary's metadata name. It includes the outdated ones, because an operator may have
// started the guest from them.
func replicasOf(m ft.Replication) replicas {
	all := replicas{m.Peer.Host: m.Generation, m.Next: m.Generation}
	for _, replica := range m.Listed() {
		all[replica.Host] = replica.Generation
	}
	delete(all, "")
	return all
}
