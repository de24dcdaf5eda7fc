package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/contact"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file implements "ftctl forget". The leader never guesses what an unreachable host has done, so a move of a replica or a
// failover that involves such a host can wait indefinitely. Forgetting the host ends the wait. A run is the execution of a plan
// of moves, and a move is open (ft.MoveIntent) from when it is ordered until its result is known.

// forgetMinSilence is how long this leader must have had a majority without hearing from a host before the host can be forgotten. If
// failover.promote_after is longer, that applies instead. By then, a host that is only cut off has noticed it, and whatever it
// had started has ended.
const forgetMinSilence = time.Minute

// forget records an operator's statement that a host is gone for good. The leader then stops waiting for information that only
// that host could give.
func (l *Controller) forget(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	committed := l.Voter.Ledger()
	h := ft.HostID(o.Target)
	if i := slices.IndexFunc(committed.Controls.Forgotten, func(s ft.Control) bool { return s.Target == o.Target }); i >= 0 {
		return wire.OperationResponse{Target: o.Target, Text: fmt.Sprintf("%s is already forgotten%s", h, describeAudit(committed.Controls.Forgotten[i].AuditInfo))}, nil
	}
	if err := l.mayForget(committed, h); err != nil {
		return wire.OperationResponse{}, err
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryForgetHost, Target: o.Target, AuditInfo: auditInfo(o)}); err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, o.Target+" is forgotten")
	}
	resp := wire.OperationResponse{Changed: true, Target: o.Target, Text: fmt.Sprintf("%s is forgotten: the cluster no longer waits for it", h)}
	resp.Note = strings.Join(append(l.stillWaitingNotes(l.Voter.Ledger(), h), l.voterNotes(h)...), "\n")
	return resp, nil
}

// mayForget returns an error if the host is unknown or may still be running. Forgetting a running host could let one of its
// guests start a second time elsewhere.
func (l *Controller) mayForget(committed ledger.Ledger, h ft.HostID) error {
	v := l.View()
	hv := v.Host(h)
	if hv == nil && !waitsForHost(&committed, h) {
		return lookup.NoHost(&v, h)
	}
	if hv != nil && hv.State != ft.StateDead {
		return &ft.Fault{
			Code: ft.FaultRefused, Text: fmt.Sprintf("%s is %v: only a host that is dead can be forgotten", h, hv.State),
			Hint: fmt.Sprintf("to keep replicas away from it, use ftctl cordon %s; to move them away, ftctl drain %s", h, h),
		}
	}
	if pair := contact.HeartbeatsFrom(&v, h); pair != "" {
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is not gone: %s is still running there, and is writing to its replica", h, pair), Hint: fmt.Sprintf("start the agent on %s, or repair its network", h)}
	}
	unreachableFor := l.Newest().SilenceOf(time.Now(), &v, h)
	if required := max(forgetMinSilence, l.cfg().Failover.PromoteAfter); unreachableFor < required {
		return &ft.Fault{
			Code: ft.FaultRefused, Text: fmt.Sprintf("%s may have responded %v ago: a host can be forgotten only after the leader %s has had no contact with it for %v", h, unreachableFor.Round(time.Second), l.Host, required),
			Cause: ft.CauseTooEarly, Hint: fmt.Sprintf("try again in %v", (required - unreachableFor).Round(time.Second)),
		}
	}
	return nil
}

// waitsForHost reports whether the latest run, a failover record or the list of a guest's copies refers to a host. Such a host
// can be forgotten even if the view does not know it, as after a reboot of the leader. See leader.State.Unresolved.
func waitsForHost(committed *ledger.Ledger, h ft.HostID) bool {
	movesHost := func(m ft.Move) bool { return m.From == h || m.To == h }
	if committed.Run != nil && slices.ContainsFunc(committed.Run.Plan.Moves, movesHost) {
		return true
	}
	if slices.ContainsFunc(committed.Ownership, func(g ownership.Guest) bool { return g.Lists(h) }) {
		return true
	}
	return slices.ContainsFunc(committed.FailoverRecords, func(record ft.FailoverRecord) bool {
		return record.Host == h || record.FailoverInProgress() && record.Failover.To == h
	})
}

// stillWaitingNotes returns a line for each open move of the forgotten host h that still waits, because the move's other host
// is offline too.
func (l *Controller) stillWaitingNotes(committed ledger.Ledger, h ft.HostID) (lines []string) {
	run := committed.Run
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	v := l.View()
	for i, m := range run.Plan.Moves {
		other := m.From
		if other == h {
			other = m.To
		}
		open := run.Moves[i].Phase == ft.MoveIntent && (m.From == h || m.To == h)
		hv := v.Host(other)
		otherIsAlive := hv != nil && hv.State == ft.StateAlive
		if !open || committed.Controls.Forgot(other) || otherIsAlive {
			continue
		}
		lines = append(lines, fmt.Sprintf("move %d, %v, is still waiting for %s: run ftctl forget %s if that host is also permanently lost", m.ID, m, other, other))
	}
	return lines
}

// voterNotes returns a line that tells the operator to replace the forgotten host as a voter. It returns nil if the host is not
// a voter.
func (l *Controller) voterNotes(h ft.HostID) []string {
	if !slices.Contains(l.VoterHosts(), h) {
		return nil
	}
	return []string{fmt.Sprintf("%s is a voter, and still counts as a failed voter: run ftctl voters replace %s NEW", h, h)}
}

// orphanedMoveAlarms returns an alarm for each open move of which both hosts are dead, so that no live host knows its result.
func orphanedMoveAlarms(run *ft.Run, v *ft.View) (out []ft.Alarm) {
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	dead := func(h ft.HostID) bool {
		hv := v.Host(h)
		return hv == nil || hv.State == ft.StateDead
	}
	for i, m := range run.Plan.Moves {
		if run.Moves[i].Phase == ft.MoveIntent && dead(m.From) && dead(m.To) {
			out = append(out, ft.Alarm{
				Code: ft.AlarmStuck, Pair: m.Pair,
				Text: fmt.Sprintf("move %d, %v, and its plan are blocked until one of the move's hosts is online again: if both are permanently lost, run ftctl forget HOST for each", m.ID, m),
			})
		}
	}
	return out
}
