package leader

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// Step is the leader's main loop body, and a pure function. From the view (the hosts' reports) and the ledger (the cluster
// state that Raft replicates) it computes the next actions, which package control executes.
//
// A pair is a protected guest together with its secondaries. A run is a plan that is being executed, and consists of moves. A
// move begins with an intent, which is committed to the ledger before the leader sends the move's order to a host. To "propose"
// an entry is to request that it be committed.

// State is the input and output of Step, apart from the view. Ledger is the replicated cluster state, and Settings is the
// configuration. All other fields are this leader's own memory. They may be lost at any time, and a leader without them at
// worst waits longer.
type State struct {
	Ledger   ledger.Ledger
	Settings Settings
	// AwaitsArchives is true if the cluster may have been down, and has not learned yet which of its guests were started on an
	// archive (a backup server) in the meantime. No guest is restarted or failed over automatically until it knows.
	AwaitsArchives bool

	// Term is the Raft term to which the leader's memory belongs. The memory is discarded in any other term, because other
	// hosts may have led in between.
	Term ft.Term

	// RunName is the name of the run to which SentAt, Aborted, Blocked, DoubtSince and RetryAt belong.
	RunName string
	// SentAt is when this leader last sent each order, by order ID. It must be kept for the whole term, because an order that was
	// sent may still arrive.
	SentAt map[string]time.Time
	// Aborted is when this leader last asked for an order to be aborted, by order ID.
	Aborted map[string]time.Time
	// Blocked is since when each move has been waiting for capacity that no other move will free up, by move ID.
	Blocked map[int]time.Time
	// DoubtSince is since when the reports have contradicted each open move, by move ID. For example, a migrating guest is on neither
	// host, or the executing host is unreachable.
	DoubtSince map[int]time.Time
	// RetryAt is when a failed move may start again, by move ID.
	RetryAt map[int]time.Time

	// LastDone has, by pair, the move that has succeeded last, for as long as reports may predate it. The next plan may begin sooner.
	LastDone map[string]DoneMove

	// Observed is when the pairs' compliance was last compared with the ledger's history.
	Observed time.Time
	// FollowNext is when another plan may be made for the last run's unfinished moves.
	FollowNext time.Time
	// EmptyNext is when another plan may be made for hosts that are being drained.
	EmptyNext time.Time
	// LostSince is since when each host has been unreachable. A zero time means that an operator has confirmed the loss, or that an
	// earlier leader fenced the host. The map is nil before this leader's first Step.
	LostSince map[ft.HostID]time.Time
	// Brake is the state of the mass-failure brake. It is nil unless too many hosts were lost at once.
	Brake *Braked
	// AutoNext is when the automatic mode may plan again. AutoNote is the reason why its last attempt started no plan.
	AutoNext time.Time
	AutoNote string
	// CrowdedSince is since when this leader has seen that the replicas of a guest could be farther apart, by pair.
	CrowdedSince map[string]time.Time
	// UnevenSince is since when the hosts' memory use has differed by more than Auto.Even. EvenNext is when it will be checked
	// again.
	UnevenSince, EvenNext time.Time

	// Failbacks has the guests whose failback is open or may begin automatically, by pair.
	Failbacks map[string]FailbackProgress
	// ReserveRepair says whether the reserve may still need a repair after automatic failbacks.
	ReserveRepair ReserveRepair
	// Healthy says since when each healthy host has been healthy.
	Healthy map[ft.HostID]HostHealth
	// Links says since when the network links of each protected guest and each replica have been up or down.
	Links map[linkPlace]linkPeriod

	// MajoritySince is since when this leader has had a majority without interruption.
	MajoritySince time.Time
	// PausedAt is when this leader last found the cluster paused, or the zero time if it never has.
	PausedAt time.Time
	// GoneSince is since when each primary's host has reported that the primary is not running, by pair.
	GoneSince map[string]time.Time
	// LastHeartbeats is when a replica last received a heartbeat from each host that has not reported since. Only the status
	// uses it.
	LastHeartbeats map[ft.HostID]time.Time
	// Attempts has the open failovers, by pair.
	Attempts map[string]Attempt
	// StartSlots has the guests that are waiting to start or are being started, by pair. Ordered is true if any guest has
	// start-order settings.
	StartSlots map[string]StartSlot
	Ordered    bool
	// Replies are the hosts' refusals and errors. The agent fills them in.
	Replies Replies
	// Probes says which hosts' kernels answer, and is filled in by the agent. Probing is when this leader last requested a
	// probe of each host that it is watching.
	Probes  Probes
	Probing map[ft.HostID]time.Time
	// Offers are the verdicts of the pairs that can be failed over now.
	Offers []Verdict
	// SwitchingOff has the running attempts to fence hosts, and TriedOff has the failed attempts.
	SwitchingOff, TriedOff map[ft.HostID]fenceAttempt
	// Waiting says, for each lost host with guests that could continue elsewhere, what the leader is
	// waiting for.
	Waiting []Waiting
	// Repairs has the state of the guests that need a secondary or have just got one, by pair.
	Repairs map[string]RepairState
	// Restoring is when this leader last asked for a guest's metadata to be written again, by pair. The key for a retired
	// copy is its UUID.
	Restoring map[string]time.Time
	// Unsetting is when each unprotected guest was first seen to still have its metadata, or when its host was last asked to
	// remove them, by UUID.
	Unsetting map[string]time.Time
	// Dropping is when this leader last asked for a copy to be removed, by its host, UUID and generation.
	Dropping map[string]time.Time
	// Verifying is when this leader last requested a scheduled verification, by pair.
	Verifying map[string]time.Time
	// Ungrouping is since when each guest has been reported with the metadata of a group that has been removed.
	Ungrouping map[ft.Instance]time.Time
	// SplitBrain is since when each guest has been reported as running on several hosts, by UUID. Alarms has the resulting
	// alarms.
	SplitBrain map[string]time.Time
	Alarms     []ft.Alarm

	// Auto is the status of the automatic mode.
	Auto ft.AutoStatus
	// HoldReason is the reason why no further move may start now. It is empty if nothing prevents moves.
	HoldReason string
}

// Interrupted returns the state to continue with after a batch of actions was interrupted. next is the state that Step returned
// with that batch. The result keeps the record of all requests that may have been sent, and everything else is decided again.
// It has the batch's term, because the next Step would otherwise discard that record as the memory of an earlier term.
func (s State) Interrupted(next State) State {
	s = s.forTerm(next.Term)
	s.RunName = next.RunName
	s.SentAt = next.SentAt
	s.Aborted = next.Aborted
	s.Attempts = next.Attempts
	return s
}

// forTerm returns the state for the given term. The first Step of a term starts without memory. Another host may have led briefly
// without the agent noticing, and old timers would then be wrong. For example, a host's silence would include time in which it
// was reporting to the other leader.
func (s State) forTerm(term ft.Term) State {
	if s.Term == term {
		return s
	}
	return State{Term: term, Ledger: s.Ledger, Settings: s.Settings, Replies: s.Replies, Probes: s.Probes}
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

const (
	// resendInterval is the delay before a request that has had no effect is sent again, such as an order that its host does not
	// know.
	resendInterval = 3 * time.Second
	// capacityTimeout is how long a move may wait for capacity if no other move will free any up. Every host reports at least
	// twice in that time.
	capacityTimeout = 30 * time.Second
	// lostTimeout is how long a guest must be missing on both hosts of its move before it counts as moved or stopped by hand.
	// Both hosts report at least twice in that time.
	lostTimeout = 30 * time.Second
	// deadTimeout is how long after the loss of a source its order may still begin. It is longer than all
	// of the source's checks and requests together.
	deadTimeout = time.Minute
)

// Step makes all of the leader's decisions for one moment: failovers, the moves of the running plan, new plans, and
// housekeeping. It returns the next state, and the actions that the agent must execute in order. It is called on every change
// of the view or the ledger, and every few seconds. Repeated calls with the same input must do no harm.
func Step(now time.Time, s State, v ft.View) (State, []Action) {
	s = s.forTerm(v.Leadership.Term)
	d := &decision{now: now, view: &v, state: s}
	d.copyMemory(s)
	d.trackLostHosts()
	d.endExpiredPause()
	d.endDuePause()
	d.recordReturnedHosts()
	d.findSplitBrain()
	d.recordCopies()
	d.recordGuests()
	d.markRetiredCopies()
	d.giveTurns()
	d.advanceFailovers()
	d.moveDiskless()
	d.moveGuestsWithoutLink()
	d.recordFailoverWaits()
	d.state.HoldReason = cmp.Or(d.pauseText(), d.view.Unsettled, d.state.whyBraked(d.now))
	if d.run != nil {
		d.state.FollowNext, d.state.EmptyNext = time.Time{}, time.Time{}
		d.advanceRun()
	} else {
		d.followUp()
	}
	d.startAutomaticPlan()
	d.drainHosts()
	d.reprotect()
	d.removeSurplusReplicas()
	d.failBack()
	d.repairReserve()
	d.startDueVerifications()
	d.recordUpgrade()
	d.dropStaleCopies()
	d.cleanUpDeletedGuests()
	d.unsetMetadata()
	d.removeOldGroupMetadata()
	d.recordCompliance()
	d.restoreReplicaCounts()
	return d.state, d.actions
}

// InstanceRequest is a request to a host about its instance of a pair.
type InstanceRequest struct {
	At      ft.HostID
	Request wire.SecondaryRef
	// Pair is the pair's name in the ledger, if the request is part of a failover. The instance's host may know the pair by an
	// earlier name.
	Pair string
}

// decision holds the working state of one call of Step. Functions that only query what Step would find use it too.
type decision struct {
	now          time.Time
	run          *ft.Run // the running run, or nil
	view         *ft.View
	state        State
	actions      []Action
	openMoves    []ft.Move       // the moves that have begun and not ended, including those started by this call
	anyInBackoff bool            // some move is waiting for its next attempt
	hasBegunRun  bool            // this call has started a run
	table        *fdmatrix.Table // built on first use, like groups, ownership, assessed and memory
	groups       *fdmatrix.Groups
	closedMoves  map[int]ft.MoveRun // by move ID, the results that this call has proposed
	ownership    *ownerships
	assessed     map[string]*Assessment
	memory       *startMemory
	// catchUps has the start time of each open move that is a catch-up, by move ID.
	catchUps map[int]time.Time
	// unfinished are the pairs with a move that has not ended; see inRun.
	unfinished map[string]bool
	// unprotectedMS is how long the move being closed left its pair unprotected.
	unprotectedMS int64
}

// copyMemory copies the repair states and the memory of the running plan, so that Step can change them without modifying its
// input. The memory of any other run is discarded.
func (d *decision) copyMemory(s State) {
	d.state.Repairs = map[string]RepairState{}
	maps.Copy(d.state.Repairs, s.Repairs)
	d.state.LastDone = map[string]DoneMove{}
	maps.Copy(d.state.LastDone, s.LastDone)
	maps.DeleteFunc(d.state.LastDone, func(_ string, m DoneMove) bool { return d.ago(m.Ended) > reportLagMax })
	d.state.RunName = ""
	d.state.SentAt = nil
	d.state.Aborted = nil
	d.state.Blocked = nil
	d.state.DoubtSince = nil
	d.state.RetryAt = nil
	if s.Ledger.Run == nil || s.Ledger.Run.Outcome != ft.RunRunning {
		return
	}
	d.run = s.Ledger.Run
	d.state.RunName = d.run.Name()
	if s.RunName == d.state.RunName {
		d.state.SentAt, d.state.Aborted = maps.Clone(s.SentAt), maps.Clone(s.Aborted)
		d.state.Blocked = maps.Clone(s.Blocked)
		d.state.DoubtSince = maps.Clone(s.DoubtSince)
		d.state.RetryAt = maps.Clone(s.RetryAt)
	}
	for _, m := range []*map[string]time.Time{&d.state.SentAt, &d.state.Aborted} {
		if *m == nil {
			*m = map[string]time.Time{}
		}
	}
	for _, m := range []*map[int]time.Time{&d.state.Blocked, &d.state.DoubtSince, &d.state.RetryAt} {
		if *m == nil {
			*m = map[int]time.Time{}
		}
	}
}

// hasUrgentWork reports whether urgent work is pending that must not wait for planning, which may take seconds. Urgent work is an action
// from this Step, or an open failover. Failovers to a dead host and probes of a dead host do not count, because they may
// continue for days.
func (d *decision) hasUrgentWork() bool {
	return d.hasActions() || slices.ContainsFunc(d.state.Ledger.FailoverRecords, func(record ft.FailoverRecord) bool {
		return record.FailoverInProgress() && stateOf(d.view, record.Failover.To) != ft.StateDead
	})
}

// hasActions reports whether this Step has produced any action other than a probe of a dead host.
func (d *decision) hasActions() bool {
	return slices.ContainsFunc(d.actions, func(a Action) bool { return a.Probe == "" || stateOf(d.view, a.Probe) != ft.StateDead })
}

// mayPlan reports whether the leader may start a plan of its own: none is running, and nothing holds moves back.
func (d *decision) mayPlan() bool {
	if d.run != nil || d.hasBegunRun {
		return false
	}
	if d.hasUrgentWork() || d.missesHost() {
		return false
	}
	return d.state.HoldReason == "" && d.state.Brake == nil
}

// endExpiredPause ends a pause that has expired.
func (d *decision) endExpiredPause() {
	if p := d.state.Ledger.Controls.Pause; p != nil && p.Over(d.now) {
		d.propose(ledger.Entry{Kind: ledger.EntryResume})
	}
}

// recordReturnedHosts records the return of each host that was fenced or declared gone for good.
func (d *decision) recordReturnedHosts() {
	for _, f := range d.state.Ledger.Controls.Fenced {
		hv := d.view.Host(ft.HostID(f.Target))
		if hv == nil || !hv.ReportVersion.Newer(f.Seen) {
			continue
		}
		e := ledger.Entry{Kind: ledger.EntryHostBack, Target: f.Target}
		if hv.ReportVersion.Epoch == f.Seen.Epoch { // the epoch changes with each start of the agent
			e.Detail = "its agent never stopped, so it was never off. Its fence device controls another machine"
		}
		d.propose(e)
	}
	for _, f := range d.state.Ledger.Controls.Forgotten {
		if hv := d.view.Host(ft.HostID(f.Target)); hv != nil && hv.State != ft.StateDead {
			d.propose(ledger.Entry{Kind: ledger.EntryHostBack, Target: f.Target})
		}
	}
}

// pauseText describes the operator's pause of the cluster, or returns an empty string if it is not paused.
func (d *decision) pauseText() string {
	if p := d.state.Ledger.Controls.Pause; p != nil && !p.Over(d.now) {
		return p.String()
	}
	return ""
}

// advanceRun processes each move of the running plan.
func (d *decision) advanceRun() {
	run := d.run
	d.catchUps = map[int]time.Time{}
	for i := range run.Moves {
		if run.Moves[i].Phase == ft.MoveIntent {
			d.settleMove(run.Plan.Moves[i], run.Moves[i])
			if _, closed := d.closedMoves[run.Moves[i].Move]; !closed {
				d.openMoves = append(d.openMoves, run.Plan.Moves[i])
			}
			if progress := run.Moves[i]; progress.CatchUp {
				d.catchUps[progress.Move] = progress.Started
			}
		}
		d.anyInBackoff = d.anyInBackoff || run.Moves[i].Phase == ft.MoveWaiting && run.Moves[i].Attempt > 0
	}
	d.skipCancelledMoves()
	d.startWaiting()
	d.endRunIfFinished()
}

// propose adds an entry with this leader's term, name and time.
func (d *decision) propose(e ledger.Entry) {
	e.Term = d.view.Leadership.Term
	e.Leader = d.view.Leadership.Leader
	e.At = d.now
	d.actions = append(d.actions, Action{Propose: &e})
}

// proposeForRun proposes an entry about the running plan.
func (d *decision) proposeForRun(e ledger.Entry) {
	e.RunName = d.state.RunName
	d.propose(e)
}

// proposeResult proposes the outcome of an attempt at a move, and updates the guest's repair state and replica request.
func (d *decision) proposeResult(m ft.Move, phase ft.MovePhase, code, detail string) {
	if d.closedMoves == nil {
		d.closedMoves = map[int]ft.MoveRun{}
	}
	d.closedMoves[m.ID] = ft.MoveRun{Move: m.ID, Phase: phase, Code: code}
	if phase == ft.MoveDone {
		d.state.LastDone[m.Pair] = DoneMove{m, d.now}
	}
	switch failed := phase == ft.MoveFailed || phase == ft.MoveSkipped; {
	case m.Kind == ft.KindProtect && failed && d.whyReplan(m) == "":
		d.recordFailure(m, phase, code, detail)
	case m.Kind == ft.KindProtect && phase == ft.MoveDone:
		d.recordSuccess(m)
	case m.Kind == ft.KindShrink && failed:
		d.shrinkFailed(m, code, detail)
	}
	delete(d.state.Blocked, m.ID)
	delete(d.state.DoubtSince, m.ID)
	delete(d.state.RetryAt, m.ID)
	d.proposeForRun(ledger.Entry{Kind: ledger.EntryResult, Move: m.ID, Phase: phase, Code: code, Detail: detail, UnprotectedMS: d.unprotectedMS})
	if m.Kind == ft.KindProtect && phase.Ended() {
		d.recordAttemptInRequest(m, phase, code, detail)
	}
}

// progressOf returns the phase and the code of a move, including changes made by this call.
func (d *decision) progressOf(id int) ft.MoveRun {
	if progress, ok := d.closedMoves[id]; ok {
		return progress
	}
	for _, progress := range d.run.Moves {
		if progress.Move == id {
			return progress
		}
	}
	return ft.MoveRun{Move: id}
}

// endRunIfFinished proposes the end of the running plan once all of its moves have ended.
func (d *decision) endRunIfFinished() {
	end := ledger.Entry{Kind: ledger.EntryEnd, Outcome: ft.RunDone}
	wentAsPlanned := true
	for i := range d.run.Moves {
		progress := d.progressOf(d.run.Moves[i].Move)
		wentAsPlanned = wentAsPlanned && progress.Phase == ft.MoveDone
		switch {
		case !progress.Phase.Ended():
			return
		case progress.Phase == ft.MoveDone, progress.IsUnneeded():
		// a repair that joined an operator's plan does not affect that plan's outcome
		case d.run.Plan.Moves[i].Auto && d.run.By != ft.AutoBy && !d.run.Replenishes():
		case d.run.Cancel != nil:
			end.Outcome = ft.RunCancelled
		default:
			end.Outcome = ft.RunPartly
		}
	}
	if !wentAsPlanned {
		end.Reached = new(d.reachedCompliance())
	}
	d.proposeForRun(end)
}

// reachedCompliance returns the compliance at the end of the running plan. A plan can be cancelled while reports are missing, and
// the last recorded compliance is then more accurate than the view.
func (d *decision) reachedCompliance() ft.Compliance {
	if samples := d.state.Ledger.Compliance.Samples; d.view.Unsettled != "" && len(samples) > 0 {
		return samples[len(samples)-1].Compliance
	}
	return d.placementTable().Compliance()
}
