package mirror

import (
	"context"

	"ftagent/internal/ft"
)

// What the external tests need of this package.

const (
	MediumPart   = mediumPart
	TpmSlowEvery = tpmSlowEvery
	UpdateEvery  = updateEvery
)

var (
	InSync         = inSync
	MediaNotes     = mediaNotes
	FlushRecent    = (*Driver).flushRecent
	StartNBDServer = startNBDServer
)

func FlushOwnDisk(ctx context.Context, e *Driver, g ft.Guest, disk string) bool {
	return (&round{Driver: e, guest: g}).flush(ctx, disk)
}
