package leader

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/planner"
)

// In each Step, the leader plans a new secondary for every protected guest that is missing one. reprotect finds these guests
// and what each is waiting for, and planSecondaries runs the planner for those that are due. repair.go keeps the retry state.
//
// A guest gets its first secondary only through an operator's request, which is stored in the ledger (the replicated cluster
// state). A replica "rejoins" if a failover has outdated it and it is resynced in place. A guest has a replica set if more than
// one replica was ever requested for it; Pair.Replicas is zero otherwise.

// Reprotection configures how the leader replaces the lost secondaries of protected guests ([protect] in ftagent.toml).
type Reprotection struct {
	// Always makes the leader replace every lost secondary, in every mode. If it is false, shouldReplaceSecondary decides for
	// each guest.
	Always bool
	// RebuildAfter is how long a guest waits for the host of its replica to return, before it gets a replica elsewhere.
	RebuildAfter time.Duration
}

// reprotect plans a secondary for each guest that has lost one or for which one was requested, unless the guest is waiting for
// something. It ignores maintenance windows and the limit on moves per hour, because until the guest has a secondary, one more
// failure would take it down.
func (d *decision) reprotect() {
	var due, rejoining []string
	repairs := map[string]RepairState{}
	holdReasons := map[bool]string{false: d.whyReprotectionHeld(false), true: d.whyReprotectionHeld(true)} // by whether an operator has requested it
	for i := range d.view.Protected {
		pairView := &d.view.Protected[i]
		d.closeRequest(pairView)
		repair, keep := d.nextRepairState(pairView)
		if repair.NeedsSecondary {
			holdReason, rejoins := holdReasons[d.openRequest(pairView.Pair).Open()], d.rejoiningHost(pairView.Pair, repair) != ""
			if rejoins {
				holdReason = ""
			}
			repair.Held = holdReason != ""
			if !repair.Held {
				repair.ResyncsTo = d.plannedReplica(pairView.Pair)
			}
			repair.WaitReason, repair.Until = d.repairWaitReason(pairView.Pair, repair, holdReason)
			if repair.WaitReason == "" && rejoins {
				rejoining = append(rejoining, pairView.Pair)
			} else if repair.WaitReason == "" {
				due = append(due, pairView.Pair)
			}
		}
		if keep {
			repairs[pairView.Pair] = repair
		}
	}
	d.state.Repairs = repairs
	if len(rejoining) > 0 && !d.hasProposals() {
		d.planSecondaries(rejoining)
	} else if len(due) > 0 && !d.hasBegunRun && !d.hasActions() {
		d.planSecondaries(due)
	}
}

// canAddSecondary reports whether a guest has fewer secondaries than it should have, and its host could create one now.
func (d *decision) canAddSecondary(pairView *ft.PairView) bool {
	return missingSecondaries(d.pairNow(pairView.Pair)) > 0 && d.canChangeSecondaries(pairView)
}

// canChangeSecondaries reports whether a guest's host could create or remove a secondary now. It cannot if, for example, the guest's local
// disk has failed.
func (d *decision) canChangeSecondaries(pairView *ft.PairView) bool {
	p := d.pairNow(pairView.Pair)
	if p.Primary == nil || stateOf(d.view, p.Primary.Host) != ft.StateAlive {
		return false
	}
	_, restoring := d.state.Restoring[pairView.Pair]
	record := d.record(pairView.Pair)
	if restoring || record.FailoverInProgress() { // other work on the guest must end first
		return false
	}
	return p.Conflict == "" && !record.Diskless && !record.protectionEnded()
}

// hadSecondary reports whether a guest has had a secondary since its protection began. The first secondary is created only on
// request, because the request may name its host.
func (d *decision) hadSecondary(pairView *ft.PairView) bool {
	return hadSecondarySince(d.state.Ledger.FailoverRecord(pairView.Pair).LastKnown, pairView)
}

// hadSecondarySince implements hadSecondary for the guest's last known state.
func hadSecondarySince(lastKnown ft.LastKnownGuest, pairView *ft.PairView) bool {
	// Began and Ended are the guest's generations (replica numbers) when its protection last began and ended.
	return pairView.Protection.Generation > max(lastKnown.BeganGeneration, lastKnown.EndedGeneration)
}

// lacksSecondary reports whether a guest has lost a secondary, and may get another.
func (d *decision) lacksSecondary(pairView *ft.PairView) bool {
	return d.canAddSecondary(pairView) && d.hadSecondary(pairView) && d.pairNow(pairView.Pair).Suspended == ""
}

// shouldReplaceSecondary reports whether the leader should replace a guest's lost secondary without a request. If protect.restore is off, it
// does so only in an automatic mode, or if no new placement is needed: the outdated replica still exists, or replication was
// only suspended.
func (d *decision) shouldReplaceSecondary(pairView *ft.PairView) bool {
	if ft.IsSelftest(pairView.UUID) { // the self-test requests each replica itself, so that it stays on the hosts that it was given
		return false
	}
	s := d.state.Settings
	isAutomatic := s.Auto.On || s.Failover.Mode == FailoverAuto
	if s.Reprotect.Always || isAutomatic || pairView.Resync {
		return true
	}
	former := d.pairNow(pairView.Pair).Former
	isOldReplica := func(s reportedInstance) bool {
		if s.host.Host != former || !isReporting(s.host) {
			return false
		}
		return s.guest.IsReplica() && s.storedState() != ft.FormerPrimary
	}
	return slices.ContainsFunc(d.instances(pairView.Pair), isOldReplica) && whyClosed(hostByName(d.view, former), former) == ""
}

// plannedReplica returns the host on which the running plan will create a mirrored guest's next replica, or an empty string.
func (d *decision) plannedReplica(pair string) ft.HostID {
	if !d.inRun(pair) || !d.pairNow(pair).Mechanism.Has(ft.DiskReplica) {
		return ""
	}
	if i := d.run.NewReplica(pair); i >= 0 {
		return d.run.Plan.Moves[i].To
	}
	return ""
}

// repairWaitReason describes what a guest with a missing secondary is waiting for, or returns an empty string if it can be
// planned for now. The time is the end of the wait, or zero if that is unknown. holdReason is the result of whyReprotectionHeld.
func (d *decision) repairWaitReason(pair string, repair RepairState, holdReason string) (string, time.Time) {
	rebuildAt := repair.AwaySince.Add(d.state.Settings.Reprotect.RebuildAfter)
	p, awaited := d.pairNow(pair), d.awaitedHost(pair, repair)
	withinRebuildDelay := awaited != "" && d.now.Before(rebuildAt)
	switch metadata := findInstance(d.instances(pair), *p.Primary).metadata(); {
	case repair.ResyncsTo != "":
		return fmt.Sprintf("resyncing to %s next", repair.ResyncsTo), time.Time{}
	case d.inRun(pair):
		return cmp.Or(holdReason, "it gets a "+phrase.Secondary(p.Mechanism)+" in plan "+d.run.Plan.ID), time.Time{}
	case d.mayHaveJustStarted(pair):
		return "its replica has just been outdated, and its host has not reported why", time.Time{}
	case len(p.Secondaries) > 0 && metadata.Uncompared:
		return fmt.Sprintf("it gets its next replica when the one on %s has been compared", metadata.Peer.Host), time.Time{}
	case d.awaitedMaintenanceHost(p) != "" && !d.openRequest(pair).Open():
		return fmt.Sprintf("it is waiting for the maintenance of %s to finish", d.awaitedMaintenanceHost(p)), time.Time{}
	case withinRebuildDelay && !d.openRequest(pair).Open() && d.rejoiningHost(pair, repair) == "":
		return fmt.Sprintf("it is waiting for %s until %s, and will then get a replica on another host", awaited, d.formatTime(rebuildAt)), rebuildAt
	case holdReason != "":
		return holdReason, time.Time{}
	case d.now.Before(repair.RetryAt) && repair.NoHostReason != "":
		return repair.NoHostReason, time.Time{}
	case d.now.Before(repair.RetryAt) && d.lastCompleteReplica(pair) != "":
		return fmt.Sprintf("%s; the leader will retry at %s, because %s", repair.Failure, d.formatTime(repair.RetryAt), overwriteRefusalText(p.Off.Domain, d.lastCompleteReplica(pair))), repair.RetryAt
	case d.now.Before(repair.RetryAt):
		return fmt.Sprintf("%s; the leader will retry at %s", repair.Failure, d.formatTime(repair.RetryAt)), repair.RetryAt
	}
	return "", time.Time{}
}

// whyReprotectionHeld returns why no guest can get a secondary now, or an empty string. requested is true for a secondary that an
// operator has requested, which is delayed only by what would also delay an operator's plan.
func (d *decision) whyReprotectionHeld(requested bool) string {
	var why string
	switch {
	case d.state.HoldReason != "":
		why = d.state.HoldReason
	case !requested && d.state.Braking(d.now) != "":
		why = d.state.Braking(d.now)
	case !requested && d.missesHost():
		why = "a host is not responding, but has not been declared dead yet"
	case !requested && d.startsGuests():
		why = "guests that are down are started first"
	default:
		return ""
	}
	if requested {
		return "it will be protected later (" + why + ")"
	}
	return "it will be protected again later (" + why + ")"
}

// inRun reports whether the running plan still has a move for a pair.
func (d *decision) inRun(pair string) bool {
	if d.unfinished == nil && d.run != nil {
		d.unfinished = map[string]bool{}
		for i, m := range d.run.Plan.Moves {
			d.unfinished[m.Pair] = d.unfinished[m.Pair] || !d.run.Moves[i].Phase.Ended()
		}
	}
	return d.unfinished[pair]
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

func (d *decision) planTerms(pair string) planTerms {
	request := d.requestedSpec(pair)
	terms := planTerms{startedBy: cmp.Or(request.By, ft.AutoBy), hasSet: d.pairNow(pair).Replicas > 0, mayRestart: request.Restart && d.now.Sub(request.At) < restartPermissionTimeout}
	terms.sparedHost = d.lastCompleteReplica(pair)
	if avoid := d.state.Repairs[pair].Avoid; request.HostRequired { // the operator allows no other host
		terms.onlyHost = request.Host
	} else if host := d.rejoiningHost(pair, d.state.Repairs[pair]); host != "" {
		terms.onlyHost, terms.isRejoin = host, true
	} else if len(avoid) > 0 {
		terms.avoidedHosts = avoid
	}
	return terms
}

// planSecondaries plans secondaries for the first guest in due, and for all others with the same planTerms. The remaining
// guests follow in the next Step. If a plan is running, the new moves join it, because it may last for hours.
func (d *decision) planSecondaries(due []string) {
	terms, snapshot := d.planTerms(due[0]), d.capacityLeft()
	due = slices.DeleteFunc(due, func(pair string) bool { return !reflect.DeepEqual(d.planTerms(pair), terms) })
	if terms.avoidedHosts != nil {
		snapshot = d.state.Avoiding(snapshot, due[0])
	}
	for i := range snapshot.Hosts {
		h := &snapshot.Hosts[i]
		h.Cordoned = h.Cordoned || h.Name == terms.sparedHost
	}
	o := planner.Options{Protect: planner.ProtectOptions{Only: true, Pairs: due, Host: terms.onlyHost, Restart: terms.mayRestart}, Preferred: map[string]ft.HostID{}}
	wanted := map[string]bool{}
	why := map[string]string{}
	planned := map[string]bool{}
	for _, pair := range due {
		wanted[pair] = true
		if d.requestedSpec(pair).Host != "" {
			o.Preferred[pair] = d.requestedSpec(pair).Host
		}
	}
	plan, err := planner.Plan(snapshot, o)
	for i := range plan.Moves {
		plan.Moves[i].Auto = true
		planned[plan.Moves[i].Pair] = true
	}
	for _, u := range plan.Unresolved {
		if terms.sparedHost != "" {
			u.Reason = "no other host can take its replica, and " + overwriteRefusalText(snapshot.Called(u.Pair), terms.sparedHost)
		}
		why[u.Pair] = u.Reason
		if wanted[u.Pair] && !planned[u.Pair] && !terms.isRejoin {
			d.closeUnplacedRequest(u, terms.avoidedHosts)
		}
	}
	for _, pair := range due {
		switch repair := d.state.Repairs[pair]; {
		case planned[pair]:
		case terms.isRejoin:
			repair.Unfit = withHostAdded(repair.Unfit, terms.onlyHost)
			d.state.Repairs[pair] = repair
		default:
			d.state.Repairs[pair] = repair.afterNoHostFound(d.now, cmp.Or(why[pair], "no host can take its replica"))
		}
	}
	if err == nil && len(plan.Moves) > 0 {
		d.beginRun(plan, wanted, ft.Run{By: terms.startedBy})
	}
}

// pairsLackingSecondary returns those of the given pairs that have lost a secondary and may get another.
func (d *decision) pairsLackingSecondary(candidates map[string]bool) []string {
	out := []string{}
	for i := range d.view.Protected {
		if pairView := &d.view.Protected[i]; candidates[pairView.Pair] && d.lacksSecondary(pairView) {
			out = append(out, pairView.Pair)
		}
	}
	return out
}
