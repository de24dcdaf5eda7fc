package worker

import "sync"

// Change changes what a part of the host remembers about a guest, and returns a copy. Each guest has one value of each type, with a lock
// of its own. It begins as the zero value, and is forgotten some time after the guest has gone.
func Change[T any](p *Pool, uuid string, change func(*T)) T {
	c := cellOf[T](p, uuid)
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.value)
	return c.value
}

// Recall returns what Change or Remember has left.
func Recall[T any](p *Pool, uuid string) T { return Change(p, uuid, func(*T) {}) }

// Remember replaces the value of its type.
func Remember[T any](p *Pool, uuid string, v T) { Change(p, uuid, func(is *T) { *is = v }) }

type cell[T any] struct {
	mu    sync.Mutex
	value T
}

func cellOf[T any](p *Pool, uuid string) *cell[T] {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.of(uuid)
	for _, c := range w.memory {
		if c, is := c.(*cell[T]); is {
			return c
		}
	}
	c := new(cell[T])
	w.memory = append(w.memory, c)
	return c
}
