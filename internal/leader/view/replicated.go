package view

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// withoutOldPrimaries removes the old primaries from the instances of a replicated pair, and returns an alarm for each one whose host is
// online again. The ledger names the instance that took over. If that instance is reported, its own metadata must confirm that
// it is the primary.
func withoutOldPrimaries(name string, all []reported.Instance, record ft.FailoverRecord) ([]reported.Instance, []ft.Alarm) {
	if !record.Replicated || record.UUID == "" {
		return all, nil
	}
	isSuccessor := func(s reported.Instance) bool { return s.Guest.UUID == record.UUID }
	i := slices.IndexFunc(all, isSuccessor)
	successorIsUnreported := i < 0 && record.Failover != nil && record.Failover.Phase == ft.FailoverDone
	if !successorIsUnreported && (i < 0 || all[i].Guest.Pair.Role != ft.RolePrimary) {
		return all, nil
	}
	var current []reported.Instance
	var alarms []ft.Alarm
	for _, s := range all {
		if isSuccessor(s) || s.Guest.Pair.Role != ft.RolePrimary {
			current = append(current, s)
			continue
		}
		if s.Host.State != ft.StateAlive {
			continue
		}
		var successor ft.Instance
		if i >= 0 {
			successor = *reported.InstanceOf(all[i])
		} else {
			successor = ft.Instance{Host: record.Failover.To, Domain: record.Failover.Domain}
		}
		advice := reasons.MakeItStandby.With(successor.Host, name, string(successor.Host)+"/"+successor.Domain, string(s.Host.Host)+"/"+s.Guest.Name)
		why := reasons.OldPrimaryOff.With(s.Guest.Name, s.Host.Host, name, advice)
		if s.Guest.State.Active() {
			why = reasons.OldPrimaryRunning.With(s.Guest.Name, s.Host.Host, name, advice)
		}
		alarms = append(alarms, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: name, Text: why.String()})
	}
	return current, alarms
}
