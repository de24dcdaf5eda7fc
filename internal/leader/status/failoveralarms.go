package status

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// FailoverAlarms returns the alarms about failovers: those that are waiting or failing, those that need an operator's decision,
// and split brains.
func FailoverAlarms(state leader.State, s *ft.Snapshot) []ft.Alarm {
	var out []ft.Alarm
	for _, record := range state.Ledger.FailoverRecords {
		f := record.Failover
		if why := state.Attempt(record).WaitReason; why != "" {
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.To, Pair: record.Pair, Text: why})
		} else if why := state.Trouble(record); why != "" {
			out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: record.Pair, Text: fmt.Sprintf("%s fails to start on %s: %s; fix the cause on that host, and the leader will start it", s.Called(record.Pair), f.To, why)})
		}
	}
	// An offer is a failover that the leader does not start automatically, but proposes to the operator.
	for _, offer := range state.Offers {
		f := offer.Failover
		guest := s.Called(f.Pair)
		message := fmt.Sprintf("%s is down, because %s is lost", guest, f.From)
		if offer.Ended {
			message = fmt.Sprintf("%s has stopped on %s", guest, f.From)
		}
		if offer.StartFailure != nil {
			message = fmt.Sprintf("%s is down, because %s", guest, offer.StartFailure.Text(f.From))
		}
		command := "ftctl failover " + text.Shell(guest)
		// ForceReason is the risk that the operator must accept with --force.
		if offer.ForceReason != "" {
			message += "; " + offer.ForceReason
			command += " --force"
		}
		if offer.CheckAdvice != "" {
			message += ". " + offer.CheckAdvice
		}
		if offer.LosslessAdvice != "" {
			message += "; " + offer.LosslessAdvice
		}
		message += fmt.Sprintf(". To start it on %s: %s", f.To, command)
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: f.From, Pair: f.Pair, Text: message})
	}
	out = append(out, state.Alarms...)
	for _, waiting := range state.Waiting {
		out = append(out, ft.Alarm{Code: ft.AlarmFailover, Host: waiting.Host, Text: waiting.Text})
	}
	return out
}
