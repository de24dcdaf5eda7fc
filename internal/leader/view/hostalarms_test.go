package view

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestTheAlarmAboutAFrozenGuestIsCritical(t *testing.T) {
	host := &ft.HostView{
		Host:   "host-e",
		Guests: []ft.Guest{{UUID: "uuid-web", Name: "web", Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror}}},
		Faults: []ft.HostFault{{Code: ft.AlarmFrozen, Guest: "uuid-web", Effect: ft.EffectService, Text: "web is frozen"}},
	}
	isCritical := func(a ft.Alarm) bool { return a.Pair == "web" && a.Severity() == ft.SeverityCritical }
	if alarms := faultAlarms(host); !slices.ContainsFunc(alarms, isCritical) {
		t.Errorf("the alarms are %+v", alarms)
	}
}
