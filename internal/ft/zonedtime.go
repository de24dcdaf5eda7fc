package ft

import "time"

// ZonedTime formats a time of day for a message: "14:30:05 CET". It names the time's zone, because the message may be read in
// another one.
func ZonedTime(t time.Time) string { return t.Format("15:04:05 MST") }

// ZonedDate is like ZonedTime, for a time that may be on another day: "14:30 CET (22 Nov)".
func ZonedDate(t time.Time) string { return t.Format("15:04 MST (2 Jan)") }
