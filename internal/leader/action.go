package leader

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// Restore asks a host to write the metadata of a guest.
type Restore struct {
	Guest    ft.Instance
	Metadata ft.PairMetadata
}

// Action is one thing that the agent must do for the leader. Exactly one field is set, and actions must be executed in order.
// If an entry cannot be committed, the agent drops the rest of the batch, so that no request is sent without its committed
// decision. The next Step then starts from State.Interrupted.
type Action struct {
	Propose *ledger.Entry    // commit to the ledger
	Order   *ft.Order        // send to Order.ExecutingHost; the intent is committed
	Abort   *Abort           // send to Abort.Source
	Promote *InstanceRequest // ask a host to promote its secondary; the failover is committed
	// Withdraw asks the target of a failover to refuse the promotion permanently.
	Withdraw *InstanceRequest
	Pause    *InstanceRequest // ask a host to pause its primary for a drill, or to switch it over
	Restore  *Restore         // ask a host to write a guest's metadata again; its replicas are outdated
	Unset    *ft.Instance     // ask a host to remove the metadata of a guest that is no longer protected
	Verify   *VerifyAction    // ask a host to verify a guest's replica
	Drop     *InstanceRequest // ask a host to remove a stale copy, or a replica of a deleted guest
	Ungroup  *ft.Instance     // ask a host to remove the metadata of a group from a guest
	Probe    ft.HostID        // find out whether the kernel of this host answers
	// SwitchOff asks for a host to be fenced. The agent aborts an attempt that Step has stopped requesting.
	SwitchOff *SwitchOff
}

// Abort asks a source host to abort an order.
type Abort struct {
	Source ft.HostID
	Order  wire.OrderAbort
}

// InstanceRequest is a request to a host about its instance of a pair.
type InstanceRequest struct {
	At      ft.HostID
	Request wire.SecondaryRef
	// Pair is the pair's name in the ledger, if the request is part of a failover. The instance's host may know the pair by an
	// earlier name.
	Pair string
}

// SwitchOff is the action that powers a host off through its fence devices. The attempt is already committed to the ledger.
type SwitchOff struct {
	Host    ft.HostID
	Attempt int
}

// VerifyAction asks the host of a guest to begin a verification.
type VerifyAction struct {
	At    ft.HostID
	Order wire.VerifyOrder
}
