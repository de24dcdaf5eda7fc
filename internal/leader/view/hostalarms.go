package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// addressAlarms returns an alarm for each call of an address hook that fails on a host.
func addressAlarms(host ft.HostID, failures []ft.AddressFailure) (alarms []ft.Alarm) {
	for _, f := range failures {
		alarm := ft.Alarm{Code: ft.AlarmAddressHook, Host: host, Pair: f.Pair}
		if f.Action == ft.AddressUp {
			alarm.Code = ft.AlarmAddress
		}
		alarm.Text = reasons.AddressHookCallFails.With(f.Guest, host, f.Action, f.Error).String()
		alarms = append(alarms, alarm)
	}
	return alarms
}

// faultAlarms returns an alarm for each fault of a host.
func faultAlarms(host *ft.HostView) (alarms []ft.Alarm) {
	for _, fault := range host.Faults {
		why := ft.JoinReasons("; ", ft.Verbatim(fault.Text), ft.Verbatim(fault.Remedy))
		alarm := ft.Alarm{Code: fault.Code, Host: host.Host, Text: why.String()}
		if guest := host.Guest(fault.Guest); guest != nil && guest.Pair != nil {
			alarm.Pair = guest.Pair.Name
		}
		alarms = append(alarms, alarm)
	}
	return alarms
}
