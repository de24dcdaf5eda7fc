package store

import (
	"strconv"
	"strings"
	"testing"

	"ftagent/test/golden"
)

// The files of an archive's directory have the names and the content that they were released with.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.JSON(formatFile, new(format))
	f.Text("format version", strconv.Itoa(version))
	f.JSON(draftFile, new(Draft))
	f.JSON(restorePinFile, new(restorePin))
	f.JSON("manifest", new(Point))

	var names []string
	for _, suffix := range []string{string(stateListed), string(stateExpired), string(stateMerging), Definition, Original, PlainTPM, imageSuffix("vda")} {
		names = append(names, fileName(7, suffix))
	}
	f.Text("files of a restore point", strings.Join(names, " "))
	f.Text("other files of a guest", strings.Join([]string{retiredFile, restoredDir, pinnedPoint, pinnedImages}, " "))
}
