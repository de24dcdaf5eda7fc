package replicas

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/movecapacity"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
	"ftagent/internal/leader/starts"
	"ftagent/internal/planner"
)

// In each Step, the leader plans a new secondary for every protected guest that is missing one. reprotect finds these guests
// and what each is waiting for, and planSecondaries runs the planner for those that are due. repair.go keeps the retry state.
//
// A guest gets its first secondary only through an operator's request, which is stored in the ledger (the replicated cluster
// state). A replica "rejoins" if a failover has outdated it and it is resynced in place. A guest has a replica set if more than
// one replica was ever requested for it; Pair.Replicas is zero otherwise.

// Needs says which guests need a replica and where their old images are, and changes nothing.
type Needs struct {
	*assess.Cluster
}

// NewNeeds returns a Needs for one moment of the cluster.
func NewNeeds(c *assess.Cluster) *Needs {
	return &Needs{Cluster: c}
}

// Repairer plans the missing secondaries of guests, and remembers how the attempts have ended.
type Repairer struct {
	*round.Round
	needs *Needs
}

// NewRepairer returns a Repairer for one Step.
func NewRepairer(r *round.Round) *Repairer {
	return &Repairer{Round: r, needs: NewNeeds(r.Cluster)}
}

// Reprotect plans a secondary for each guest that has lost one or for which one was requested, unless the guest is waiting for
// something. It ignores maintenance windows and the limit on moves per hour, because until the guest has a secondary, one more
// failure would take it down.
func (r *Repairer) Reprotect() {
	var due, rejoining []string
	repairs := map[string]leader.RepairState{}
	holdReasons := map[bool]ft.Reason{false: r.needs.whyReprotectionHeld(false), true: r.needs.whyReprotectionHeld(true)} // by whether an operator has requested it
	for i := range r.View.Protected {
		pairView := &r.View.Protected[i]
		r.closeRequest(pairView)
		repair, keep := r.nextRepairState(pairView)
		if repair.NeedsSecondary {
			holdReason, rejoins := holdReasons[r.OpenRequest(pairView.Pair).Open()], r.rejoiningHost(pairView.Pair, repair) != ""
			if rejoins {
				holdReason = ft.Reason{}
			}
			repair.Held = !holdReason.IsZero()
			if !repair.Held {
				repair.ResyncsTo = r.plannedReplica(pairView.Pair)
			}
			repair.WaitReason, repair.Until = r.repairWaitReason(pairView.Pair, repair, holdReason)
			if repair.WaitReason.IsZero() && rejoins {
				rejoining = append(rejoining, pairView.Pair)
			} else if repair.WaitReason.IsZero() {
				due = append(due, pairView.Pair)
			}
		}
		if keep {
			repairs[pairView.Pair] = repair
		}
	}
	r.State.Repairs = repairs
	if len(rejoining) > 0 && !r.HasProposals() {
		r.planSecondaries(rejoining)
	} else if len(due) > 0 && !r.HasBegunRun && !r.HasActions() {
		r.planSecondaries(due)
	}
}

// canAddSecondary reports whether a guest has fewer secondaries than it should have, and its host could create one now.
func (n *Needs) canAddSecondary(pairView *ft.PairView) bool {
	return reported.MissingSecondaries(n.PairNow(pairView.Pair)) > 0 && n.canChangeSecondaries(pairView)
}

// canChangeSecondaries reports whether a guest's host could create or remove a secondary now. It cannot if, for example, the guest's local
// disk has failed.
func (n *Needs) canChangeSecondaries(pairView *ft.PairView) bool {
	p := n.PairNow(pairView.Pair)
	if p.Primary == nil || reported.StateOf(n.View, p.Primary.Host) != ft.StateAlive {
		return false
	}
	_, restoring := n.State.Restoring[pairView.Pair]
	record := n.Record(pairView.Pair)
	if restoring || record.FailoverInProgress() { // other work on the guest must end first
		return false
	}
	return p.Conflict == "" && !record.Diskless && !record.ProtectionEnded()
}

// hadSecondary reports whether a guest has had a secondary since its protection began. The first secondary is created only on
// request, because the request may name its host.
func (n *Needs) hadSecondary(pairView *ft.PairView) bool {
	return reported.HadSecondarySince(n.State.Ledger.FailoverRecord(pairView.Pair).LastKnown, pairView)
}

// LacksSecondary reports whether a guest has lost a secondary, and may get another.
func (n *Needs) LacksSecondary(pairView *ft.PairView) bool {
	return n.canAddSecondary(pairView) && n.hadSecondary(pairView) && n.PairNow(pairView.Pair).Suspended == ""
}

// ShouldReplaceSecondary reports whether the leader should replace a guest's lost secondary without a request. If protect.restore is off, it
// does so only in an automatic mode, or if no new placement is needed: the outdated replica still exists, or replication was
// only suspended.
func (n *Needs) ShouldReplaceSecondary(pairView *ft.PairView) bool {
	if ft.IsSelftest(pairView.UUID) { // the self-test requests each replica itself, so that it stays on the hosts that it was given
		return false
	}
	s := n.State.Settings
	isAutomatic := s.Auto.On || s.Failover.Mode == leader.FailoverAuto
	if s.Reprotect.Always || isAutomatic || pairView.Resync {
		return true
	}
	former := n.PairNow(pairView.Pair).Former
	isOldReplica := func(s reported.Instance) bool {
		if s.Host.Host != former || !reported.IsReporting(s.Host) {
			return false
		}
		return s.Guest.IsReplica() && s.StoredState() != ft.FormerPrimary
	}
	return slices.ContainsFunc(n.Instances(pairView.Pair), isOldReplica) && reported.WhyClosed(reported.HostByName(n.View, former), former).IsZero()
}

// plannedReplica returns the host on which the running plan will create a mirrored guest's next replica, or an empty string.
func (r *Repairer) plannedReplica(pair string) ft.HostID {
	if !r.InRun(pair) || !r.PairNow(pair).Mechanism.Has(ft.DiskReplica) {
		return ""
	}
	if i := r.Run.NewReplica(pair); i >= 0 {
		return r.Run.Plan.Moves[i].To
	}
	return ""
}

// repairWaitReason describes what a guest with a missing secondary is waiting for, or returns no reason if it can be
// planned for now. The time is the end of the wait, or zero if that is unknown. holdReason is the result of whyReprotectionHeld.
func (r *Repairer) repairWaitReason(pair string, repair leader.RepairState, holdReason ft.Reason) (ft.Reason, time.Time) {
	rebuildAt := repair.AwaySince.Add(r.State.Settings.Reprotect.RebuildAfter)
	p, awaited := r.PairNow(pair), r.needs.awaitedHost(pair, repair)
	withinRebuildDelay := awaited != "" && r.Now.Before(rebuildAt)
	switch metadata := reported.Find(r.Instances(pair), *p.Primary).Metadata(); {
	case repair.ResyncsTo != "":
		return reasons.ResyncsNext.With(repair.ResyncsTo), time.Time{}
	case r.InRun(pair):
		return ft.FirstReason(holdReason, reasons.ReplicaInPlan.With(phrase.Secondary(p.Mechanism), r.Run.Plan.ID)), time.Time{}
	case r.mayHaveJustStarted(pair):
		return reasons.JustOutdated.With(), time.Time{}
	case len(p.Secondaries) > 0 && metadata.Uncompared:
		return reasons.NextReplicaAwaitsCompare.With(metadata.Peer.Host), time.Time{}
	case r.needs.awaitedMaintenanceHost(p) != "" && !r.OpenRequest(pair).Open():
		return reasons.AwaitsMaintenanceEnd.With(r.needs.awaitedMaintenanceHost(p)), time.Time{}
	case withinRebuildDelay && !r.OpenRequest(pair).Open() && r.rejoiningHost(pair, repair) == "":
		return reasons.AwaitsReplicaHost.With(awaited, r.FormatTime(rebuildAt)), rebuildAt
	case !holdReason.IsZero():
		return holdReason, time.Time{}
	case r.Now.Before(repair.RetryAt) && !repair.NoHostReason.IsZero():
		return repair.NoHostReason, time.Time{}
	case r.Now.Before(repair.RetryAt) && r.LastCompleteReplica(pair) != "":
		why := reasons.WouldOverwriteLastReplica.With(r.LastCompleteReplica(pair), p.Off.Domain)
		return reasons.RepairRetriedOnly.With(repair.Failure, r.FormatTime(repair.RetryAt), why), repair.RetryAt
	case r.Now.Before(repair.RetryAt):
		return reasons.RepairRetried.With(repair.Failure, r.FormatTime(repair.RetryAt)), repair.RetryAt
	}
	return ft.Reason{}, time.Time{}
}

// whyReprotectionHeld returns why no guest can get a secondary now, or no reason. requested is true for a secondary that an
// operator has requested, which is delayed only by what would also delay an operator's plan.
func (n *Needs) whyReprotectionHeld(requested bool) ft.Reason {
	var why ft.Reason
	switch {
	case !n.State.HoldReason.IsZero():
		why = n.State.HoldReason
	case !requested && !n.State.Braking(n.Now).IsZero():
		why = n.State.Braking(n.Now)
	case !requested && n.MissesHost():
		why = reasons.HostNotDeclaredDead.With()
	case !requested && starts.UnderWay(n.Cluster):
		why = reasons.StartsComeFirst.With()
	default:
		return ft.Reason{}
	}
	if requested {
		return reasons.ProtectionDelayed.With(why)
	}
	return reasons.ReprotectionDelayed.With(why)
}

// planTerms are the constraints on a guest's next secondary. Guests with equal constraints can share one plan.
type planTerms struct {
	startedBy    string      // who is recorded as having started the plan
	onlyHost     ft.HostID   // if set, the only allowed destination
	isRejoin     bool        // true if onlyHost has a replica that rejoins after a takeover
	hasSet       bool        // true if the guest has a replica set
	mayRestart   bool        // true if the plan may restart the guest
	avoidedHosts []ft.HostID // the hosts on which earlier attempts have failed
	sparedHost   ft.HostID   // the host of the guest's last complete replica, which must not be overwritten
}

func (r *Repairer) planTerms(pair string) planTerms {
	request := r.requestedSpec(pair)
	terms := planTerms{startedBy: cmp.Or(request.By, ft.AutoBy), hasSet: r.PairNow(pair).Replicas > 0, mayRestart: request.Restart && r.Now.Sub(request.At) < restartPermissionTimeout}
	terms.sparedHost = r.LastCompleteReplica(pair)
	if avoid := r.State.Repairs[pair].Avoid; request.HostRequired { // the operator allows no other host
		terms.onlyHost = request.Host
	} else if host := r.rejoiningHost(pair, r.State.Repairs[pair]); host != "" {
		terms.onlyHost, terms.isRejoin = host, true
	} else if len(avoid) > 0 {
		terms.avoidedHosts = avoid
	}
	return terms
}

// planSecondaries plans secondaries for the first guest in due, and for all others with the same planTerms. The remaining
// guests follow in the next Step. If a plan is running, the new moves join it, because it may last for hours.
func (r *Repairer) planSecondaries(due []string) {
	terms, snapshot := r.planTerms(due[0]), movecapacity.Left(r.Round)
	due = slices.DeleteFunc(due, func(pair string) bool { return !reflect.DeepEqual(r.planTerms(pair), terms) })
	if terms.avoidedHosts != nil {
		snapshot = r.State.Avoiding(snapshot, due[0])
	}
	for i := range snapshot.Hosts {
		h := &snapshot.Hosts[i]
		h.Cordoned = h.Cordoned || h.Name == terms.sparedHost
	}
	o := planner.Options{Protect: planner.ProtectOptions{Only: true, Pairs: due, Host: terms.onlyHost, Restart: terms.mayRestart}, Preferred: map[string]ft.HostID{}}
	wanted := map[string]bool{}
	why := map[string]ft.Reason{}
	planned := map[string]bool{}
	for _, pair := range due {
		wanted[pair] = true
		if r.requestedSpec(pair).Host != "" {
			o.Preferred[pair] = r.requestedSpec(pair).Host
		}
	}
	plan, err := planner.Plan(snapshot, o)
	for i := range plan.Moves {
		plan.Moves[i].Auto = true
		planned[plan.Moves[i].Pair] = true
	}
	for _, u := range plan.Unresolved {
		why[u.Pair] = ft.Verbatim(u.Reason)
		if u.NoFurtherHost != "" {
			why[u.Pair] = reasons.NoHostForNextReplica.With(u.Replicas, r.PairNow(u.Pair).Wanted(), u.NoFurtherHost)
		}
		if terms.sparedHost != "" {
			why[u.Pair] = reasons.NoOtherHostForReplica.With(reasons.WouldOverwriteLastReplica.With(terms.sparedHost, snapshot.Called(u.Pair)))
			u.Reason = why[u.Pair].String()
		}
		if wanted[u.Pair] && !planned[u.Pair] && !terms.isRejoin {
			r.closeUnplacedRequest(u, terms.avoidedHosts)
		}
	}
	for _, pair := range due {
		switch repair := r.State.Repairs[pair]; {
		case planned[pair]:
		case terms.isRejoin:
			repair.Unfit = leader.WithHostAdded(repair.Unfit, terms.onlyHost)
			r.State.Repairs[pair] = repair
		default:
			r.State.Repairs[pair] = repair.AfterNoHostFound(r.Now, ft.FirstReason(why[pair], reasons.NoHostForReplica.With()))
		}
	}
	if err == nil && len(plan.Moves) > 0 {
		r.BeginRun(plan, wanted, ft.Run{By: terms.startedBy})
	}
}

// PairsLackingSecondary returns those of the given pairs that have lost a secondary and may get another.
func (n *Needs) PairsLackingSecondary(candidates map[string]bool) []string {
	out := []string{}
	for i := range n.View.Protected {
		if pairView := &n.View.Protected[i]; candidates[pairView.Pair] && n.LacksSecondary(pairView) {
			out = append(out, pairView.Pair)
		}
	}
	return out
}
