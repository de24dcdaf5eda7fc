package ft

import "time"

// Boot is what a host knows about its latest boot. A leader uses it to date an outage that no leader has seen. It has only
// durations, because the clocks of two hosts are never compared.
type Boot struct {
	ID string `json:"id"` // changes whenever the host boots
	// Ago is for how long the agent had been running when it made the report, across quick restarts. The host has booted before that.
	Ago time.Duration `json:"ago,omitempty"`
	// OfflineFor is the time from the host's last sign of life in an earlier boot until the agent started. It is 0 if unknown.
	OfflineFor time.Duration `json:"offline_for,omitempty"`
	// RunningFor has, by UUID, for how long a guest has been running if that is less than InterruptionsKept.
	RunningFor map[string]time.Duration `json:"running_for,omitempty"`
}

// InterruptionsKept is for how long a host reports that a guest was not running.
const InterruptionsKept = time.Minute

// VouchesFor reports whether the host has seen a running guest run throughout the time d before its report.
func (b Boot) VouchesFor(uuid string, d time.Duration) bool {
	if runningFor, wasInterrupted := b.RunningFor[uuid]; wasInterrupted {
		return d <= runningFor
	}
	return d <= min(b.Ago, InterruptionsKept)
}
