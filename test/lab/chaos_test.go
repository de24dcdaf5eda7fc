//go:build lab

package lab

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// TestChaos rebalances back and forth while random faults of every kind happen. Then it repairs everything and checks
// the guests and the ledger. make lab-test-long runs it for one minute; `make chaos MINUTES=10 SEED=7` runs it longer,
// or with other faults.
//
//test:long
func TestChaos(t *testing.T) {
	minutes, seed := number(t, "FTLAB_CHAOS_MINUTES", 1), number(t, "FTLAB_CHAOS_SEED", 1)
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_BANDWIDTH", "8MiB/s") // so that faults hit running migrations
	t.Setenv("FTLAB_AT_ONCE", "2")
	t.Setenv("FTLAB_BRAKE_WITHIN", "5s")
	placed(t, "swap")
	lab(t, "configure")
	settled(t, "host-b")

	span := time.Duration(minutes) * time.Minute
	blows := schedule(rand.New(rand.NewPCG(uint64(seed), 1)), span)
	c := &chaos{
		logf: t.Logf, began: time.Now(), seed: seed, minutes: minutes, home: places(t, "--state-running"),
		broken: map[ft.HostID]bool{}, counts: map[string]int{}, took: map[string][]time.Duration{},
	}
	c.first = c.lastEvent()
	for _, b := range blows {
		t.Logf("planned: %v", b)
	}
	c.run(t.Context(), blows, span)
	c.heal(t)
	c.check(t)
	t.Logf("\n%s", c.figures())
	if t.Failed() {
		t.Logf("again: make chaos MINUTES=%d SEED=%d", minutes, seed)
	}
}

func number(t testing.TB, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q: want a number from 1", name, text)
	}
	return n
}

// chaos is one run. mu guards the fields below it, which goroutines share.
type chaos struct {
	logf          func(format string, args ...any)
	began         time.Time
	seed, minutes int
	home          map[string][]ft.HostID // where the guests ran at the start
	first         uint64                 // the ledger's newest event at the start

	tail sync.WaitGroup // for measurements that are still running

	mu      sync.Mutex
	broken  map[ft.HostID]bool         // hosts that have a fault now
	counts  map[string]int             // faults by kind
	took    map[string][]time.Duration // recovery times by what recovered
	rebirth []rebirth
}

func (c *chaos) sayf(format string, args ...any) {
	c.logf("%7.1fs  %s", time.Since(c.began).Seconds(), fmt.Sprintf(format, args...))
}

// run injects the faults while the operator works, and returns when both have ended.
func (c *chaos) run(ctx context.Context, blows []blow, span time.Duration) {
	var wg sync.WaitGroup
	for _, b := range blows {
		wg.Go(func() {
			select {
			case <-ctx.Done():
			case <-time.After(time.Until(c.began.Add(b.at))):
				c.strike(ctx, b)
			}
		})
	}
	working, stop := context.WithTimeout(ctx, span)
	defer stop()
	wg.Go(func() { c.operate(working, rand.New(rand.NewPCG(uint64(c.seed), 2))) })
	wg.Wait()
	c.tail.Wait()
}

// claim marks a host as having a fault; false if it had one already.
func (c *chaos) claim(h ft.HostID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken[h] {
		return false
	}
	c.broken[h] = true
	return true
}

func (c *chaos) release(h ft.HostID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.broken, h)
}

// whole returns the hosts without a fault, those that do not vote first.
func (c *chaos) whole() []ft.HostID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc([]ft.HostID{"host-b", "host-d", "host-f", "host-a", "host-c", "host-e"}, func(h ft.HostID) bool { return c.broken[h] })
}

// status asks the first host that answers.
func (c *chaos) status(ctx context.Context) (s overview.Status, err error) {
	err = fmt.Errorf("every host has a fault")
	for _, h := range c.whole() {
		cl, failed := client(h)
		if failed != nil {
			return s, failed
		}
		s, err = cl.Status(ctx)
		cl.Close()
		if err == nil {
			return s, nil
		}
	}
	return s, err
}

// until polls until so is true. It returns the time that took, and false if it took longer than within.
func (c *chaos) until(ctx context.Context, within time.Duration, so func() bool) (time.Duration, bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !so() {
		select {
		case <-ctx.Done():
			return time.Since(began), false
		case <-time.After(200 * time.Millisecond):
		}
	}
	return time.Since(began), true
}

func (c *chaos) recovered(what string, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.took[what] = append(c.took[what], took)
}

// figures returns the figures of the run.
func (c *chaos) figures() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, %d minutes\n", c.seed, c.minutes)
	for _, kind := range sorted(c.counts) {
		fmt.Fprintf(&b, "%5d  %s\n", c.counts[kind], kind)
	}
	for _, what := range sorted(c.took) {
		all := c.took[what]
		slices.Sort(all)
		fmt.Fprintf(&b, "%s: median %.1fs, worst %.1fs of %d\n", what, all[len(all)/2].Seconds(), all[len(all)-1].Seconds(), len(all))
	}
	return b.String()
}

func sorted[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
