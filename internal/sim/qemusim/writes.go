package qemusim

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/relay"
)

// A running guest writes to all of its disks continuously. The simulation makes one write each time the guest is polled, which
// is enough because nothing can observe what happens between two polls.

// writes is the state of a guest's disk writes.
type writes struct {
	// Idle means that the guest writes nothing.
	Idle bool
	// DiskError is the error with which this QEMU answers writes to its exported images, or empty if they succeed. DiskHangs
	// means that those writes get no answer, while everything else still does.
	DiskError string
	DiskHangs bool

	// Outcome is the answer to the last command that has had to wait for a write.
	Outcome error

	failure
	acknowledged int // counts the writes
	flushes      int
	wroteAt      time.Duration      // the time of the last write; used only with a Load
	completedAt  time.Duration      // when the last write was acknowledged
	found        map[string]Content // what the disks had before its first write
	partial      sectorSet          // the parts of the pending write that some image has
	bad          []*node            // the nodes on which a write has failed
	pending      bool               // a write is not acknowledged yet
	blocked      bool               // the monitor is waiting for the pending write
	then         func()             // the command that runs once the pending write completes; may be nil
}

// Settle lets all guests write, and all relays send the heartbeats that are due. The world must be locked.
func (w *World) Settle() {
	for _, h := range w.hosts {
		h.settle()
	}
}

func (h *Host) settle() {
	if !h.w.due(&h.relay.settledAt, settleEvery) {
		return
	}
	for _, uuid := range sorted(h.domains) {
		h.settleGuest(uuid)
	}
}

func (h *Host) settleGuest(uuid string) {
	if h.Halted {
		return
	}
	if g := h.relay.guests[uuid]; g != nil && !h.relay.down {
		for _, l := range g.replicas {
			h.relay.tend(g, l)
		}
	}
	if d := h.domains[uuid]; d != nil && d.QEMU != nil && (d.Live.Pair == nil || d.Live.Pair.Mechanism == ft.MechanismMirror) {
		d.QEMU.write()
	}
}

// settle is like World.Settle, but only for this guest.
func (q *QEMU) settle() {
	if q.host == nil {
		return
	}
	for _, h := range q.w.hosts {
		if h == q.host || h.relay.guests[q.uuid] != nil {
			h.settleGuest(q.uuid)
		}
	}
}

// Held reports whether a write of the guest was waiting for the relay at the last poll.
func (q *QEMU) Held() bool { return q.pending }

// Blocked reports whether the monitor is waiting for a write that the relay holds.
func (q *QEMU) Blocked() bool { return q.blocked }

// write makes a write, or tries to complete the one that is held.
func (q *QEMU) write() {
	if q.Hangs || !q.pending && !q.w.due(&q.wroteAt, writeEvery) {
		return
	}
	if q.Run == "running" && !q.Idle && !q.Unplugged && !q.blocked && !q.awaitsDirectly() {
		wasPending := q.pending
		q.pending = !q.failsAgain()
		if q.pending && !wasPending {
			q.beginWrite()
		}
	}
	if !q.pending || q.UsesRelay() && q.relayHolds() || q.disksHang {
		return
	}
	q.pending = false
	q.acknowledge()
	q.endWrite()
	if then := q.then; q.blocked {
		q.blocked, q.then = false, nil
		if then != nil {
			then()
		}
		q.host.changed()
	}
}

// relayHolds sends a write to all replicas of the relay, and reports whether it has to wait.
func (q *QEMU) relayHolds() bool {
	r, g := q.host.relay, q.attached()
	if r.down || g == nil || q.logHolds() {
		return true
	}
	for _, d := range q.drives() {
		if n := q.toRelay(d); n != nil && (n.export != g.Secret+"/"+d.target || g.Disks[d.target] == 0) {
			return true
		}
	}
	waits, confirmed := false, false
	for _, l := range g.replicas {
		waits = r.offer(l) || waits
		confirmed = confirmed || l.Required && l.waiting == nil
	}
	if waits {
		q.scatter()
	}
	return waits && !r.Flaws.FailsOpen && (!r.Flaws.AnyReplica || !confirmed)
}

// acknowledge completes a write. A replica's content advances only if the replica had all earlier writes.
func (q *QEMU) acknowledge() {
	q.acknowledged++
	q.completedAt = q.w.now()
	if g := q.attached(); g != nil && q.UsesRelay() {
		g.counters.Writes++
	}
	own, now, some := q.host.domains[q.uuid], q.w.newContent(q, q.acknowledged), false
	before, at := own.Content(), q.completedSectors()
	if q.found == nil {
		q.found = own.Contents()
	}
	for _, d := range q.drives() {
		if d.shared || !q.stored(d.node) && !q.diskless(d) {
			continue
		}
		for _, name := range append(q.takers(d.node), d.node) {
			q.nodes[name].recordWrite()
			q.nodes[name].record(at)
		}
		q.countWrite(d)
		q.logWrite(d, now)
		has := q.contents(d)
		if q.diskless(d) {
			before = has[d.target]
		} else {
			q.host.touch(q.uuid, d.target)
			own.surface(d.target).write(at, now)
		}
		for _, o := range q.receivers(d) {
			o.overwrite(d.target, at, 0)
			o.host.domains[o.uuid].mix(d.target, &Domain{data: has})
			o.host.touch(o.uuid, d.target)
			o.host.domains[o.uuid].surface(d.target).write(at, now)
			o.recordOn(d.target, at)
			if theirs := o.host.domains[o.uuid]; theirs.data[d.target] == has[d.target] {
				theirs.data[d.target] = now
			}
		}
		if q.w.Stored != nil {
			q.w.Stored(q, own.imageOf(d.target), has[d.target], now)
		}
		has[d.target], some = now, true
	}
	if some && q.w.Acknowledged != nil {
		q.w.Acknowledged(q, before, now)
	}
	if q.w.Flushes == nil || q.w.Flushes(q) {
		q.flush()
	}
}

// receivers returns the other QEMUs that store a write to a device now.
func (q *QEMU) receivers(d *device) (all []*QEMU) {
	for _, name := range append(q.takers(d.node), d.node) {
		n := q.nodes[name]
		if o := n.remote; o != nil && !o.ended() && o.exported(n.export) && q.w.reaches(q, o) && o.diskError() == "" {
			all = append(all, o)
		}
		if g := q.attached(); n.local && g != nil {
			for _, l := range g.replicas {
				if l.GetsRequestsFor(d.target) && q.host.relay.takes(l) && l.remote.imageOf(l.Exports[d.target]) == d.target {
					all = append(all, l.remote)
				}
			}
		}
	}
	for _, id := range sorted(q.Jobs) { // a mirror job passes each write on
		if j := q.Jobs[id]; j.Status == "" && j.source == "" && j.of == d.node {
			if o := q.nodes[j.target].remote; o != nil && !o.ended() && q.w.reaches(q, o) {
				all = append(all, o)
			}
		}
	}
	return all
}

// imageOf returns the disk whose image is exported under a name.
func (q *QEMU) imageOf(export string) string {
	if n := q.nodes[q.export(export).node]; n != nil {
		return n.target
	}
	return ""
}

// toRelay returns the node through which the writes to a device reach the relay, or nil.
func (q *QEMU) toRelay(d *device) *node {
	for _, name := range append(q.takers(d.node), d.node) {
		if q.nodes[name].local {
			return q.nodes[name]
		}
	}
	return nil
}

// UsesRelay reports whether the writes to any disk go to the relay.
func (q *QEMU) UsesRelay() bool {
	return slices.ContainsFunc(q.drives(), func(d *device) bool { return q.toRelay(d) != nil })
}

// equals reports whether another QEMU has the same content of a disk.
func (q *QEMU) equals(disk string, o *QEMU) bool {
	own, theirs := q.host.domains[q.uuid], o.host.domains[o.uuid]
	has, followed := own.data[disk]
	return !followed || theirs != nil && theirs.data[disk] == has
}

// Contents returns what the local disks of a guest have, by their targets.
func (d *Domain) Contents() map[string]Content { return maps.Clone(d.data) }

// Content returns what all local disks of a guest have; the zero value if they have different writes, or are mixed.
func (d *Domain) Content() (all Content) {
	if d.IsMixed() {
		return Content{}
	}
	for i, k := range d.Definition().Disks {
		switch c := d.data[k.Target]; {
		case i > 0 && c.span().written != all.span().written:
			return Content{}
		case i == 0 || c.span().flushed.age < all.span().flushed.age: // they may have been flushed one by one
			all = c
		}
	}
	return all
}

// Has reports whether each local disk of a guest has this content.
func (d *Domain) Has(all map[string]Content) bool {
	return !slices.ContainsFunc(d.Definition().Disks, func(k ft.DiskSpec) bool { return d.data[k.Target] != all[k.Target] })
}

// Drains reports whether a command waits for the guest's writes.
func Drains(command string) bool {
	switch command {
	case "stop", "transaction", "blockdev-reopen", "qom-set", "blockdev-backup", "blockdev-mirror", "x-blockdev-change":
		return true
	}
	return false
}

// block makes the monitor wait for the write that is held, and then carry out a command, which may be nil.
func (q *QEMU) block(then func()) {
	q.blocked, q.since, q.then, q.Outcome = true, q.w.now(), then, nil
	q.host.changed()
}

// anywhere is the origin of a bitmap that a comparison has filled. Such a bitmap is valid for a replica with any content.
const anywhere = -1

// resync is what a job sends to a replica through the relay.
type resync struct {
	link *link
	over *connection
	disk string
	// origin is the write after which the resync includes all changes. The value anywhere means that it includes all
	// differences.
	origin  int
	sectors sectorSet
}

// resyncOf returns the resync that a node leads to, or nil if the relay does not offer its export now.
func (q *QEMU) resyncOf(n *node) *resync {
	g, parts := q.attached(), strings.Split(n.export, "/")
	if g == nil || len(parts) != 3 || parts[0] != g.Secret {
		return nil
	}
	generation, _ := strconv.Atoi(parts[2])
	l := g.replica(generation)
	if l == nil || !l.IsResyncing(parts[1]) {
		return nil
	}
	return &resync{link: l, over: l.connections[parts[1]], disk: parts[1], origin: anywhere}
}

// resyncState is QEMU.state for a resync job.
func (q *QEMU) resyncState(j *Job, past time.Duration) (status string, done int) {
	r, s := q.host.relay, j.resync
	if now := q.resyncOf(q.nodes[j.target]); now == nil || now.over != s.over {
		j.breaks()
		return j.Status, 750
	}
	waits := r.offer(s.link)
	switch {
	case !s.link.IsResyncing(s.disk):
		j.breaks()
		return j.Status, 750
	case waits, j.left > 0:
		return "running", 750
	case past < j.takes:
		return "running", int(1000 * past / j.takes)
	}
	j.Status = "concluded"
	if j.rest != "" {
		q.nodes[j.of].bitmaps[j.rest] = 0
		delete(q.nodes[j.of].dirty, j.rest)
	}
	o := s.link.remote
	theirs := o.host.domains[o.uuid].data
	o.host.touch(o.uuid, s.disk)
	o.host.domains[o.uuid].surface(s.disk).receive(s.sectors, q.host.domains[q.uuid].surface(s.disk))
	o.recordOn(s.disk, s.sectors)
	logged := q.sendsLog(s.origin, s.disk, o.host.domains[o.uuid])
	known := logged || q.covers(s.origin, s.disk, theirs[s.disk])
	i := slices.IndexFunc(q.drives(), func(d *device) bool { return d.target == s.disk })
	detached := i < 0 // the job holds its image, to which nothing writes any more
	if known && o.imageOf(s.link.Exports[s.disk]) == s.disk && (detached || q.toRelay(q.drives()[i]) != nil || q.acknowledged == j.after) {
		theirs[s.disk] = q.host.domains[q.uuid].data[s.disk]
		delete(o.host.domains[o.uuid].mixed, s.disk)
		if s.origin == anywhere {
			o.host.Scans++
			o.host.domains[o.uuid].repair(s.disk, q.host.domains[q.uuid])
		} else if logged {
			delete(o.host.domains[o.uuid].stray, s.disk)
		}
	}
	return j.Status, 1000
}

// dialRelay connects an nbd node to the relay of this host.
func (q *QEMU) dialRelay(n *node) (refusal string) {
	n.local = true
	g := q.host.relay.guests[q.uuid]
	parts := strings.Split(strings.TrimSuffix(n.export, relay.LogSuffix), "/")
	switch {
	case q.host.relay.down:
		return "Failed to read initial magic: Unexpected end-of-file before all data were read"
	case g != nil && len(parts) > 1 && parts[0] == g.Secret && g.Disks[parts[1]] > 0 && (len(parts) == 2 || q.resyncOf(n) != nil || q.toCheck(n)):
		n.bytes = g.Disks[parts[1]]
		return ""
	}
	return "Requested export not available"
}

// reopen implements blockdev-reopen, which gives pass-through nodes other children, either all of them or none.
func (q *QEMU) reopen(in map[string]any) (names, refusal string) {
	all, _ := in["options"].([]any)
	turns := map[string]string{}
	for _, o := range all {
		options, _ := o.(map[string]any)
		n, child := q.nodes[str(options, "node-name")], q.nodes[str(options, "file")]
		switch {
		case n == nil:
			return "", "Failed to find node with node-name='" + str(options, "node-name") + "'"
		case n.driver == "blkdebug": // it is only flushed
			continue
		case n.driver == "qcow2":
			return n.name, q.setBacking(n, str(options, "backing"))
		case child == nil:
			return "", missing(str(options, "file"))
		case n.driver != "raw":
			return "", "Cannot change the option 'file'"
		case n.thread != child.thread && q.Version[0] < 8:
			q.crash("a hinge is turned to a node in another thread")
			return "", ""
		}
		turns[n.name] = child.name
	}
	for _, name := range sorted(turns) {
		n := q.nodes[name]
		oldChild := q.nodes[n.edges[0].child]
		n.edges, n.bytes = []edge{{"file", turns[name]}}, q.nodes[turns[name]].bytes
		if !oldChild.own && q.parent(oldChild.name) == "" {
			q.close(oldChild)
		}
		names += " " + name + "=" + turns[name]
	}
	for _, name := range sorted(turns) {
		q.move(turns[name], q.nodes[name].thread)
		q.turned(name)
	}
	q.checkDisks()
	return names[min(1, len(names)):], ""
}

// checkDisks notices a guest that runs without one of its disks.
func (q *QEMU) checkDisks() {
	for _, d := range q.drives() {
		if q.Run == "running" && !q.Unplugged && !q.hasDisk(d) {
			q.wrong("the guest runs without its disk " + d.id)
		}
	}
}
