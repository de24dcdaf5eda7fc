// Package budget divides what a host's disks and network can spare among the resyncs and verifications in which it takes part.
package budget

import (
	"context"
	"maps"
	"sync"
	"time"

	"ftagent/internal/base/clock"
)

// Budget is that of one host. It costs nothing while nobody asks for a share.
type Budget struct {
	measure func(context.Context) map[string]Waits

	mu     sync.Mutex
	pace   pace
	due    time.Time // of the next step
	claims map[string]claim
}

// claim is what is known of one piece of work.
type claim struct {
	at    time.Time
	rate  int64
	share int64 // under which it has reached that rate
	given int64 // since then
}

const (
	// Every is how often work asks for its share. After forgetAfter without that, it has ended.
	Every       = time.Second
	forgetAfter = 5 * time.Second
	// measureWithin is short, because the host of a guest waits for the answer.
	measureWithin = Every / 2
)

// New returns a budget of at most so many bytes per second; 0: as much as the guests can spare. measure returns how long these have waited for
// their disks, under names that stay the same. When its context ends, it returns what it has.
func New(most int64, measure func(context.Context) map[string]Waits) *Budget {
	return &Budget{measure: measure, pace: newPace(most), claims: map[string]claim{}}
}

// Share takes the rate at which the work for a guest has read or sent data since it last asked, and returns its limit; 0: none. All get
// equal shares, and what one leaves unused goes to the others.
func (b *Budget) Share(ctx context.Context, guest string, rate int64) int64 {
	var waits map[string]Waits
	due := b.note(clock.Now(ctx), guest, rate)
	if due {
		soon, cancel := clock.WithTimeout(ctx, measureWithin)
		waits = b.measure(soon)
		cancel()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	total := int64(0)
	for _, c := range b.claims {
		total += c.rate
	}
	if due {
		b.pace.step(total, waits)
	}
	mine := b.claims[guest]
	mine.given = b.shareOf(guest)
	b.claims[guest] = mine
	return mine.given
}

// note stores a claim, and reports whether its caller has to take the next step.
func (b *Budget) note(now time.Time, guest string, rate int64) (due bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.claims, func(_ string, c claim) bool { return now.Sub(c.at) >= forgetAfter })
	if len(b.claims) == 0 {
		b.pace = newPace(b.pace.most)
	}
	b.claims[guest] = claim{at: now, rate: max(rate, 0), share: b.claims[guest].given}
	if due = !now.Before(b.due); due {
		b.due = now.Add(Every)
	}
	return due
}

func (b *Budget) shareOf(guest string) int64 {
	left, hungry := b.pace.limit, int64(1)
	equal := left / int64(max(len(b.claims), 1))
	for other, c := range b.claims {
		switch {
		case other == guest:
		case c.rate < min(c.share, equal)*3/4: // something else holds it back
			left -= c.rate
		default:
			hungry++
		}
	}
	return left / hungry
}
