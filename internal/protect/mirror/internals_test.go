package mirror

// What the external tests need of this package.

const (
	TroubleAfter = troubleAfter
	Bitmaps      = "since"
	MediumPart   = mediumPart
	TpmEvery     = tpmEvery
	UpdateEvery  = updateEvery
)

type StoredLinks = storedLinks

var (
	ErrNewerCopy = errNewerCopy
	IsExporting  = isExporting
	InSync       = inSync
	MediaNotes   = mediaNotes
	VariablesOf  = variablesOf
)
