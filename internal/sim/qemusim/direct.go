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
	if n.parted == nil {
		n.parted = new(q.w.now())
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
	q.Emit("QUORUM_REPORT_BAD", fmt.Sprintf(`{"node-name":%q,"error":"Input/output error"}`, n.name))
}
