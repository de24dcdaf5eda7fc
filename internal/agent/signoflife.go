package agent

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
)

const (
	signOfLifeFile     = "alive.json"
	signOfLifeInterval = 10 * time.Second
	watchFile          = "watched.json"
	// quickRestart is the longest restart after which an agent continues to vouch for the guests that the previous one has watched.
	quickRestart = 10 * time.Second
)

// signOfLife is the content of signOfLifeFile.
type signOfLife struct {
	Boot string    `json:"boot"`
	At   time.Time `json:"at"`
}

// watch is the content of watchFile, which an agent writes when it stops in order.
type watch struct {
	Boot      string               `json:"boot"`
	Began     time.Time            `json:"began"`
	Ended     time.Time            `json:"ended"`
	StoppedAt map[string]time.Time `json:"stopped_at,omitempty"`
}

// life notes on this host's disk that the host is alive while no leader can know that. After the next boot, the note tells a
// leader when the host's guests went down.
type life struct {
	store   statefile.Store
	boot    ft.Boot
	started time.Time
	heard   atomic.Bool // a leader has accepted a report in the current interval
	// stoppedAt has, by UUID, when a report last showed that a guest was not running. Only Boot changes it.
	stoppedAt map[string]time.Time
	log       zerolog.Logger
}

func newLife(store statefile.Store, bootID string, log zerolog.Logger) *life {
	if bootID == "" {
		bootID, _ = lease.BootID() // A host without one reports no boots.
	}
	l := &life{store: store, boot: ft.Boot{ID: bootID}, started: time.Now(), stoppedAt: map[string]time.Time{}, log: log}
	last, _ := statefile.Load[signOfLife](store, signOfLifeFile) // Without it, the leader uses its own, wider bound.
	if last.Boot != bootID && !last.At.IsZero() {
		l.boot.OfflineFor = max(0, l.started.Sub(last.At))
	}
	previous, _ := statefile.Load[watch](store, watchFile) // Without it, the time of the restart may count as unknown.
	if previous.Boot == bootID && l.started.Sub(previous.Ended).Abs() <= quickRestart {
		l.started = previous.Began
		maps.Copy(l.stoppedAt, previous.StoppedAt)
	}
	return l
}

// Boot returns the value for ft.Report.Boot. It must be called for each report, whether or not there is a leader.
func (l *life) Boot(guests []ft.Guest) ft.Boot {
	boot := l.boot
	boot.Ago = time.Since(l.started)
	boot.RunningFor = map[string]time.Duration{}
	maps.DeleteFunc(l.stoppedAt, func(_ string, at time.Time) bool { return time.Since(at) > ft.InterruptionsKept })
	for i := range guests {
		g := &guests[i]
		isBlocked := g.Health != nil && (g.Health.Paused || g.Health.RelayDown)
		if g.State != ft.GuestRunning || isBlocked {
			l.stoppedAt[g.UUID] = time.Now()
		} else if at := l.stoppedAt[g.UUID]; !at.IsZero() {
			boot.RunningFor[g.UUID] = time.Since(at)
		}
	}
	return boot
}

// Run writes the notes until ctx is cancelled.
func (l *life) Run(ctx context.Context) {
	for clock.Sleep(ctx, signOfLifeInterval) == nil {
		if l.heard.Swap(false) {
			continue
		}
		if err := statefile.Save(l.store, signOfLifeFile, signOfLife{Boot: l.boot.ID, At: time.Now()}); err != nil {
			l.log.Debug().Err(err).Msg("could not note that this host is alive")
		}
	}
}

// HandOver stores what this agent has seen of the guests, for the next one. Boot must not be called any more.
func (l *life) HandOver() {
	seen := watch{Boot: l.boot.ID, Began: l.started, Ended: time.Now(), StoppedAt: l.stoppedAt}
	if err := statefile.Save(l.store, watchFile, seen); err != nil {
		l.log.Debug().Err(err).Msg("could not store since when the guests have been watched")
	}
}
