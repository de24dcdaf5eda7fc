package rules

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// A standing rule protects every guest whose name matches a pattern. Follow decides what the leader must do for these
// rules, and package control submits the operations. The ledger (the replicated cluster state) records a stage for each matching
// guest. The guest is first waiting, and then copying until it has its first replica, after which the record is removed. It is
// refused if its operation was refused or has failed, and exempt if an operator has unprotected it.

const (
	// exemptionsKept is the number of remembered guests above which the exemptions of guests that no host has are dropped.
	exemptionsKept = 4096
	// planningTimeout is how long a newly begun protection counts against the limit on copies, even if no plan has a move for it
	// yet.
	planningTimeout = 30 * time.Second
	// RecheckDelay is the delay before a guest that cannot be protected is checked again. It can be short, because a check
	// changes and stores nothing.
	RecheckDelay = time.Minute
	// ruleRetryDelay is the delay after a copy that has failed for good, after a cancellation, and after repeated failures.
	ruleRetryDelay = 30 * time.Minute
)

// RuleWork is the work that the standing rules require of the leader now.
type RuleWork struct {
	// GuestChanges update the ledger's records of the guests that match a rule.
	GuestChanges []ledger.RuleGuestChange
	// Due are the guests whose protection may begin. At most Capacity of them may begin now, and the others stay unprotected
	// until their turn.
	Due      []Match
	Capacity int
	// Unrequested are the protections that have begun without a request for replicas, and whose operation was lost.
	Unrequested []Match
	// Failed are the protections that have no replica, and for which nothing is done any more. They are undone.
	Failed []Failure
}

// Failure is a protection that a rule has begun in vain.
type Failure struct {
	UUID      string
	Requested time.Time        // Requested is the time of the latest request for the guest's replicas.
	Refusal   ledger.RuleGuest // Refusal is the guest's record once the protection is undone.
}

// Refusal returns the record of a guest that a rule cannot protect. The faults of a rule's requests do not begin with "cannot be
// protected", because the status says that itself.
func Refusal(at ft.HostID, since time.Time, fault *ft.Fault) ledger.RuleGuest {
	return ledger.RuleGuest{Stage: ft.RuleRefused, Host: at, Since: since, Why: fault.Text, Remedy: fault.Hint}
}

// Follow decides what to do for the standing rules. Like Step, it may be repeated without harm. The ledger's tasks
// must include those that are only in the leader's memory.
func Follow(now time.Time, s leader.State, v *ft.View) RuleWork {
	w := ruleWork{Round: round.Begin(now, s, v)}
	w.Capacity = max(1, v.Snapshot.Policy.Limits.Cluster)
	w.failures = map[string][]ledger.Task{}
	for _, task := range s.Ledger.Tasks {
		switch {
		case task.By != ft.RuleBy:
		case task.Running():
			stage := s.Ledger.RuleGuests[task.UUID].Stage
			w.Capacity -= leader.OneIf(stage == ft.RuleWaiting || stage == ft.RuleRefused) // followCopy counts the later stage.
		case task.Error != nil && task.Error.Cause != ft.CauseReplaced:
			w.failures[task.UUID] = append(w.failures[task.UUID], task)
		}
	}
	covered := map[string]bool{}
	for _, m := range NewMatcher(w.Cluster).Matches() {
		if m.LeftOut.IsZero() {
			covered[m.Guest.UUID] = true
			w.followMatch(m)
		}
	}
	w.followOthers(covered)
	return w.RuleWork
}

// ruleWork is the state of one call of Follow.
type ruleWork struct {
	*round.Round
	RuleWork
	failures map[string][]ledger.Task // failures has the rules' operations that have failed or were cancelled, by the guest's UUID.
}

func (w *ruleWork) isClaimed(uuid string) bool {
	return ledger.TaskHolding(w.State.Ledger.Tasks, uuid) != nil
}

// lastFailure returns the refusal that results from a guest's latest operation. It returns false unless that operation has failed
// in the guest's present stage.
func (w *ruleWork) lastFailure(uuid string) (ledger.RuleGuest, bool) {
	all, recorded := w.failures[uuid], w.State.Ledger.RuleGuests[uuid]
	if len(all) == 0 {
		return recorded, false
	}
	last := all[len(all)-1]
	refusal := Refusal(recorded.Host, last.Ended, last.Error.Fault())
	refusal.Retry = last.Ended.Add(RecheckDelay)
	// Each operation adds events and displaces an older task, so only one early retry is allowed.
	isRepeated := len(all) > 1 && last.At.Sub(all[len(all)-2].Ended) < 2*ruleRetryDelay
	if isRepeated || last.Error.Cause == ft.CauseCancelled {
		refusal.Retry = last.Ended.Add(ruleRetryDelay)
	}
	isRecorded := recorded.Stage == ft.RuleRefused && last.Ended.Equal(recorded.Since)
	return refusal, recorded.Stage != "" && !isRecorded && !last.Ended.Before(recorded.Since)
}

func (w *ruleWork) recordGuest(uuid string, next ledger.RuleGuest) {
	w.GuestChanges = append(w.GuestChanges, ledger.RuleGuestChange{UUID: uuid, Was: w.State.Ledger.RuleGuests[uuid].Stage, Is: next})
}

func (w *ruleWork) forgetGuest(uuid string) { w.recordGuest(uuid, ledger.RuleGuest{}) }

// followMatch takes the next step for a guest that a rule is to protect.
func (w *ruleWork) followMatch(m Match) {
	refusal, hasFailed := w.lastFailure(m.Guest.UUID)
	switch recorded := m.Recorded; {
	case w.isClaimed(m.Guest.UUID):
	case hasFailed:
		w.recordGuest(m.Guest.UUID, refusal)
	case recorded.Stage == "", recorded.Stage == ft.RuleCopying: // RuleCopying here means that the guest's protection was undone
		w.recordGuest(m.Guest.UUID, ledger.RuleGuest{Stage: ft.RuleWaiting, Host: m.Host, Since: w.Now})
	case recorded.Host != m.Host:
		recorded.Host = m.Host
		w.recordGuest(m.Guest.UUID, recorded)
	case NewMatcher(w.Cluster).WhyWaits(m).IsZero():
		w.Due = append(w.Due, m)
	}
}

// followOthers takes the next step for the guests that the ledger has a stage for, except the covered ones, which followMatch
// has handled.
func (w *ruleWork) followOthers(covered map[string]bool) {
	remembered := w.State.Ledger.RuleGuests
	exists, unpaired := map[string]bool{}, NewMatcher(w.Cluster).unpairedGuests()
	for s := range reported.AllDomains(w.View) {
		exists[s.Guest.UUID] = true
	}
	allReported := !slices.ContainsFunc(w.View.Hosts, func(h ft.HostView) bool { return !h.Known })
	dropsExemptions := allReported && len(remembered) > exemptionsKept
	for _, uuid := range slices.Sorted(maps.Keys(remembered)) {
		switch recorded := remembered[uuid]; {
		case covered[uuid]:
		case recorded.Stage == ft.RuleExempt:
			if dropsExemptions && !exists[uuid] {
				w.forgetGuest(uuid)
			} else if domain, isReported := unpaired[uuid]; isReported {
				w.rememberExempt(recorded, domain)
			}
		case w.IsForgotten(recorded.Host):
			w.forgetGuest(uuid)
		case recorded.Stage == ft.RuleCopying:
			w.followCopy(uuid, recorded)
		case reported.IsReporting(w.View.Host(recorded.Host)) && !w.isBeingUndone(uuid):
			w.forgetGuest(uuid)
		}
	}
}

// rememberExempt records the name and the host of an exempt guest, if they have changed.
func (w *ruleWork) rememberExempt(recorded ledger.RuleGuest, domain reported.Instance) {
	if recorded.Name != domain.Guest.Name || recorded.Host != domain.Host.Host {
		recorded.Name, recorded.Host = domain.Guest.Name, domain.Host.Host
		w.recordGuest(domain.Guest.UUID, recorded)
	}
}

// isBeingUndone reports whether a guest still has the metadata of a protection that has ended.
func (w *ruleWork) isBeingUndone(uuid string) bool {
	record, stored := w.State.Ledger.StoredGuest(uuid)
	return stored && !record.Spec.Protected && w.Index().CurrentPrimary(record).IsReported()
}

// followCopy watches a protection that a rule has begun, until the guest has had a replica or an operator has taken over.
func (w *ruleWork) followCopy(uuid string, recorded ledger.RuleGuest) {
	l := &w.State.Ledger
	record, _ := l.StoredGuest(uuid)
	request := l.Request(record.Pair)
	requested := !request.At.Before(recorded.Since) // an older request is that of an earlier protection
	refusal, hasFailed := w.lastFailure(uuid)
	switch {
	case record.Spec.Protected && (!requested || request.By == ft.RuleBy):
	case !record.Spec.Protected && w.isClaimed(uuid): // The operation has undone the protection, and its result follows.
		return
	case !record.Spec.Protected && hasFailed:
		w.recordGuest(uuid, refusal)
		return
	default:
		w.forgetGuest(uuid)
		return
	}
	if w.InRun(record.Pair) || w.Ago(recorded.Since) < planningTimeout {
		w.Capacity--
	}
	primary := w.Index().CurrentPrimary(record)
	if !primary.IsReported() || !reported.IsReporting(primary.Host) {
		return
	}
	rule, matches := l.Rules.For(primary.Guest.Name)
	switch {
	case primary.StoredState().HasReplica(), record.PrimaryHost != recorded.Host:
		w.forgetGuest(uuid)
	case requested && (!matches || request.State == ft.RequestMet): // removing a rule does not unprotect any guest
		w.forgetGuest(uuid)
	case w.isClaimed(uuid), w.InRun(record.Pair), requested && request.Open():
	case requested:
		ended := ledger.RuleGuest{Stage: ft.RuleRefused, Host: recorded.Host, Since: w.Now, Why: request.Why, Remedy: request.Remedy, Retry: w.Now.Add(ruleRetryDelay)}
		w.Failed = append(w.Failed, Failure{UUID: uuid, Requested: request.At, Refusal: ended})
	case hasFailed:
		w.Failed = append(w.Failed, Failure{UUID: uuid, Requested: request.At, Refusal: refusal})
	case w.PauseText().IsZero():
		w.Unrequested = append(w.Unrequested, Match{Rule: rule, Host: record.PrimaryHost, Guest: *primary.Guest, Recorded: recorded})
	}
}
