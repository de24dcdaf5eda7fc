package ledger

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// The ledger stores each guest's latest failback, and what an automatic failback must know about earlier failures of guests and
// hosts.

// FailbackChange opens or ends the failback of a guest.
type FailbackChange struct {
	Pair string `json:"pair"`
	UUID string `json:"uuid"`
	// Failback is the new value. To open a failback, only State, To and Auto are needed. To end one, it must be based on the
	// stored value.
	Failback ft.Failback `json:"failback"`
}

// EndFailback returns the change that ends a guest's open failback with the given outcome.
func EndFailback(record ft.FailoverRecord, state ft.FailbackState, why string) FailbackChange {
	ended := record.Failback
	ended.State, ended.Why = state, why
	if state == ft.FailbackFailed {
		ended.Failures++
	} else {
		ended.Failures = 0
	}
	return FailbackChange{Pair: record.Pair, UUID: record.UUID, Failback: ended}
}

// changeFailbacks applies Entry.Failbacks. It ignores a change that another entry has made obsolete.
func (l *Ledger) changeFailbacks(e Entry) {
	for _, change := range e.Failbacks {
		record := l.FailoverRecord(change.Pair)
		switch {
		case record.UUID != change.UUID:
		case change.Failback.Open():
			l.openFailback(e, record, change.Failback)
		case record.Failback.Open() && record.Failback.At.Equal(change.Failback.At): // The time identifies a request.
			l.endFailback(e, record, change.Failback)
		}
	}
}

// openFailback stores a request. An operator's request replaces an automatic one, because fewer conditions apply to it. So does
// a request that permits an overwrite, or leaving snapshots behind.
func (l *Ledger) openFailback(e Entry, record ft.FailoverRecord, request ft.Failback) {
	previous := record.Failback
	replacesAutomatic := previous.Auto && !request.Auto
	permitsOverwrite := request.Overwrite && !previous.Overwrite
	permitsLeaving := request.LeaveSnapshots && !previous.LeaveSnapshots
	permitsMore := replacesAutomatic || permitsOverwrite || permitsLeaving
	isRepeated := previous.Open() && previous.To == request.To && !permitsMore
	if isRepeated || request.To != record.Hosts.Preferred {
		return
	}
	request.AuditInfo = e.AuditInfo
	request.Revision = record.Revision
	if l.Run != nil {
		request.After = ft.MoveRef{Run: l.Run.Number, Move: len(l.Run.Moves)}
	}
	if previous.To == request.To {
		request.Failures = previous.Failures
	}
	record.Failback = request
	l.setRecord(record)
	l.addFailbackEvent(e, record, "begins")
}

func (l *Ledger) endFailback(e Entry, record ft.FailoverRecord, ended ft.Failback) {
	ended.Ended = e.At
	record.Failback = ended
	l.setRecord(record)
	switch ended.State {
	case ft.FailbackFailed:
		l.addFailbackEvent(e, record, "has failed; "+ended.Why)
	case ft.FailbackCancelled:
		l.addFailbackEvent(e, record, "is cancelled; "+ended.Why)
	case ft.FailbackDone, ft.FailbackOpen: // The switchover has its own events.
	}
}

func (l *Ledger) addFailbackEvent(e Entry, record ft.FailoverRecord, what string) {
	// The operation of an automatic failback has its own events for its start, and for an operator's request that ends it.
	hasOperation := record.Failback.Auto && l.hasOperations()
	if hasOperation && (record.Failback.Open() || e.By != "") {
		return
	}
	text := fmt.Sprintf("the failback of %s to %s %s", cmp.Or(record.LastKnown.Name, record.Pair), record.Failback.To, what)
	event := ft.Event{Kind: ft.EventPair, Pair: record.Pair, Host: record.Failback.To, Text: text}
	switch record.Failback.State {
	case ft.FailbackOpen:
		event.Outcome = ft.OutcomeBegun
	case ft.FailbackFailed:
		event.Outcome = ft.OutcomeFailed
	case ft.FailbackCancelled, ft.FailbackDone:
		event.Caveat = true
	}
	l.addEvent(e, event)
}

// withFaultRecorded returns a record that remembers if a failover has shown that the guest cannot run on its preferred host. It is
// called when the failover begins, and when it ends.
func withFaultRecorded(record ft.FailoverRecord, f ft.Failover) ft.FailoverRecord {
	preferred := record.Hosts.Preferred
	couldNotStart := record.LastKnown.Stopped == ft.StopWithdrawn || record.LastKnown.Crashes.Remedy == ft.RemedyFailover
	switch f.End() {
	case ft.EndOpen:
		if f.From == preferred && (record.Diskless || couldNotStart) {
			record.FailedOn = preferred
		}
	case ft.EndFailed:
		if f.To == preferred && f.Refused == ft.RefusedWithdrawn {
			record.FailedOn = preferred
		}
	case ft.EndPromoted, ft.EndSwapped:
		if f.To == record.FailedOn {
			record.FailedOn = ""
		}
	case ft.EndVoid:
	}
	return record
}

// FailuresOf returns the recent failures of a host. If none is recorded, only the host's name is set.
func (l *Ledger) FailuresOf(host ft.HostID) ft.HostFailures {
	if i := slices.IndexFunc(l.HostFailures, func(f ft.HostFailures) bool { return f.Host == host }); i >= 0 {
		return l.HostFailures[i]
	}
	return ft.HostFailures{Host: host}
}

// recordHostFailures applies Entry.HostFailures.
func (l *Ledger) recordHostFailures(e Entry) {
	for _, failures := range e.HostFailures {
		others := slices.DeleteFunc(slices.Clone(l.HostFailures), func(f ft.HostFailures) bool { return f.Host == failures.Host })
		l.HostFailures = keepLast(append(others, failures), endedMax)
	}
}
