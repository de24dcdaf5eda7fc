package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file has the operations of a Raft leader: finding out who leads, catching up after an election (Settle), writing entries
// to the ledger (the replicated cluster state), and handing leadership over. A leader that is muted has voluntarily
// stopped acting as one, so that another voter is elected; see giveway.go.

// entryMax limits the size of an entry in bytes. It is enough for a plan with tens of thousands of moves.
const entryMax = 16 << 20

// acceptTimeout limits the wait for Raft to accept an entry. Raft's API takes no context for this.
const acceptTimeout = 10 * time.Second

// readInTerm reads a value from Raft, and returns it with the term to which it belongs. It repeats the read until the term is
// the same before and after. This works for the leader's name because Raft clears the leader before it raises the term.
func readInTerm[T any](r *raft.Raft, read func() T) (T, ft.Term) {
	for {
		before := r.CurrentTerm()
		v := read()
		if r.CurrentTerm() == before {
			return v, ft.Term(before)
		}
	}
}

// Leadership returns the leader that this voter knows of, and the term. The leader is empty if none is known, or if it is this
// host and this host is muted.
func (c *Consensus) Leadership() ft.Leadership {
	r := c.running()
	if r == nil {
		return ft.Leadership{}
	}
	leader, term := readInTerm(r, func() raft.ServerID { _, id := r.LeaderWithID(); return id })
	if HostOf(string(leader)) == c.o.Host && c.giveWayState.isMuted() {
		leader = ""
	}
	return ft.Leadership{Leader: HostOf(string(leader)), Term: term}
}

// IsLeader reports whether this host is the leader, and returns the current term. A leader that loses its majority steps down
// within Timing.Lease. A new leader must call Settle before it acts.
func (c *Consensus) IsLeader() (bool, ft.Term) {
	r := c.running()
	if r == nil {
		return false, 0
	}
	state, term := readInTerm(r, r.State)
	return state == raft.Leader && !c.giveWayState.isMuted(), term
}

// HasMajority reports whether this voter knows of a leader that has a majority. That is the case if it is the leader itself, or
// has been contacted by the leader within the heartbeat timeout.
func (c *Consensus) HasMajority() bool {
	r := c.running()
	if r == nil {
		return false
	}
	if r.State() == raft.Leader {
		return !c.giveWayState.isMuted() // Raft steps down when its lease expires, so a leader has a majority.
	}
	_, leader := r.LeaderWithID()
	return leader != "" && time.Since(r.LastContact()) < c.o.Timing.Heartbeat
}

// Ledger returns a copy of the ledger as far as this voter has applied it. On a leader that has called Settle, it contains
// everything that was ever committed.
func (c *Consensus) Ledger() ledger.Ledger { return c.fsm.clone() }

// Settle waits until this leader has applied everything that earlier leaders have committed, and a majority has confirmed its
// leadership. A new leader must call it before acting, or it could act on outdated state. It returns ErrNotLeader if this host
// is not the leader, or stops being the leader.
func (c *Consensus) Settle(ctx context.Context) error {
	r := c.running()
	if r == nil {
		return fmt.Errorf("settle: %w", ErrNotLeader)
	}
	done := c.watchCommit()
	if err := waitThen(ctx, r.Barrier(acceptTimeout), done); err != nil {
		return fmt.Errorf("settle: barrier: %w", notLeading(err))
	}
	if err := wait(ctx, r.VerifyLeader()); err != nil {
		return fmt.Errorf("settle: verify: %w", notLeading(err))
	}
	return nil
}

// notLeading wraps a Raft error in ErrNotLeader, but returns context errors unchanged. Use it only where no entry can have been
// written.
func notLeading(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotLeader, err)
}

// Propose writes an entry, which must have this leader's term, and returns when the entry is committed and applied on this
// host.
//
// ErrNotLeader means that nothing was written, and ErrUnknown that the entry may have been written. With any other error, such
// as ledger.ErrBusy or ledger.ErrStaleTerm, the entry was rejected and the ledger is unchanged.
func (c *Consensus) Propose(ctx context.Context, e ledger.Entry) error {
	if err := c.write(ctx, e, c.submit); err != nil {
		return fmt.Errorf("propose %v: %w", e.Kind, err)
	}
	return nil
}

// Align replaces every voter's ledger with this leader's, at a version that all of them support. This repairs voters that have
// ignored parts of earlier entries. It returns the same errors as Propose.
func (c *Consensus) Align(ctx context.Context, e ledger.Entry) error {
	if err := c.write(ctx, e, c.submitLedger); err != nil {
		return fmt.Errorf("synchronise the cluster state of all voters: %w", err)
	}
	return nil
}

// write calls submitEntry while it holds submitLock, and waits until the entry is committed and applied.
func (c *Consensus) write(ctx context.Context, e ledger.Entry, submitEntry func(context.Context, ledger.Entry) (raft.ApplyFuture, error)) error {
	done := c.watchCommit()
	<-c.submitLock
	future, err := submitEntry(ctx, e)
	c.submitLock <- struct{}{}
	if err != nil {
		done()
		return err
	}
	if err := classifyCommitError(waitThen(ctx, future, done)); err != nil {
		return err
	}
	if err, ok := future.Response().(error); ok {
		return err
	}
	return nil
}

// submitLedger submits an entry that contains this leader's complete ledger. If the entry is too long, it drops stored plans,
// oldest first, until it fits. The caller must hold submitLock.
func (c *Consensus) submitLedger(ctx context.Context, e ledger.Entry) (raft.ApplyFuture, error) {
	r := c.running()
	if r == nil {
		return nil, ErrNotLeader
	}
	if err := wait(ctx, r.Barrier(acceptTimeout)); err != nil { // After the barrier, all earlier entries are applied on this host.
		return nil, notLeading(err)
	}
	all := c.Ledger()
	e.Kind = ledger.EntryLedger
	e.Ledger = &all
	e.Version = max(e.Version, all.Version) // Another entry may have raised the version since the caller checked it.
	future, err := c.submit(ctx, e)
	for errors.Is(err, errEntryTooLong) && len(all.Plans) > 0 {
		all.Plans = all.Plans[1:] // A stored plan can be proposed again.
		future, err = c.submit(ctx, e)
	}
	return future, err
}

// errEntryTooLong means that an entry is longer than entryMax.
var errEntryTooLong = errors.New("entry is too long")

// submit validates an entry and passes it to Raft. If it returns an error, nothing was written.
func (c *Consensus) submit(ctx context.Context, e ledger.Entry) (raft.ApplyFuture, error) {
	r := c.running()
	if r == nil {
		return nil, ErrNotLeader
	}
	b, err := json.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	if err := json.Unmarshal(b, new(ledger.Entry)); err != nil {
		// No voter could decode the entry, for example because a level is not set.
		return nil, fmt.Errorf("entry is incomplete: %w", err)
	}
	if len(b) > entryMax {
		return nil, fmt.Errorf("%w: %d bytes: the limit is %d", errEntryTooLong, len(b), entryMax)
	}
	if leads, term := c.IsLeader(); !leads {
		return nil, ErrNotLeader
	} else if e.Term != term {
		// The ledger would reject the entry too, but this keeps it out of the log.
		return nil, fmt.Errorf("the entry has term %d, but the current term is %d: %w", e.Term, term, ledger.ErrStaleTerm)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return r.Apply(b, acceptTimeout), nil
}

// classifyCommitError classifies the result of waiting for an entry. It returns ErrNotLeader if Raft certainly wrote nothing, and
// ErrUnknown for any other error.
func classifyCommitError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
}

// Transfer hands leadership to the voter to. If to is empty, as before a planned stop, Raft picks the voter with the most
// complete log. Nothing changes if to is this host.
//
// It returns ErrNotLeader if this host is not the leader, and ErrNoVoter if there is no suitable voter. After any other error,
// check Leadership for the result.
func (c *Consensus) Transfer(ctx context.Context, to ft.HostID) error {
	r := c.running()
	leads, _ := c.IsLeader()
	servers := slices.DeleteFunc(c.Servers(), func(s ft.RaftServer) bool { return !s.Votes })
	target := slices.IndexFunc(servers, func(s ft.RaftServer) bool { return s.Host == to })
	switch {
	case r == nil:
		return fmt.Errorf("transfer leadership: %w", ErrNotLeader)
	case to != "" && target < 0:
		return fmt.Errorf("transfer leadership to %s: %w", to, ErrNoVoter)
	case !leads:
		return fmt.Errorf("transfer leadership: %w", ErrNotLeader)
	case to == c.o.Host:
		return nil
	case len(servers) == 1:
		return fmt.Errorf("transfer leadership: there is no other voter: %w", ErrNoVoter)
	}
	transfer := r.LeadershipTransfer
	if to != "" {
		transfer = func() raft.Future {
			return r.LeadershipTransferToServer(raft.ServerID(servers[target].ID), raft.ServerAddress(servers[target].ID))
		}
	}
	if err := wait(ctx, transfer()); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// wait returns when the future is complete or ctx ends. Its goroutine does not leak, because Raft completes every future, at
// the latest when it loses leadership or shuts down.
func wait(ctx context.Context, f raft.Future) error { return waitThen(ctx, f, func() {}) }

// waitThen works like wait, and also calls onComplete when the future completes, even if ctx has ended earlier.
func waitThen(ctx context.Context, f raft.Future, onComplete func()) error {
	done := make(chan error, 1)
	go func() {
		defer onComplete()
		done <- f.Error()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
