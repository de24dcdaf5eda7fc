package doctor

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// toleranceOf returns a host's failover.tolerate_silence, which is how long a replica may be unreachable before its guest gives
// it up. Zero stands for the default.
func toleranceOf(c wire.Checkup) ft.Tolerance {
	return ft.Tolerance(c.ToleranceS * float64(time.Second))
}

// checkTolerances reports hosts that have different values of failover.tolerate_silence.
func checkTolerances(r *examination) []Finding {
	return reportIfDifferent(r, func(c wire.Checkup) string { return toleranceOf(c).String() }, Finding{
		Code: "tolerance", Severity: Warning, What: "failover.tolerate_silence differs",
		Why: "A mirrored guest tolerates only the lower of its two hosts' values, and its failover waits for the value of its replica's host.",
		Do:  "use the same value on all hosts, and restart their agents",
	})
}

// checkInterruptions reports recent interruptions of the connection to a replica that lasted for at least half of
// failover.tolerate_silence. Half is already close to the limit, because TCP doubles its wait before the next retransmission.
func checkInterruptions(r *examination) (all []Finding) {
	for _, c := range r.reports {
		limit := toleranceOf(c)
		for _, s := range c.Silences {
			length := time.Duration(s.LengthS * float64(time.Second))
			ago := time.Duration(s.AgoS) * time.Second
			f := Finding{
				Code: "silence", Severity: Warning, Host: c.Host,
				What: fmt.Sprintf("%s had no response from its replicas on %s for %v, %v ago, and failover.tolerate_silence is %v", c.Host, s.Of, length.Round(100*time.Millisecond), ago, limit),
				Why:  "After a longer interruption, a guest loses its replica, or is rebooted on the other host.",
				Do:   fmt.Sprintf("look for the cause in the network and in the load of %s, or raise failover.tolerate_silence on all hosts", s.Of),
			}
			switch {
			case s.Lost:
				f.Severity = Note
				f.Why = "The replica was outdated, and needed a resync."
				f.Do = fmt.Sprintf("unless %s was down, %s", s.Of, f.Do)
			case length < limit.HeartbeatTimeout()/2:
				continue
			}
			all = append(all, f)
		}
	}
	return all
}
