package mirror

// What the external tests need of this package.

const (
	MediumPart  = mediumPart
	TpmEvery    = tpmEvery
	UpdateEvery = updateEvery
)

var (
	InSync     = inSync
	MediaNotes = mediaNotes
)
