package loop

import (
	"context"
	"errors"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/leases"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/view"
)

// A host may run a protected guest only while it holds a lease. The guest's replica normally renews the lease. A host asks the
// leader instead when it starts the guest, or when it has lost contact with the replica. The leader decides from the ledger
// (the replicated cluster state), which records where the guest may run.

// MayServe answers a host's request for a lease, which is the permission to run a guest.
func (c *Core) MayServe(ctx context.Context, _ ft.HostID, request wire.LeaseRequest) (wire.LeaseAnswer, error) {
	return c.Grant(ctx, request)
}

// Grant decides a request for a lease from the ledger. If the guest could be failed over, a grant is committed to the ledger
// before the answer is sent. A concurrent failover that was decided from the older record is then refused by the ledger, so the
// guest cannot run on two hosts.
//
// If request.Down is set, the guest is not running yet, and the answer also says whether its host may start it.
func (c *Core) Grant(ctx context.Context, request wire.LeaseRequest) (wire.LeaseAnswer, error) {
	if !c.Leading() {
		return wire.LeaseAnswer{}, ErrNotLeading
	}
	// After a failure many guests ask at once, and few of the answers need more than the hosts' reports.
	hosts := sync.OnceValue(func() *ft.View { return new(view.BuildHosts(c.Inputs())) })
	view := sync.OnceValue(func() *ft.View {
		v, _ := c.SharedView()
		return &v
	})
	readClaim := func() leases.Claim { return leases.NewClaim(c.o.Now(), new(c.o.Raft.Ledger()), request, hosts) }
	claim := readClaim()
	decision, entries, err := claim.Decide()
	if len(entries) > 0 {
		// Operators have been offered a failover of this guest. The entry withdraws the offer, and the event about that needs
		// the guest's name.
		if claim.Record().Offered {
			entries[0].Called = view().Snapshot.Called(claim.Instance.Pair)
		}
		err = c.WriteAll(ctx, entries)
		claim = readClaim()
		// Unless the lease was granted and committed, answer from what the ledger says after the write.
		if errors.Is(err, ledger.ErrSuperseded) || err == nil && decision != ft.LeaseGranted {
			decision, err = claim.Refused()
		}
	}
	if err != nil {
		return wire.LeaseAnswer{}, WriteFault(err, "the guest may serve")
	}
	answer := wire.LeaseAnswer{Decision: decision, Record: claim.Record()}
	if request.Down {
		newest := c.Newest()
		answer.Stalled = claim.Stalled()
		answer.Fenced = claim.Fenced()
		answer.Resyncs = replicas.WouldResync(newest, c.o.Now(), view, claim.Instance)
		answer.NotYet = ft.FirstReason(newest.NotYet(claim.Instance.Pair), claim.Rival(), c.awaitsRecoveryInstance(claim.Instance.UUID)).String()
		answer.Terminate = leases.MayTerminate(newest, c.o.Now(), hosts(), view, claim.Instance)
		answer.Automatic = newest.Automatic(c.o.Now())
	}
	return answer, nil
}

// FailoverRecord returns the failover record of a pair from the committed ledger.
func (c *Core) FailoverRecord(pair string) ft.FailoverRecord {
	committed := c.o.Raft.Ledger()
	return committed.FailoverRecord(pair)
}
