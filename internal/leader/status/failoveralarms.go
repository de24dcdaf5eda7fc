package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// FailoverAlarms returns the alarms about failovers: those that are waiting or failing, those that need an operator's decision,
// and split brains.
func FailoverAlarms(state leader.State, s *ft.Snapshot) []ft.Alarm {
	var out []ft.Alarm
	for _, record := range state.Ledger.FailoverRecords {
		f := record.Failover
		if why := state.Attempt(record).WaitReason; !why.IsZero() {
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.To, Pair: record.Pair, Text: why.String()})
		} else if why := state.Trouble(record); !why.IsZero() {
			alarm := reasons.FailoverFailsToStart.With(s.Called(record.Pair), f.To, why)
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: record.Pair, Text: alarm.String()})
		}
	}
	// An offer is a failover that the leader does not start automatically, but proposes to the operator.
	for _, offer := range state.Offers {
		f := offer.Failover
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: f.Pair, Text: offerAlarm(offer, s.Called(f.Pair)).String()})
	}
	out = append(out, state.Alarms...)
	for _, waiting := range state.Waiting {
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: waiting.Host, Text: waiting.Text.String()})
	}
	return out
}

// offerAlarm says why a guest is down, what its failover would risk, and how to begin the failover.
func offerAlarm(offer leader.Offer, guest string) ft.Reason {
	f := offer.Failover
	down := reasons.DownWithLostHost.With(guest, f.From)
	if offer.StartFailure != nil {
		down = reasons.DownAfterFailedStart.With(guest, assess.StartFailureReason(*offer.StartFailure, f.From))
	} else if offer.Ended {
		down = reasons.DownOnLiveHost.With(guest, f.From)
	}
	command := reasons.FailoverOffered.With(f.To, guest)
	if !offer.ForceReason.IsZero() {
		command = reasons.ForcedFailoverOffered.With(f.To, guest)
	}
	alarm := ft.JoinReasons("; ", down, offer.ForceReason)
	alarm = ft.JoinReasons(". ", alarm, offer.CheckAdvice)
	alarm = ft.JoinReasons("; ", alarm, offer.LosslessAdvice)
	return ft.JoinReasons(". ", alarm, command)
}
