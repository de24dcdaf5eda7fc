package lease

import (
	"testing"

	"ftagent/test/golden"
)

func TestStateFilesOf4385de97(t *testing.T) {
	golden.StateFile[storedLease](t, leaseFile("u-1"))
}
