package server

import (
	"cmp"
	"slices"
)

// pending is the requests of a connection that the replica has yet to answer.
type pending struct {
	sent []sentPart // oldest first, so the handles rise
	next uint64
}

// sentPart is one part of an entry.
type sentPart struct {
	handle uint64
	of     *entry
}

// add returns the handle for a part of an entry.
func (p *pending) add(e *entry) (handle uint64) {
	handle, p.next = p.next, p.next+1
	p.sent = append(p.sent, sentPart{handle, e})
	return handle
}

// find returns the entry of a handle; nil: no such request is in flight.
func (p *pending) find(handle uint64) *entry {
	if i, found := p.search(handle); found {
		return p.sent[i].of
	}
	return nil
}

// remove takes out a request that find has found, and reports whether it was the oldest in flight.
func (p *pending) remove(handle uint64) (e *entry, oldest bool) {
	i, _ := p.search(handle)
	e = p.sent[i].of
	p.sent = slices.Delete(p.sent, i, i+1)
	return e, i == 0
}

func (p *pending) search(handle uint64) (int, bool) {
	return slices.BinarySearchFunc(p.sent, handle, func(s sentPart, handle uint64) int { return cmp.Compare(s.handle, handle) })
}
