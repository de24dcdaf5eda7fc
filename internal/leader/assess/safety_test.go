package assess

import (
	"errors"
	"testing"
)

func TestOnlyPassedChecksMakeAFailoverSafe(t *testing.T) {
	for _, tt := range []struct {
		name   string
		safety Safety
		want   bool
	}{
		{"all have passed", SafetyBy(nil, nil).and(nil), true},
		{"none was made", Safety{}, false},
		{"only a further one was made", Safety{}.and(nil), false},
		{"one has failed without a word", SafetyBy(nil, errors.New("")).and(nil), false},
		{"a further one has failed", SafetyBy(nil).and(errors.New("the host is alive")), false},
	} {
		if got, why := tt.safety.Safe(), tt.safety.WhyUnsafe(); got != tt.want || why.IsZero() != tt.want {
			t.Errorf("%s: got %v and %q, want %v", tt.name, got, why, tt.want)
		}
	}
}
