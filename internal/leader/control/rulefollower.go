package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

const (
	// recheckDelay is the delay before a guest that cannot be protected is checked again. It can be short, because a check
	// changes nothing.
	recheckDelay = time.Minute
	// copyRetryDelay is the delay before a guest is tried again after its first copy has failed for good, or an operator has
	// cancelled the copy.
	copyRetryDelay = 30 * time.Minute
	// checksPerRound is the maximum number of guests that are checked in one round, which runs every leader.LookEvery. Each
	// check costs a plan and requests to hosts.
	checksPerRound = 16
)

// ruleFollower applies the standing rules, which protect guests automatically by their names. It executes what
// leader.FollowRules decides while this host leads. It has to wait for hosts, so it runs separately from the leader's steps.
//
// For each matching guest it does what "ftctl protect" does: it makes the guest the primary of a new pair, and requests
// replicas. If the first replica cannot be created, it ends the protection again. The ledger (the replicated cluster state)
// stores the stage that each guest has reached, and why a guest was refused.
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
	work := leader.FollowRules(time.Now(), f.stateWith(committed), new(f.View()))
	var errs []error
	if len(work.GuestChanges) > 0 {
		errs = append(errs, f.writeRules(ctx, ledger.RuleChange{GuestChanges: work.GuestChanges}, ft.AuditInfo{}))
	}
	for _, p := range work.Unrequested {
		errs = append(errs, f.requestReplicas(ctx, p.Request.Pair, p.Rule))
	}
	for _, p := range work.Failed {
		errs = append(errs, f.undoProtection(ctx, p))
	}
	for _, match := range f.selectGuestsToCheck(work.Due) {
		if work.Capacity <= 0 {
			break
		}
		f.checkedAt[match.Guest.UUID] = time.Now()
		pair, err := f.protectByRule(ctx, match)
		if err != nil {
			errs = append(errs, f.recordRefusal(ctx, match, err))
			continue
		}
		work.Capacity--
		errs = append(errs, f.requestReplicas(ctx, pair, match.Rule))
	}
	return errors.Join(errs...)
}

// selectGuestsToCheck selects the guests to check in this round. Guests that were never checked come first, so that guests that keep being
// refused do not delay the others.
func (f ruleFollower) selectGuestsToCheck(due []leader.RuleMatch) []leader.RuleMatch {
	isDue := map[string]bool{}
	for _, match := range due {
		isDue[match.Guest.UUID] = true
	}
	maps.DeleteFunc(f.checkedAt, func(uuid string, _ time.Time) bool { return !isDue[uuid] })
	due = slices.DeleteFunc(due, func(m leader.RuleMatch) bool { return time.Since(f.checkedAt[m.Guest.UUID]) < recheckDelay })
	slices.SortStableFunc(due, func(a, b leader.RuleMatch) int { return f.checkedAt[a.Guest.UUID].Compare(f.checkedAt[b.Guest.UUID]) })
	return due[:min(len(due), checksPerRound)]
}

// protectByRule protects a guest on behalf of a rule, and returns the name of the new pair. Unlike an operator's Protect, a rule never
// restarts or migrates a guest, and never deletes data to free up space.
func (f ruleFollower) protectByRule(ctx context.Context, match leader.RuleMatch) (string, error) {
	v := f.View()
	if fault := checkMatch(&v, match); fault != nil {
		return "", fault
	}
	request := wire.ProtectRequest{Kind: ft.MechanismMirror, By: leader.RuleBy, Rule: match.Rule.Pattern}
	request.Hosts = wire.InheritedHosts(match.Rule.Hosts())
	pair := pairOfMatch(&v, newPairNames(&v), match)
	spec, err := f.checkProtectable(ctx, &v, pair, "")
	if err != nil {
		return "", err
	}
	if spec.Restart {
		return "", &ft.Fault{Text: "it needs a new QEMU process, because " + spec.Why, Hint: "ftctl protect " + text.Shell(match.Guest.Name) + " --kind mirror --restart"}
	}
	if err := checkPlacement(&v, pair, ""); err != nil {
		return "", err
	}
	// The guest's stage has changed in the meantime, for example because an operator has exempted it.
	if f.Voter.Ledger().RuleGuests[match.Guest.UUID].Stage != match.Recorded.Stage {
		return "", ledger.ErrRuleOvertaken
	}
	return pair.Name, f.makePrimary(ctx, &v, wire.Protecting{Pair: pair.Name, Kind: request.Kind, Host: match.Host}, match.Guest, request)
}

// pairOfMatch returns the pair that a guest would become under its rule.
func pairOfMatch(v *ft.View, names pairNames, match leader.RuleMatch) ft.Pair {
	pair := plannedPair(names.nameFor(match.Guest), match.Host, match.Guest.CountedAs(ft.MechanismMirror), wire.ProtectAllRequest{Kind: ft.MechanismMirror})
	pair.Namesakes = leader.Namesakes(v, pair)
	pair.Priority = match.Rule.Priority
	pair.AllowedHosts = match.Rule.AllowedHosts
	return pair
}

// checkMatch returns why a rule cannot protect a guest, as far as the view shows without asking any host. It returns nil if the
// view shows no obstacle.
func checkMatch(v *ft.View, match leader.RuleMatch) *ft.Fault {
	if host := v.Host(match.Host); host != nil && host.Unsupported {
		return wire.Unsupported(match.Host)
	}
	if match.Guest.PairError != "" {
		return &ft.Fault{Text: "its metadata is malformed", Hint: "correct or remove it with virsh edit"}
	}
	if p := ft.PairByName(v.Snapshot.Pairs, match.Guest.Name); p != nil && !p.Mechanism.IsMirroredOrCOLO() {
		return &ft.Fault{Text: "a replicated pair has the same name", Hint: "rename the guest"}
	}
	for i := range v.Hosts {
		host := &v.Hosts[i]
		isNamesake := func(g ft.Guest) bool { return g.Name == match.Guest.Name && g.State.Active() && !isReplica(&g) }
		if host.Host != match.Host && slices.ContainsFunc(host.Guests, isNamesake) {
			return &ft.Fault{Text: fmt.Sprintf("a guest with the same name is running on %s", host.Host), Hint: "rename one"}
		}
	}
	return nil
}

// requestReplicas commits a request for replicas with the settings of a pair's rule. From then on, leader.Step plans and paces the
// copies like any others.
func (f ruleFollower) requestReplicas(ctx context.Context, pair string, rule ft.StandingRule) error {
	spec := ft.ReplicaSpec{Pair: pair, Count: cmp.Or(rule.Replicas, f.defaultReplicas())}
	e := ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: leader.RuleBy}, Specs: []ft.ReplicaSpec{spec}}
	if rule.Priority != 0 {
		e.Starts = []ft.StartChange{{Pair: pair, Start: ft.StartOrder{Priority: rule.Priority}}}
	}
	return f.Write(ctx, e)
}

// recordRefusal stores in the ledger why a rule cannot protect a guest, unless the same reason is already stored.
func (f ruleFollower) recordRefusal(ctx context.Context, match leader.RuleMatch, refusal error) error {
	stored := f.Voter.Ledger().RuleGuests[match.Guest.UUID]
	if errors.Is(refusal, ledger.ErrRuleOvertaken) || stored.Stage == "" || stored.Stage == ft.RuleExempt {
		return nil
	}
	// If the protection has begun despite the error, the next round continues with it.
	if record, _ := new(f.Voter.Ledger()).StoredGuest(match.Guest.UUID); record.Spec.Protected {
		return refusal
	}
	refused := ledger.RuleGuest{Stage: ft.RuleRefused, Host: match.Host, Since: time.Now(), Why: refusal.Error()}
	if fault, ok := errors.AsType[*ft.Fault](refusal); ok {
		refused.Why = fault.Text
		refused.Remedy = fault.Hint
	}
	refused.Why = strings.TrimPrefix(refused.Why, match.Guest.Name+" cannot be protected: ") // The status adds these words itself.
	if refused.Why == stored.Why {
		return nil
	}
	return f.writeGuestChange(ctx, ledger.RuleGuestChange{UUID: match.Guest.UUID, Was: stored.Stage, Is: refused})
}

// undoProtection ends the protection of a guest that did not get its first replica, and schedules another attempt. The leader's steps
// then remove the guest's metadata.
func (f ruleFollower) undoProtection(ctx context.Context, p leader.RuleProtection) error {
	if newest := new(f.Voter.Ledger()).Request(p.Request.Pair); !newest.At.Equal(p.Request.At) { // An operator has made a newer request.
		return nil
	}
	if err := f.endProtection(ctx, new(f.View()), p.Request.Pair); err != nil {
		return err
	}
	now := time.Now()
	refused := ledger.RuleGuest{Stage: ft.RuleRefused, Host: p.Host, Since: now, Why: p.Request.Why, Remedy: p.Request.Remedy, Retry: now.Add(copyRetryDelay)}
	if p.Request.State == ft.RequestUnplaced { // Nothing was copied, so another attempt is cheap.
		refused.Retry = now.Add(recheckDelay)
	}
	return f.writeGuestChange(ctx, ledger.RuleGuestChange{UUID: p.UUID, Was: ft.RuleCopying, Is: refused})
}

func (f ruleFollower) writeGuestChange(ctx context.Context, change ledger.RuleGuestChange) error {
	return f.writeRules(ctx, ledger.RuleChange{GuestChanges: []ledger.RuleGuestChange{change}}, ft.AuditInfo{})
}
