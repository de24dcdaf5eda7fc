package ft

// Suspicion describes backups of a guest that were far larger than usual and did not compress, as after an attack with ransomware.
// The archive holds the restore point that precedes each of these backups.
type Suspicion struct {
	Held  int    `json:"held"`  // the restore point before the first suspicious backup
	Last  int    `json:"last"`  // the restore point before the last suspicious backup
	Bytes uint64 `json:"bytes"` // the estimated amount of new data in these backups that does not compress
}
