package qemusim

import (
	"time"

	"ftagent/internal/machine/qmp"
)

// failure is the state of a guest whose own disks have failed.
type failure struct {
	faulted  bool               // the failure has paused the guest, and it has not been resumed
	broken   bool               // its images fail all writes
	status   string             // QEMU's io-status for the failure: nospace or failed
	failedAt time.Duration      // when the last write failed
	ahead    map[string]Content // by disk: the content that it has written to the relay only
}

// FailDisks makes the images of a running guest permanently full, which pauses the guest. The world must be locked.
func (q *QEMU) FailDisks() { q.failDisks("nospace") }

// BreakDisks makes every write to the images of a running guest fail with an I/O error. That pauses the guest if its error policy
// says so, and otherwise the guest receives the errors. The world must be locked.
func (q *QEMU) BreakDisks() { q.failDisks("failed") }

func (q *QEMU) failDisks(status string) {
	q.settle()
	q.broken, q.status = true, status
	q.failWrite()
}

// failWrite lets one write to the guest's images fail.
func (q *QEMU) failWrite() {
	q.failedAt = q.w.now()
	reason := qmp.BlockDevice{IOStatus: q.status}.Fault()
	for _, d := range q.devices {
		if q.toRelay(d) != nil {
			q.Emit("QUORUM_REPORT_BAD", `{"type": "write", "error": "`+reason+`", "node-name": "foot-`+d.target+`"}`)
		}
		q.Emit("BLOCK_IO_ERROR", `{"operation": "write", "reason": "`+reason+`", "node-name": "`+d.node+`"}`)
	}
	if q.status == "failed" && !q.stopsOnErrors() {
		if !q.host.domains[q.uuid].Live.SATA {
			q.WritesFailed++
		}
		return
	}
	q.faulted = true
	q.become("io-error")
}

// diskless reports whether a device uses the relay alone.
func (q *QEMU) diskless(d *device) bool { n := q.nodes[d.node]; return n != nil && n.local }

// hasDisk reports whether what is written to a device is kept, by its image or by a replica that is never dropped.
func (q *QEMU) hasDisk(d *device) bool {
	if g := q.attached(); g != nil && q.diskless(d) {
		return len(g.replicas) == 1 && g.replicas[0].Sole
	}
	return q.stored(d.node)
}

// failsAgain lets the next write of a guest fail if it goes to images that have failed, and reports whether it has.
func (q *QEMU) failsAgain() bool {
	for _, d := range q.devices {
		if q.broken && !d.shared && !q.diskless(d) {
			if q.w.now()-q.failedAt >= time.Second || q.stopsOnErrors() || q.status == "nospace" { // A guest that receives errors writes less often.
				q.failWrite()
			}
			return true
		}
	}
	return false
}

// contents returns the map that tracks the guest's writes to a device: the image's content, or failure.ahead if the device is
// diskless.
func (q *QEMU) contents(d *device) map[string]Content {
	own := q.host.domains[q.uuid].data
	if !q.diskless(d) {
		return own
	}
	if q.ahead == nil {
		q.ahead = map[string]Content{}
	}
	if _, ok := q.ahead[d.target]; !ok {
		q.ahead[d.target] = own[d.target]
	}
	return q.ahead
}
