package mirror

// What the external tests need of this package.

const TroubleAfter = troubleAfter
const Bitmaps = bitmaps
const MediumPart = mediumPart
const TpmEvery = tpmEvery
const UpdateEvery = updateEvery

type StoredLinks = storedLinks

var ErrNewerCopy = errNewerCopy
var IsExporting = isExporting
var InSync = inSync
var MediaNotes = mediaNotes
var VariablesOf = variablesOf
