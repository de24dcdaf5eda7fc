package mirror

// What the external tests need of this package.

const ApartFor = apartFor
const Bitmaps = bitmaps
const MediumPart = mediumPart
const TpmEvery = tpmEvery
const UpdateEvery = updateEvery

type StoredLinks = storedLinks

var ErrNewerCopy = errNewerCopy
var IsExporting = isExporting
var IsWhole = isWhole
var MediaNotes = mediaNotes
var VariablesOf = variablesOf
