package ft

import "time"

// SuspensionMax is how long the mirroring of a guest may be suspended at a time.
const SuspensionMax = 24 * time.Hour

// Suspension says that the mirroring of a guest is suspended, such as for a backup. Until it is over, the
// guest runs standalone and gets no new replica.
type Suspension struct {
	// When it ends by itself, by the clock of the leader; empty: it is over, and the replica is resynced.
	Until time.Time `json:"until,omitzero"`
	By    string    `json:"by,omitempty"` // user@host
	// What was changed while the guest was off, so that its replica is outdated, in a sentence; left out: that is not the cause.
	Why string `json:"why,omitempty"`
}

// Over reports whether the guest may have a replica again. An end too far ahead was written by a wrong clock.
func (s Suspension) Over(now time.Time) bool {
	return !now.Before(s.Until) || s.Until.Sub(now) > SuspensionMax+time.Hour
}

// String describes it in one line: "mirroring is suspended until 14:30 (2 Jan) by ann@host-a".
func (s Suspension) String() string {
	text := "mirroring is suspended until " + s.Until.Local().Format("15:04 (2 Jan)")
	if s.By != "" {
		text += " by " + s.By
	}
	return text
}
