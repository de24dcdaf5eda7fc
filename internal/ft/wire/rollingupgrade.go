package wire

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file has what a rolling upgrade from the previous release needs, and the messages about agents that are older than that.
// No other code asks which version another agent has. Revise this file at each release.
//
// Version 0.8 depends on the following, so they must stay as they are:
//
//   - The keepalive with which package stream asks for zstd. Without it, the other end answers with deflate.
//   - ledger.Entry.Applies. Without it, a voter discards all ownership records.
//   - The key "custody" of a Raft snapshot. Without it, a voter lowers the version of its ledger.
//   - ft.LedgerOf.Applies and overview.Status.GuestCount. Without them, the sender counts as unsupported.
//   - The words "keeps its old data" in the result of a cancelled restore, by which a leader recognizes that the restore is undone.
//   - The words of reasons.BlockedByReplica, by which a leader recognizes a guest that waits for its lost replica.
//
// Version 0.8 rejects unknown kinds of ledger entries and events, and unknown keys in an operator's request or in a goal.

// previousRelease is the oldest release whose agents can be in one cluster with this version.
const previousRelease = "0.8"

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
	status, _ := answer.(*overview.Status)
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

// ExplainUnfinishedUpgrade adds the remedy to the refusal of an operation by a leader of version 0.8, whose cluster has never
// finished the upgrade to that version. The ftctl on that leader's host can run the command without storing an operation. Other
// errors are returned unchanged.
func ExplainUnfinishedUpgrade(err error) error {
	if ft.CauseOf(err) != ft.CauseUpgrading {
		return err
	}
	return &ft.Fault{
		Code: ft.FaultRefused, Cause: ft.CauseUpgrading, NotApplied: true,
		Text: fmt.Sprintf("this version of ftctl cannot run the command, because the earlier upgrade to %s was not finished", previousRelease),
		Hint: "run ftctl cluster finish-upgrade; while a voter is down, run the command on the leader's host instead",
	}
}

// SaysRestoreIsUndone reports whether a leader of version 0.8 has recorded that it gave a guest its old data back. That leader saves only
// the result's text. Its successor would otherwise report that the guest's data are unknown.
func SaysRestoreIsUndone(result *GuestResult) bool {
	return result != nil && strings.HasPrefix(result.Text, result.Guest+" keeps its old data")
}

// IsUnknownAction reports whether a leader of version 0.8 has refused an operation because it does not know the action. That refusal has
// no cause, so only its text identifies it.
func IsUnknownAction(err error) bool {
	return ft.HasCode(err, ft.FaultRefused) && strings.Contains(err.Error(), "the leader's ftagent does not know the action")
}
