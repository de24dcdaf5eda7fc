package phrase

import (
	"fmt"
	"math"

	"ftagent/internal/ft/overview"
)

// Rebuilding returns a sentence that estimates when the last of several guests will have its new replica. It returns an empty
// string if there is no estimate, or if only one guest is affected, because the status of that guest already shows the
// estimate.
func Rebuilding(r *overview.Rebuilding) string {
	if r == nil || r.Guests < 2 || r.LeftS == 0 {
		return ""
	}
	remaining := Count(int(math.Ceil(r.LeftS/60)), "minute")
	if r.LeftS > 2*60*60 {
		remaining = Count(int(math.Round(r.LeftS/60/60)), "hour")
	}
	return fmt.Sprintf("%s are getting a replica; the last one will be protected in about %s", WithSize(Count(r.Guests, "guest"), math.Round(r.LeftGiB*10)/10), remaining)
}
