package server

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

// buffers keeps the memory of writes for the next ones, by the power of two of its size. The relay's heap is small, so fresh memory
// would cost a garbage collection every few MiB.
type buffers [bits.UintSize]sync.Pool

// buffer is the memory of a write. Its users are the request and each message in an outbox, which may outlast the request. The methods
// do nothing for nil.
type buffer struct {
	bytes    []byte
	users    atomic.Int32
	pool     *sync.Pool
	giveBack func() // release, as a value that is allocated once
}

// get returns a buffer with one user. It has old data, and less than twice the size.
func (all *buffers) get(size int) *buffer {
	power := bits.Len(uint(max(size, 1) - 1))
	b, ok := all[power].Get().(*buffer)
	if !ok {
		b = &buffer{bytes: make([]byte, 1<<power), pool: &all[power]}
		b.giveBack = b.release
	}
	b.users.Add(1)
	return b
}

// lend adds a user, who calls the result instead of release.
func (b *buffer) lend() func() {
	if b == nil {
		return func() {}
	}
	b.users.Add(1)
	return b.giveBack
}

func (b *buffer) release() {
	if b != nil && b.users.Add(-1) == 0 {
		b.pool.Put(b)
	}
}
