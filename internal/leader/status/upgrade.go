package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// UnsupportedAlarms returns an alarm for each reporting host whose agent this version does not support.
func UnsupportedAlarms(v *ft.View) (alarms []ft.Alarm) {
	for i := range v.Hosts {
		if h := &v.Hosts[i]; h.Unsupported && h.State != ft.StateDead {
			fault := wire.Unsupported(h.Host)
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmVersion, Host: h.Host, Text: reasons.AgentUnsupported.With(fault.Text).String()})
		}
	}
	return alarms
}
