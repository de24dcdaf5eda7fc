package automation

import "time"

// elapse is for where time itself is the event. The second argument says which.
func elapse(d time.Duration, _ string) { time.Sleep(d) }
