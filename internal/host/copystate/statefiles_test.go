package copystate

import (
	"testing"

	"ftagent/test/golden"
)

func TestStateFilesOf4385de97(t *testing.T) {
	golden.StateFile[releasedOutcome](t, outcomeFile("u-1", "host-a"))
	golden.StateFile[map[string]int](t, soleFile)
}
