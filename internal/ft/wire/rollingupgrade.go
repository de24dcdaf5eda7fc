package wire

import (
	"fmt"

	"ftagent/internal/ft"
)

// This file has what a rolling upgrade from the previous release needs, and the messages about agents that are older than that.
// No other code asks which version another agent has. Revise this file at each release.
//
// Version 0.7 concludes from a missing field that its peer is older, so this version sends fields that it does not read. The
// Mark functions set those that are constant. The following are set where their values are known, and must stay too:
//
//   - ledger.Entry.Applies. Without it, a voter discards all ownership records.
//   - The key "custody" of a Raft snapshot. Without it, a voter lowers the version of its ledger.
//   - ft.LedgerOf.Applies. Without it, a leader refuses most entries.
//   - ft.Guest.Heavy, even if it is false. Without it, the guest's host sends the replica its definition again.
//   - ft.Status.GuestCount. Without it, ftctl builds an incomplete list of guests.
//   - CreateSecondary.Named and CreateSecondary.Locations. Without them, a replica gets other export names and image paths.
//   - Checkup.LeaderSettings. Without it, ftctl doctor compares a digest that also covers the receivers.
//   - The words of phrase.BlockedByReplica, by which a leader recognizes a guest that waits for its lost replica.
//   - The relay's call "trusts_qemu". Without it, an agent that was rolled back asks for a restart of the relay.
//
// Version 0.7 also rejects unknown kinds of ledger entries and events, and unknown keys in an operator's request. So
// PowerRequest.Overcommit is sent only after a refusal that version 0.7 never gives, and PowerRequest.With only in an additional
// dry run, whose other errors are ignored. For the same reason, the note of a start (ft.StartNote) is part of a lease request or
// a heartbeat. Version 0.7 does not store it, but refuses both after a takeover.

// previousRelease is the oldest release whose agents can be in one cluster with this version.
const previousRelease = "0.8"

// MarkReport sets the constant fields of a host's report. Without them, a leader of version 0.7 gives the host no replicas, does
// not move its guests, counts memory wrongly, and drops events.
func MarkReport(r ft.Report) ft.Report {
	r.Availability.Relay = true
	r.HugeApart = true
	r.Ledger.KeepsEvents = true
	return r
}

// IsUnsupported reports whether an agent that describes its copy of the cluster state in this way is older than the previous
// release.
func IsUnsupported(reported ft.LedgerOf) bool { return reported.Applies < ft.LedgerMinimum }

// IsFromUnsupported reports whether a leader that is older than the previous release has given this answer. Such a leader sends
// no body. Its answer still counts, because a host pauses guests if no leader accepts its reports.
func (a ReportAnswer) IsFromUnsupported() bool { return a.Settings == nil }

// Unsupported returns the fault for an agent that is older than the previous release. host says where that agent runs.
func Unsupported(host ft.HostID) *ft.Fault {
	return &ft.Fault{
		Code: ft.FaultRefused, NotApplied: true,
		Text: fmt.Sprintf("ftagent on %s is older than %s, and cannot work with this version", host, previousRelease),
		Hint: fmt.Sprintf("upgrade all hosts to %s first, or stop all agents for the upgrade", previousRelease),
	}
}

// CheckAnswer returns an error if a decoded response has a status without a list of guests. Only a leader that is older than the
// previous release sends such a status, and no command could display it.
func CheckAnswer(answer any) error {
	status, _ := answer.(*ft.Status)
	if round, isRound := answer.(*Round); isRound {
		status = round.Status
	}
	if status == nil || status.Leader == nil || status.GuestCount != nil {
		return nil
	}
	return Unsupported(*status.Leader)
}

// ExplainUnknownRequest turns the fault of an agent that does not know a request's route, or one of its keys, into a refusal
// that says what to do. agent names the recipient, which may have passed the request on to the leader. Other faults are returned
// unchanged.
func ExplainUnknownRequest(agent string, f ft.Fault) ft.Fault {
	if f.Code != ft.FaultInput || f.Cause != ft.CauseNoEndpoint && f.Field == "" {
		return f
	}
	f.Code = ft.FaultRefused
	f.NotApplied = true
	f.Text = fmt.Sprintf("%s or the leader is too old for this request (%s)", agent, f.Text)
	f.Hint = "upgrade ftagent on all hosts; ftctl hosts -o wide shows their versions"
	return f
}

// ExplainNoOperations returns a plain refusal if a request for the list of operations has reached an agent of version 0.7. Other
// errors are returned unchanged.
func ExplainNoOperations(err error) error {
	if !LacksOperations(err) {
		return err
	}
	return &ft.Fault{
		Code: ft.FaultRefused, Cause: ft.CauseUpgrading, NotApplied: true,
		Text: fmt.Sprintf("operations are not available, because this agent or the leader still runs version %s", previousRelease),
		Hint: "ftctl status shows the running plan, and ftctl cancel ends it; ftctl hosts -o wide shows which hosts to upgrade",
	}
}

// LacksOperations reports whether a request about operations has failed because the upgrade from version 0.7 is not finished. The
// client then makes the steps itself.
func LacksOperations(err error) bool {
	return ft.CauseOf(err) == ft.CauseNoEndpoint || ft.CauseOf(err) == ft.CauseUpgrading
}
