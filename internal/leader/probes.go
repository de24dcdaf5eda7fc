package leader

import (
	"maps"
	"time"

	"ftagent/internal/ft"
)

// Probes holds the results of this leader's attempts to connect to each host. A running kernel accepts or refuses the
// connection even if the agent is dead or slow. The results arrive between Steps, so the agent collects them.
type Probes map[ft.HostID]ProbeTimes

// ProbeTimes holds the times of the newest answered and the newest unanswered connection attempt.
type ProbeTimes struct{ AnsweredAt, UnansweredAt time.Time }

// With returns a copy of p that includes the result of a probe made at the given time. p may be nil.
func (p Probes) With(h ft.HostID, at time.Time, silent bool) Probes {
	result := p[h]
	if silent {
		result.UnansweredAt = LaterOf(result.UnansweredAt, at)
	} else {
		result.AnsweredAt = LaterOf(result.AnsweredAt, at)
	}
	all := Probes{}
	maps.Copy(all, p)
	all[h] = result
	return all
}
