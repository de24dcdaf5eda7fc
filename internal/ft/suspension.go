package ft

import "time"

// SuspensionMax is how long the mirroring of a guest may be suspended at a time.
const SuspensionMax = 24 * time.Hour

// Suspension says that the mirroring of a guest is suspended, such as for a backup. Until it is over, the
// guest runs standalone and gets no new replica.
type Suspension struct {
	// When the suspension ends automatically, by the leader's clock. If it is omitted, the suspension is over and the replica
	// is due to be resynced.
	Until time.Time `json:"until,omitzero"`
	By    string    `json:"by,omitempty"` // the operator, as user@host
	// The change made while the guest was shut off that outdated its replica, in a sentence. Omitted if the suspension has
	// another cause.
	Why string `json:"why,omitempty"`
}

// Over reports whether the suspension has ended, so that the guest may have a replica again. An end time further ahead than
// SuspensionMax allows, plus an hour, must come from a wrong clock, and also counts as over.
func (s Suspension) Over(now time.Time) bool {
	return !now.Before(s.Until) || s.Until.Sub(now) > SuspensionMax+time.Hour
}

// String describes the suspension in one line: "mirroring is suspended until 14:30 CET (2 Jan) by ann@host-a".
func (s Suspension) String() string {
	text := "mirroring is suspended until " + ZonedDate(s.Until.Local())
	if s.By != "" {
		text += " by " + s.By
	}
	return text
}
