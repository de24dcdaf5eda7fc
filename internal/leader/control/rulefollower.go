package control

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/rules"
	"ftagent/internal/leader/view"
)

// checksPerRound is the maximum number of guests that are checked in one round, which runs every leader.LookEvery. Each check costs
// a plan and requests to hosts.
const checksPerRound = 16

// ruleFollower applies the standing rules, which protect guests automatically by their names. It executes what
// rules.Follow decides while this host leads. It has to wait for hosts, so it runs separately from the leader's steps.
//
// For each matching guest it submits the operation of "ftctl protect". If that has ended without a replica, it ends the protection
// again. The ledger (the replicated cluster state) stores the stage that each guest has reached, and why a guest was refused.
type ruleFollower struct {
	*Controller
	checkedAt map[string]time.Time // checkedAt maps the UUID of each guest that is due for protection to when it was last checked.
}

// followRules runs a ruleFollower until ctx ends.
func (l *Controller) followRules(ctx context.Context) error {
	f := ruleFollower{Controller: l, checkedAt: map[string]time.Time{}}
	for clock.Sleep(ctx, leader.LookEvery) == nil {
		if !l.Leading() || l.Recovering.Load() {
			continue
		}
		if err := f.runRound(ctx); err != nil && ctx.Err() == nil {
			l.log.Warn().Err(err).Msg("the standing rules could not be applied completely: trying again")
		}
	}
	return nil
}

// runRound does the work that is currently due for the standing rules. It continues after an error, and returns all errors.
func (f ruleFollower) runRound(ctx context.Context) error {
	committed := f.Voter.Ledger()
	if len(committed.Rules)+len(committed.RuleGuests) == 0 {
		return nil
	}
	tasks, err := f.Operations.Tasks()
	if err != nil {
		return err
	}
	committed = f.Voter.Ledger() // The ledger must not be older than the results of the tasks.
	committed.Tasks = tasks
	work := rules.Follow(time.Now(), f.StateWith(committed), new(f.View()))
	var errs []error
	if len(work.GuestChanges) > 0 {
		errs = append(errs, f.writeRules(ctx, ledger.RuleChange{GuestChanges: work.GuestChanges}, ft.AuditInfo{}))
	}
	for _, match := range work.Unrequested {
		if fault := f.submit(ctx, match); fault != nil && fault.Code != ft.FaultUnavailable {
			errs = append(errs, f.recordRefusal(ctx, match, fault))
		}
	}
	for _, failure := range work.Failed {
		errs = append(errs, f.undoProtection(ctx, failure))
	}
	for _, match := range f.selectGuestsToCheck(work.Due) {
		if work.Capacity <= 0 {
			break
		}
		f.checkedAt[match.Guest.UUID] = time.Now()
		if fault := f.submit(ctx, match); fault != nil {
			errs = append(errs, f.recordRefusal(ctx, match, fault))
			continue
		}
		work.Capacity--
	}
	return errors.Join(errs...)
}

// selectGuestsToCheck selects the guests to check in this round. Guests that were never checked come first, so that guests that keep being
// refused do not delay the others.
func (f ruleFollower) selectGuestsToCheck(due []rules.Match) []rules.Match {
	isDue := map[string]bool{}
	for _, match := range due {
		isDue[match.Guest.UUID] = true
	}
	maps.DeleteFunc(f.checkedAt, func(uuid string, _ time.Time) bool { return !isDue[uuid] })
	due = slices.DeleteFunc(due, func(m rules.Match) bool { return time.Since(f.checkedAt[m.Guest.UUID]) < rules.RecheckDelay })
	slices.SortStableFunc(due, func(a, b rules.Match) int { return f.checkedAt[a.Guest.UUID].Compare(f.checkedAt[b.Guest.UUID]) })
	return due[:min(len(due), checksPerRound)]
}

// submit submits the operation that protects a guest, and returns its refusal, or nil.
func (f ruleFollower) submit(ctx context.Context, match rules.Match) *ft.Fault {
	match.Rule.Replicas = cmp.Or(match.Rule.Replicas, f.defaultReplicas())
	return f.Operations.ProtectByRule(ctx, match.Rule, match.Guest)
}

// checkRuleApplies returns an error if a standing rule must not begin the protection of a guest.
func (l *Controller) checkRuleApplies(v *ft.View, host ft.HostID, g ft.Guest) error {
	if stage := l.Voter.Ledger().RuleGuests[g.UUID].Stage; stage != ft.RuleWaiting && stage != ft.RuleRefused {
		return errRuleOvertaken
	}
	if fault := checkMatch(v, rules.Match{Host: host, Guest: g}); fault != nil {
		fault.Code = ft.FaultRefused
		return fault
	}
	return nil
}

// errRuleOvertaken is ledger.ErrRuleOvertaken as the result of a request.
var errRuleOvertaken = reasons.RuleOvertaken.With().Fault(ft.FaultRefused).WithCause(ft.CauseReplaced).Unapplied()

// pairOfMatch returns the pair that a guest would become under its rule.
func pairOfMatch(v *ft.View, names lookup.PairNames, match rules.Match) ft.Pair {
	pair := plannedPair(names.NameFor(match.Guest), match.Host, match.Guest.CountedAs(ft.MechanismMirror), wire.ProtectAllRequest{Kind: ft.MechanismMirror})
	pair.Namesakes = view.Namesakes(v, pair)
	pair.Priority = match.Rule.Priority
	pair.AllowedHosts = match.Rule.AllowedHosts
	return pair
}

// checkMatch returns why a rule cannot protect a guest, as far as the view shows without asking any host. It returns nil if the
// view shows no obstacle.
func checkMatch(v *ft.View, match rules.Match) *ft.Fault {
	if host := v.Host(match.Host); host != nil && host.Unsupported {
		return wire.Unsupported(match.Host)
	}
	if match.Guest.PairError != "" {
		return reasons.MetadataUnreadable.With().Fault(ft.FaultFailed)
	}
	if p := ft.PairByName(v.Snapshot.Pairs, match.Guest.Name); p != nil && !p.Mechanism.IsMirroredOrCOLO() {
		return reasons.NamedLikeReplicatedPair.With().Fault(ft.FaultFailed)
	}
	for i := range v.Hosts {
		host := &v.Hosts[i]
		isNamesake := func(g ft.Guest) bool { return g.Name == match.Guest.Name && g.State.Active() && !isReplica(&g) }
		if host.Host != match.Host && slices.ContainsFunc(host.Guests, isNamesake) {
			return reasons.NamesakeRunning.With(host.Host).Fault(ft.FaultFailed)
		}
	}
	return nil
}

// recordRefusal stores in the ledger why a guest's operation was refused, unless the same reason is already stored. It undoes a
// protection that the operation should have completed.
func (f ruleFollower) recordRefusal(ctx context.Context, match rules.Match, fault *ft.Fault) error {
	refusal := rules.Refusal(match.Host, time.Now(), fault)
	switch {
	case fault.Cause == ft.CauseReplaced, fault.Cause == ft.CauseInProgress: // An operator has acted first.
		return nil
	case match.Recorded.Stage == ft.RuleCopying:
		return f.undoProtection(ctx, rules.Failure{UUID: match.Guest.UUID, Requested: match.Recorded.Since, Refusal: refusal})
	case refusal.Why == match.Recorded.Why:
		return nil
	}
	return f.writeGuestChange(ctx, ledger.RuleGuestChange{UUID: match.Guest.UUID, Was: match.Recorded.Stage, Is: refusal})
}

// undoProtection ends the protection of a guest that did not get its first replica, and schedules another attempt. The leader's steps
// then remove the guest's metadata. The operation cannot do this itself, because it may have been cancelled or lost.
func (f ruleFollower) undoProtection(ctx context.Context, failure rules.Failure) error {
	committed := f.Voter.Ledger()
	record, _ := committed.StoredGuest(failure.UUID)
	if committed.Request(record.Pair).At.After(failure.Requested) { // An operator has made a newer request.
		return nil
	}
	if err := f.endProtection(ctx, new(f.View()), record.Pair); err != nil {
		return err
	}
	return f.writeGuestChange(ctx, ledger.RuleGuestChange{UUID: failure.UUID, Was: ft.RuleCopying, Is: failure.Refusal})
}

func (f ruleFollower) writeGuestChange(ctx context.Context, change ledger.RuleGuestChange) error {
	return f.writeRules(ctx, ledger.RuleChange{GuestChanges: []ledger.RuleGuestChange{change}}, ft.AuditInfo{})
}
