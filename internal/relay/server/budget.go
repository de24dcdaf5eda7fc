package server

import (
	"context"
	"sync"
)

// The limits of the memory for requests. When one is reached, the relay reads no more from that export, and QEMU waits.
const (
	// maxLength is the most data in one request. QEMU splits larger ones.
	maxLength = 2 << 20
	// maxRequests and maxBytes are for one export. QEMU has at most 16 requests in flight on a connection.
	maxRequests = 64
	maxBytes    = 16 * maxLength
	// ownBytes is what each export may use whatever the others do, so that guests whose writes are held stop no other guest. For more,
	// all exports share sharedBytes.
	ownBytes    = maxLength
	sharedBytes = 256 << 20
)

// account is what the requests of one export use. It is guarded by budget.mu.
type account struct{ requests, bytes int }

// borrowed returns how much of the shared memory an account with so many bytes uses.
func borrowed(bytes int) int { return max(0, bytes-ownBytes) }

// budget is the memory for requests.
type budget struct {
	mu    sync.Mutex
	freed *sync.Cond
	lent  int
}

func newBudget() *budget {
	b := &budget{}
	b.freed = sync.NewCond(&b.mu)
	return b
}

// take waits until there is room for a request with so much data, or ctx ends.
func (b *budget) take(ctx context.Context, a *account, bytes int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.fits(a, bytes) {
		defer context.AfterFunc(ctx, b.wake)()
	}
	for !b.fits(a, bytes) {
		if err := ctx.Err(); err != nil {
			return err
		}
		b.freed.Wait()
	}
	b.book(a, 1, bytes)
	return nil
}

// tryTake is take if there is room now.
func (b *budget) tryTake(a *account, bytes int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	fits := b.fits(a, bytes)
	if fits {
		b.book(a, 1, bytes)
	}
	return fits
}

// give returns what take has taken.
func (b *budget) give(a *account, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.book(a, -1, -bytes)
	b.freed.Broadcast()
}

func (b *budget) wake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.freed.Broadcast()
}

func (b *budget) fits(a *account, bytes int) bool {
	return a.requests < maxRequests && a.bytes+bytes <= maxBytes && b.lent+borrowed(a.bytes+bytes)-borrowed(a.bytes) <= sharedBytes
}

func (b *budget) book(a *account, requests, bytes int) {
	b.lent += borrowed(a.bytes+bytes) - borrowed(a.bytes)
	a.requests += requests
	a.bytes += bytes
}
