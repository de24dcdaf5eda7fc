package qemusim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/relay"
)

// link is a relay's side of a replica.
type link struct {
	relay.Target
	remote *QEMU
	beats  uint64 // the serial of the export that it is connected to
	disks  map[string]*feed

	latched, answered bool
	disconnected      bool
	resumes           bool // the relay has closed the connections in order
	givenUp, failed   string
	beat              time.Duration  // when the last one was answered
	waiting           *time.Duration // since when a write is not confirmed; nil: none
}

// feed is the connection for one disk of a replica.
type feed struct {
	export  string
	serial  uint64
	syncing bool
}

// add adds disks that are syncing. Those that are latched stay so.
func (l *link) add(g *attached, exports map[string]string) error {
	for _, disk := range sorted(exports) {
		if g.Disks[disk] == 0 {
			return fmt.Errorf("the guest has no disk %s", disk)
		}
		if l.disks[disk] == nil {
			l.disks[disk] = &feed{export: exports[disk], syncing: true}
		}
	}
	return nil
}

// connect opens all connections to a replica, and gets a beat.
func (r *Relay) connect(l *link) error {
	var o *QEMU
	for _, c := range r.h.w.at(l.Address) {
		if c.nbd == l.Port && r.h.w.replicates(r.h, c.host) {
			o = c
		}
	}
	switch {
	case o == nil:
		return fmt.Errorf("connect to %s:%d: connection refused", l.Address, l.Port)
	case o.Deaf():
		return errSilent
	case !o.exported(l.Beats):
		return errors.New("export " + l.Beats + " is not available")
	}
	for _, disk := range sorted(l.disks) {
		if !o.exported(l.disks[disk].export) {
			return errors.New("export " + l.disks[disk].export + " is not available")
		}
	}
	l.remote, l.disconnected, l.resumes = o, false, false
	l.bind()
	r.beat(l)
	return nil
}

// bind notes which exports the connections lead to.
func (l *link) bind() {
	l.beats = l.remote.export(l.Beats).serial
	for _, f := range l.disks {
		f.serial = l.remote.export(f.export).serial
	}
}

// open reports whether the replica has not closed any connection that is needed.
func (l *link) open() bool {
	if l.remote.ended() || l.remote.export(l.Beats).serial != l.beats {
		return false
	}
	for _, f := range l.disks {
		if !f.syncing && l.remote.export(f.export).serial != f.serial {
			return false
		}
	}
	return true
}

// hears reports whether the replica would answer a beat.
func (r *Relay) hears(l *link) bool {
	return !r.down && !l.disconnected && l.open() && !l.remote.Deaf() && r.h.w.replicates(r.h, l.remote.host)
}

// takes reports whether it would confirm a write.
func (r *Relay) takes(l *link) bool {
	return r.hears(l) && l.failed == "" && (len(l.disks) == 0 || l.remote.DiskError == "" && !l.remote.DiskHangs)
}

func (r *Relay) beat(l *link) {
	l.beat, l.answered = r.now(), true
	if n := l.remote.nodes[l.remote.export(l.Beats).node]; n != nil {
		n.highest += 512
	}
}

// giveUp gives up the disks that are syncing.
func (l *link) giveUp(why string) {
	if l.givenUp == "" && (!l.latched || len(l.syncing()) > 0) {
		l.givenUp = why
	}
}

func (l *link) syncing() (all []string) {
	for disk, f := range l.disks {
		if f.syncing {
			all = append(all, disk)
		}
	}
	slices.Sort(all)
	return all
}

// tend sends a beat if one is due, and notices what has become of the connections.
func (r *Relay) tend(g *attached, l *link) {
	now := r.now()
	if r.h.w.replicates(r.h, l.remote.host) {
		l.disconnected = l.disconnected || !l.open()
		for _, f := range l.disks {
			if l.disconnected || l.remote.export(f.export).serial != f.serial {
				l.giveUp("the connection was closed")
			}
		}
	}
	due := r.h.w.Time == nil || now-l.beat >= relay.BeatEvery
	if due && !g.ended() && r.hears(l) && (l.latched || l.givenUp == "") {
		r.beat(l)
	}
	switch {
	case l.disconnected:
		l.giveUp("the connection was closed")
	case now-l.beat >= relay.SilentAfter:
		l.giveUp("it has answered no beat")
	case l.waiting != nil && now-*l.waiting >= relay.SlowAfter && !r.takes(l):
		l.giveUp("it has not confirmed a write")
	}
}

// offer sends a write to a replica. It reports whether the write waits for it.
func (r *Relay) offer(l *link) (waits bool) {
	if r.hears(l) && l.remote.DiskError != "" {
		if l.giveUp(l.remote.DiskError); l.latched {
			l.failed = l.remote.DiskError
		}
	}
	if r.takes(l) || len(l.disks) == 0 || !l.latched && l.givenUp != "" {
		l.waiting = nil
		return false
	}
	if l.waiting == nil {
		l.waiting = new(r.now())
	}
	return true
}

// gets reports whether the relay sends the writes to a disk to this replica, or holds them for it.
func (l *link) gets(disk string) bool {
	f := l.disks[disk]
	return f != nil && (!f.syncing || l.givenUp == "")
}

func (l *link) describe(now time.Duration) relay.Replica {
	out := relay.Replica{
		Target: l.Target, Latched: l.latched, Syncing: l.syncing(), GivenUp: l.givenUp,
		Failed: l.failed, Disconnected: l.disconnected && l.latched, Beat: now - l.beat, Answered: l.answered,
	}
	out.Exports = make(map[string]string, len(l.disks))
	for disk, f := range l.disks {
		out.Exports[disk] = f.export
	}
	if l.waiting != nil {
		out.Waiting = now - *l.waiting
	}
	return out
}
