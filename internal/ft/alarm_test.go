package ft

import "testing"

func TestEachAlarmCodeIsDeclaredOnce(t *testing.T) {
	seen := map[string]bool{}
	for _, kind := range alarmKinds {
		if seen[kind.Code] {
			t.Errorf("%s is declared twice", kind.Code)
		}
		seen[kind.Code] = true
	}
}

func TestTheSeverityOfAnAlarm(t *testing.T) {
	for code, want := range map[string]Severity{"seen-twice": SeverityCritical, "disk": SeverityWarning, "of-a-newer-version": SeverityWarning} {
		if got := (Alarm{Code: code}).Severity(); got != want {
			t.Errorf("%s: got %v, want %v", code, got, want)
		}
	}
}
