package view

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// addressAlarms returns an alarm for each call of an address hook that fails on a host.
func addressAlarms(host ft.HostID, failures []ft.AddressFailure) (alarms []ft.Alarm) {
	for _, f := range failures {
		alarm := ft.Alarm{Code: ft.AlarmAddressHook, Host: host, Pair: f.Pair}
		if f.Action == ft.AddressUp {
			alarm.Code = ft.AlarmAddress
		}
		alarm.Text = fmt.Sprintf("the address hook of %s fails on %s, where %s %s", f.Guest, host, f.Action, f.Error)
		alarms = append(alarms, alarm)
	}
	return alarms
}

// faultAlarms returns an alarm for each fault of a host.
func faultAlarms(host *ft.HostView) (alarms []ft.Alarm) {
	for _, fault := range host.Faults {
		alarm := ft.Alarm{Code: fault.Code, Host: host.Host, Text: leader.JoinReasons(fault.Text, fault.Remedy)}
		if guest := host.Guest(fault.Guest); guest != nil && guest.Pair != nil {
			alarm.Pair = guest.Pair.Name
		}
		alarms = append(alarms, alarm)
	}
	return alarms
}
