package server

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/nbd"
	"ftagent/internal/relay"
)

// link is the way to one export of a replica. A request stays in its queue until the replica has confirmed it, or the link is dropped.
type link struct {
	guest      *guest
	generation int
	disk       string
	queue      []*entry    // oldest first
	conn       *connection // nil: the queue is held
	resync     *resync     // nil, unless the disk is syncing
	unflushed  backlog     // the writes that have left the queue, except those that a flush covers
}

// entry is a request in the queue of one link.
type entry struct {
	*request
	parts []span // what of it is sent
	open  int    // how many parts were sent and are not confirmed; 0: it was not sent
	// covers are the writes that a flush makes durable: those that were confirmed before it was sent.
	covers backlog
}

// connection is a link's connection to the replica. It counts only while it is that of its link.
type connection struct {
	*nbd.Conn
	outbox  chan parcel       // hold closes it
	pending map[uint64]*entry // by handle
	handle  uint64            // the next one
}

// parcel is an entry whose parts have the handles from first on.
type parcel struct {
	*entry
	first uint64
}

// outboxLength is enough for both exports of a link. If it is full, entries wait in the queue for the next reply.
const outboxLength = 2 * maxRequests

func newLink(g *guest, r relay.Replica, disk string) *link {
	l := &link{guest: g, generation: r.Generation, disk: disk, unflushed: backlog{unknown: true}}
	if r.Resyncs(disk) {
		l.resync = &resync{export: &export{guest: g, disk: disk, to: l}, written: sectors{}}
	}
	return l
}

// follow makes the link agree with the guest's record, and reports whether it is still needed.
func (l *link) follow() bool {
	r, ok := l.guest.replica(l.generation)
	if !ok || !r.Resyncs(l.disk) {
		l.resync = nil // a job that still runs gets errors
	}
	if !ok || !r.Sends(l.disk) {
		l.hold()
	}
	if ok && needsLink(r, l.disk) {
		return true
	}
	l.letGo(func(*entry) bool { return true })
	return false
}

// hold closes the connection. QEMU's writes and flushes stay, and are sent again on the next one. So do its reads from a sole replica.
func (l *link) hold() {
	if c := l.conn; c != nil {
		l.conn = nil
		l.guest.losses[l.generation]++
		c.Close()
		close(c.outbox)
	}
	r, _ := l.guest.replica(l.generation)
	l.letGo(func(e *entry) bool { return !e.changes() && !r.Sole || e.began.IsZero() })
	for _, e := range l.queue {
		e.open = 0
	}
}

// letGo takes entries out of the queue that the replica has not confirmed.
func (l *link) letGo(which func(*entry) bool) {
	l.queue = slices.DeleteFunc(l.queue, func(e *entry) bool {
		if !which(e) {
			return false
		}
		l.unflushed.addEntry(e)
		e.errno = nbd.EIO
		e.leave()
		return true
	})
}

// connect gives a link that is held a connection.
func (l *link) connect(conn *nbd.Conn) {
	c := &connection{Conn: conn, outbox: make(chan parcel, outboxLength), pending: map[uint64]*entry{}}
	l.conn = c
	l.guest.server.work.Go(func() { l.fail(c, c.send()) })
	l.guest.server.work.Go(func() { l.fail(c, l.receive(c)) })
	l.advance()
}

// add makes a request wait for this link.
func (l *link) add(q *request, parts []span) {
	q.waits++
	l.queue = append(l.queue, &entry{request: q, parts: parts})
	l.advance()
}

// advance sends each entry that overlaps no older one. The replica carries out requests in any order, so this is what keeps a write
// from being overtaken: by its own first copy from a lost connection of QEMU, or by older data of a resync.
func (l *link) advance() {
	c := l.conn
	for i, e := range l.queue {
		if c == nil || len(c.outbox) == outboxLength {
			return
		}
		if e.open > 0 || slices.ContainsFunc(l.queue[:i], func(older *entry) bool { return older.span().overlaps(e.span()) }) {
			continue
		}
		if e.Command == nbd.Flush {
			e.covers.merge(l.unflushed)
			l.unflushed = backlog{}
		}
		c.outbox <- parcel{entry: e, first: c.handle}
		e.open = len(e.parts)
		for range e.parts {
			c.pending[c.handle] = e
			c.handle++
		}
	}
}

func (c *connection) send() error {
	for p := range c.outbox {
		for i, s := range p.parts {
			if err := c.WriteRequest(p.part(s, p.first+uint64(i))); err != nil {
				return err
			}
		}
		if len(c.outbox) > 0 {
			continue
		}
		if err := c.Send(); err != nil {
			return err
		}
	}
	return nil
}

func (l *link) receive(c *connection) error {
	for {
		reply, err := c.ReadReply()
		if err != nil {
			return err
		}
		if reply.Error != 0 {
			return reply.Error
		}
		l.guest.mu.Lock()
		e := c.pending[reply.Handle]
		l.guest.mu.Unlock()
		if e == nil {
			return fmt.Errorf("%w: reply to no request", nbd.ErrProtocol)
		}
		if e.Command == nbd.Read {
			if err := c.ReadData(e.data); err != nil {
				return err
			}
		}
		if l.confirm(c, reply.Handle) {
			c.Hurry()
		}
	}
}

// confirm notes a reply, and reports whether more are due.
func (l *link) confirm(c *connection, handle uint64) bool {
	l.guest.mu.Lock()
	defer l.guest.mu.Unlock()
	if l.conn != c {
		return false
	}
	e := c.pending[handle]
	delete(c.pending, handle)
	if e.open--; e.open == 0 {
		l.queue = slices.DeleteFunc(l.queue, func(other *entry) bool { return other == e })
		if e.writes() && l.disk != relay.BeatsDisk {
			l.unflushed.add(e.parts...)
		}
		e.leave()
		l.advance()
	}
	return len(c.pending) > 0
}

// fail notes why a connection has ended, unless the relay has closed it.
func (l *link) fail(c *connection, err error) {
	l.guest.mu.Lock()
	defer l.guest.mu.Unlock()
	if l.conn != c {
		return
	}
	what := "beats"
	if l.disk != relay.BeatsDisk {
		what = "disk " + l.disk
	}
	err = fmt.Errorf("%s: %w", what, err)
	l.guest.suffer(l.generation, err, func(r relay.Replica) relay.Replica {
		if errno, answered := errors.AsType[nbd.Errno](err); answered && errno != nbd.ESHUTDOWN {
			return r.Fail(l.disk, err.Error())
		}
		return r.Disconnect(l.disk)
	})
}

// waiting returns the age of the oldest request in the queue, of those that may not take any time.
func (l *link) waiting() (age time.Duration) {
	for _, e := range l.queue {
		if !e.began.IsZero() {
			age = max(age, time.Since(e.began))
		}
	}
	return age
}
