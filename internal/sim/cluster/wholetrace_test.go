package cluster

import (
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

var recording = flag.String("record", "", "write the trace of TestWholeTrace to this `file`")

// TestWholeTrace traces the seed -from from its beginning, for test/compare. Without -record, it checks that a second run has the same
// trace, which the comparison depends on.
func TestWholeTrace(t *testing.T) {
	tier.Long(t)
	defer func(usual int) { traceLines = usual }(traceLines)
	traceLines = math.MaxInt
	o := options()
	o.Seed, o.Trace = *from, true
	r := Run(o)
	if *recording == "" {
		if len(r.Trace) == 0 || !slices.Equal(r.Trace, Run(o).Trace) {
			t.Errorf("seed %d has an empty trace, or another one in a second run", o.Seed)
		}
		return
	}
	text := fmt.Sprintf("%s\ndigest %016x\n", strings.Join(r.Trace, "\n"), r.Digest)
	if r.Violation != nil {
		text += fmt.Sprintf("FAILED: %v\n", r.Violation)
	}
	if err := os.WriteFile(*recording, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
