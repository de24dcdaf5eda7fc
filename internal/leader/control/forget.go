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
	"ftagent/internal/ft/reasons"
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
		return reasons.ForgetOfLiveHost.With(h, hv.State).Fault(ft.FaultRefused)
	}
	if pair := contact.HeartbeatsFrom(&v, h); pair != "" {
		return reasons.ForgetOfWritingHost.With(h, v.Snapshot.Called(pair)).Fault(ft.FaultRefused)
	}
	unreachableFor := l.Newest().SilenceOf(time.Now(), &v, h)
	if required := max(forgetMinSilence, l.cfg().Failover.PromoteAfter); unreachableFor < required {
		return reasons.ForgetTooEarly.With(h, unreachableFor.Round(time.Second), l.Host, required, (required - unreachableFor).Round(time.Second)).Fault(ft.FaultRefused).WithCause(ft.CauseTooEarly)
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
		lines = append(lines, reasons.MoveAwaitsOtherHost.With(m.ID, m, other).String())
	}
	return lines
}

// voterNotes returns a line that tells the operator to replace the forgotten host as a voter. It returns nil if the host is not
// a voter.
func (l *Controller) voterNotes(h ft.HostID) []string {
	if !slices.Contains(l.VoterHosts(), h) {
		return nil
	}
	return []string{reasons.ForgottenVoter.With(h).String()}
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
				Text: reasons.MoveHasNoLiveHost.With(m.ID, m).String(),
			})
		}
	}
	return out
}
