package shutdownrecord

import (
	"testing"

	"ftagent/test/golden"
)

func TestStateFilesOf4385de97(t *testing.T) {
	golden.StateFile[stored](t, fileOf("u-1"))
}
