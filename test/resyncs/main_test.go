package main

import (
	"slices"
	"testing"
)

// Only the guests of a host that stays away are copied, each once.
func TestNoGuestIsCopiedInVain(t *testing.T) {
	const hosts, each = 5, 4
	for _, e := range events {
		want, do := 0, e.do
		e.do = func(c *cluster) {
			if do(c); e.before == nil && slices.ContainsFunc(c.hosts, func(h *host) bool { return h.off }) {
				want = 2 * each
			}
		}
		r, err := measure(e, hosts, each)
		if got := int(r.sent/guestBytes + 0.5); err != nil || got != want {
			t.Errorf("%s: got %d copies, %v: want %d", e.name, got, err, want)
		}
	}
}
