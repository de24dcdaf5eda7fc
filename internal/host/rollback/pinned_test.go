package rollback

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/test/golden"
)

// An agent that is upgraded or rolled back during a restore must find and read the job file of its predecessor.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.JSON("job", new(record))
	j := job{record: record{RestoreProgress: ft.RestoreProgress{UUID: "u-1"}}}
	f.Text("job file", j.fileName())
}
