package budget

import "time"

// Waits counts the requests of a guest since its start, and how long they have taken together.
type Waits struct {
	Requests uint64
	Time     time.Duration
}

// since returns the mean latency since an earlier count; 0 if there was no request.
func (w Waits) since(was Waits) time.Duration {
	if w.Requests <= was.Requests || w.Time < was.Time {
		return 0
	}
	return (w.Time - was.Time) / time.Duration(w.Requests-was.Requests)
}

// pace makes the budget give way to the guests. Each second in which one of them is slow halves it, and any other raises it by half.
// A guest that is still slow at the lowest rate is so for another reason, and that counts as usual from then on.
type pace struct {
	most   int64 // the operator's limit in bytes per second; 0: none
	limit  int64 // the present one
	best   int64 // the highest rate so far
	guests map[string]habit
}

type habit struct {
	seen  Waits
	usual time.Duration // at first the mean since the guest's start
}

const (
	// Requests are slow if they take twice as long as usual, and longer than neverSlow.
	neverSlow = 5 * time.Millisecond
	// The rate never falls below leastRate, or this share of the best: a guest is not protected before its resync ends.
	leastRate  = 4 << 20
	leastShare = 8
	// settleSteps is about how many steps it takes until a lower latency is usual. One lucky second must not make all others slow.
	settleSteps = 16
)

func newPace(most int64) pace { return pace{most: most, limit: most, guests: map[string]habit{}} }

// step takes the rate of all work in the last second, and the guests' counts.
func (p *pace) step(rate int64, waits map[string]Waits) {
	p.best = max(p.best, rate)
	least := max(leastRate, p.best/leastShare)
	lowest := rate <= least || p.limit > 0 && p.limit <= least
	switch slow := p.slow(waits, lowest); {
	case slow && lowest:
	case slow:
		p.limit = max(least, rate/2)
	case p.limit > 2*p.best:
		p.limit = p.most
	default:
		p.limit += p.limit / 2
	}
	if p.most > 0 {
		p.limit = min(p.limit, p.most)
	}
}

// slow reports whether any guest is slow, and learns what is usual.
func (p *pace) slow(waits map[string]Waits, lowest bool) (some bool) {
	for name, w := range waits {
		h, known := p.guests[name]
		latency := w.since(h.seen)
		slow := known && latency > max(neverSlow, 2*h.usual)
		if !known || slow && lowest {
			h.usual = latency
		} else if latency > 0 && latency < h.usual {
			h.usual -= (h.usual - latency) / settleSteps
		}
		p.guests[name], some = habit{seen: w, usual: h.usual}, some || slow
	}
	return some
}
