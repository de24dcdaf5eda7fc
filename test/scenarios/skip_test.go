package scenarios

import (
	"errors"
	"strings"
	"testing"
)

func TestASkippedStepFailsOnlyAWrittenScenario(t *testing.T) {
	for _, tt := range []struct {
		step  string
		skips Skips
		want  error
	}{
		{"virsh g1 start", SkipsFail, ErrSkipped},
		{"mend host-a", SkipsFail, ErrSkipped},
		{"off @away.1", SkipsPass, nil},
		{"survive", SkipsFail, nil},
	} {
		got := playInBubble(t, List{strings.Fields(tt.step)}, tt.skips)
		if !errors.Is(got.err, tt.want) || !strings.Contains(got.story, "skipped, because") {
			t.Errorf("%s: got %v, want %v and the reason in the story:\n%s", tt.step, got.err, tt.want, got.story)
		}
		if len(got.Skipped) != 1 {
			t.Errorf("%s: got the skips %v, want one", tt.step, got.Skipped)
		}
	}
}
