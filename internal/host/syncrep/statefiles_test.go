package syncrep

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/test/golden"
)

func TestStateFilesOf4385de97(t *testing.T) {
	golden.StateFile[pendingOutdates](t, pendingFile)
}

func TestStateFilesOf766b3a25(t *testing.T) {
	golden.StateFile[ft.Tolerance](t, promiseFile)
}
