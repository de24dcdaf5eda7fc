package qemusim

import (
	"fmt"
	"slices"
)

// awaitsDirectly reports whether a write is waiting for a replica to which QEMU is connected directly, without the relay. If
// the connection is closed, the write waits for the node's reconnect delay. It then fails on that node, and the sink node
// acknowledges it. Without a World.Time, writes never wait.
func (q *QEMU) awaitsDirectly() (waits bool) {
	if q.w.Time == nil {
		return false
	}
	for _, d := range q.devices {
		for _, name := range q.takers(d.node) {
			if n := q.nodes[name]; n.remote != nil {
				waits = q.awaitsNode(n) || waits
			}
		}
	}
	return waits
}

func (q *QEMU) awaitsNode(n *node) bool {
	o := q.reached(n)
	if o != nil && o.exported(n.export) && q.w.reaches(q, o) {
		if n.parted != nil {
			n.link = q.w.connects()
		}
		n.remote = o
		n.parted = nil
		if o.diskError() != "" {
			q.reportBad(n)
		}
		return o.Deaf() || o.DiskHangs
	}
	if n.parted == nil || n.redialed {
		n.parted, n.redialed = new(q.w.now()), false
	}
	if q.w.now()-*n.parted < n.holds {
		return true
	}
	q.reportBad(n)
	return false
}

// reportBad emits the event for a failed write to a quorum's child, once per node.
func (q *QEMU) reportBad(n *node) {
	if slices.Contains(q.bad, n) {
		return
	}
	q.bad, n.link = append(q.bad, n), q.w.connects()
	if len(q.sessions) == 0 {
		q.missedUnheard = n.remote
	}
	q.Emit("QUORUM_REPORT_BAD", fmt.Sprintf(`{"node-name":%q,"error":"Input/output error"}`, n.name))
}

// damageIfMissedUnheard handles a replica that is handed to the relay. If the replica has missed a write that nobody could notice,
// the difference becomes a silent corruption, which only a verification can find. Any other missed write remains an error.
func (q *QEMU) damageIfMissedUnheard(replica *QEMU) {
	if q.missedUnheard != replica {
		return
	}
	q.missedUnheard = nil
	own, theirs := q.host.domains[q.uuid], replica.host.domains[replica.uuid]
	for disk, content := range own.data {
		theirs.data[disk] = content
		theirs.surface(disk).sectors = own.surface(disk).sectors
	}
	replica.host.Damage(replica.uuid)
	if q.w.Damaged != nil {
		q.w.Damaged(replica)
	}
}
