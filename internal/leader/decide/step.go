package decide

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/compliance"
	"ftagent/internal/leader/failback"
	"ftagent/internal/leader/failover"
	"ftagent/internal/leader/hostloss"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/pause"
	"ftagent/internal/leader/plans"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/round"
	"ftagent/internal/leader/stale"
	"ftagent/internal/leader/starts"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/leader/verify"
)

// Step makes all of the leader's decisions for one moment: failovers, the moves of the running plan, new plans, and
// housekeeping. It returns the next state, and the actions that the agent must execute in order. It is called on every change
// of the view or the ledger, and every few seconds. Repeated calls with the same input must do no harm.
func Step(now time.Time, s leader.State, v ft.View) (leader.State, []leader.Action) {
	r := round.Begin(now, s.ForTerm(v.Leadership.Term), &v)
	recordFacts(r)
	recoverGuests(r)
	r.State.HoldReason = ft.FirstReason(r.PauseText(), r.View.Unsettled, r.State.WhyBraked(r.Now))
	placeReplicas(r)
	cleanUp(r)
	return r.State, r.Actions
}

// recordFacts brings the ledger and the leader's memory up to date with the view.
func recordFacts(r *round.Round) {
	hosts, guests := hostloss.NewTracker(r), records.NewUpdater(r)
	hosts.TrackLostHosts()
	pause.EndIfExpired(r)
	pause.EndIfDue(r)
	hosts.RecordReturnedHosts()
	failover.FindSplitBrain(r)
	guests.RecordCopies()
	guests.RecordGuests()
	guests.MarkRetiredCopies()
}

// recoverGuests starts or moves the guests that cannot serve where they are.
func recoverGuests(r *round.Round) {
	failovers, switchovers := failover.NewDriver(r), switchover.NewStarter(r)
	starts.GiveTurns(r)
	failovers.AdvanceFailovers()
	switchovers.MoveDiskless()
	switchovers.MoveGuestsWithoutLink()
	failovers.RecordFailoverWaits()
}

// placeReplicas advances the running plan, and begins the plans and failbacks that are due.
func placeReplicas(r *round.Round) {
	planner := plans.NewPlanner(r)
	if r.Run != nil {
		r.State.FollowNext, r.State.EmptyNext = time.Time{}, time.Time{}
		moves.NewExecutor(r).AdvanceRun()
	} else {
		planner.FollowUp()
	}
	planner.StartAutomaticPlan()
	planner.DrainHosts()
	replicas.NewRepairer(r).Reprotect()
	replicas.NewTrimmer(r).RemoveSurplusReplicas()
	failback.NewDriver(r).FailBack()
	failback.NewReserveRepairer(r).RepairReserve()
}

// cleanUp does the work that is never urgent.
func cleanUp(r *round.Round) {
	remover, guests := stale.NewRemover(r), records.NewUpdater(r)
	verify.StartDue(r)
	stale.RecordUpgrade(r)
	remover.DropStaleCopies()
	remover.CleanUpDeletedGuests()
	guests.UnsetMetadata()
	guests.RemoveOldGroupMetadata()
	compliance.Record(r)
	replicas.NewTrimmer(r).RestoreReplicaCounts()
}

// AfterResume returns the failovers that the leader would begin at once if an operator ended the pause and released the
// mass-failure brake. It also returns the lost hosts that the leader would fence in order to fail over their guests.
func AfterResume(now time.Time, s leader.State, v *ft.View) (failovers []ft.Failover, fenced []ft.HostID) {
	s = s.ForTerm(v.Leadership.Term)
	s.Ledger.Controls.Pause = nil
	s.Brake = nil
	r := round.Begin(now, s, v)
	failover.NewDriver(r).AdvanceFailovers()
	for _, action := range r.Actions {
		switch e := action.Propose; {
		case e == nil:
		case e.Kind == ledger.EntryFailover:
			failovers = append(failovers, *e.Failover)
		case e.Kind == ledger.EntryFence:
			fenced = append(fenced, ft.HostID(e.Target))
		}
	}
	return failovers, fenced
}
