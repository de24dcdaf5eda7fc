package archive

import (
	"testing"

	"ftagent/internal/ft/wire"
	"ftagent/test/golden"
)

// The state files of the archive service have the names and the content that they were released with.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.Answer(statusFile, new(Status))
	f.JSON(hostsFile, new(wire.Addresses))
	f.JSON(invitationFile, new(wire.ArchiveInvitation))
}
