package qemusim

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/relay"
)

// A simulated guest writes to sectors that are chosen to expose mistakes. It avoids the first block, which every resync sends.
// Each write has one sector in each half of the disk, so a list of changes is never a single extent. Each process advances
// through its own range of sectors, its lane, so its writes do not hide those of earlier processes.

const (
	firstSector = relay.BlockBytes / sectorBytes
	halfSectors = (sectorCount - firstSector) / 2

	// A lane has timeSlots sectors, each of which is used for slotLasts, followed by hostSlots sectors for the in-flight write
	// to each host.
	timeSlots   = 32
	slotLasts   = 4 * time.Second
	hostSlots   = 8
	laneSectors = timeSlots + hostSlots
)

// inLane returns the two sectors of a slot.
func (q *QEMU) inLane(slot int) (at sectorSet) {
	n := firstSector + q.process()%(halfSectors/laneSectors)*laneSectors + slot
	at.add(n)
	at.add(n + halfSectors)
	return at
}

// completedSectors returns the sectors of the write that is being acknowledged.
func (q *QEMU) completedSectors() sectorSet {
	at := q.inLane(int(q.host.relay.now().Abs() / slotLasts % timeSlots))
	at.merge(q.partial)
	q.partial = sectorSet{}
	return at
}

// reach gives the image on one host a part of the write in flight that no other image has.
func (q *QEMU) reach(o *QEMU, disk string) {
	at := q.inLane(timeSlots + slices.Index(q.w.hosts, o.host)%hostSlots)
	q.partial.merge(at)
	o.host.domains[o.uuid].surface(disk).put(at, sector{age: q.w.contents, stray: true})
	o.recordOn(disk, at)
}

// scatter delivers a different part of the in-flight write to each required replica, if there are several.
func (q *QEMU) scatter() {
	g, m := q.attached(), q.host.domains[q.uuid].Metadata()
	if g == nil || len(g.replicas) < 2 || m == nil || m.Replication == nil || !m.Replication.HasSet() {
		return
	}
	for _, l := range g.replicas {
		for disk := range l.Exports {
			if l.Required && l.open(disk) {
				q.reach(l.remote, disk)
			}
		}
	}
}

// checkResynced compares an image with a replica that is about to become required. The replica may differ only if it is still
// to be compared, and only in writes that were never acknowledged.
func (q *QEMU) checkResynced(disk string, o *QEMU) {
	own, theirs := q.host.domains[q.uuid], o.host.domains[o.uuid]
	if theirs == nil {
		return
	}
	m := theirs.Metadata()
	comparesLater := m != nil && m.Replication != nil && m.Replication.Uncompared
	image, replica := own.surface(disk), theirs.surface(disk)
	var different sectorSet
	for n := range image.sectors {
		switch a, b := image.sectors[n], replica.sectors[n]; {
		case a == b, q.partial.has(n):
		case comparesLater && (a.stray || b.stray):
			theirs.recordStray(disk)
		default:
			different.add(n)
		}
	}
	if where := different.extents(); len(where) > 0 {
		q.wrong(fmt.Sprintf("after its resync, the replica of %s on %s differs in %v", disk, o.host.Name, where))
	}
}
