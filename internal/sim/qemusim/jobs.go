package qemusim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/machine/qmp"
)

// Job is a simulated block job that copies a disk.
type Job struct {
	Status, Error string // Status is empty while the job works normally
	Speed         int64  // the bandwidth limit; 0 if there is none
	target        string
	of            string // the node that it copies
	source        string // for a backup job: the node whose changes are sent
	bitmap        string
	rest          string // the bitmap that keeps what it has not sent
	paused        bool   // the guest has been paused since the job began
	pauses        bool   // an error pauses it
	bypassed      bool   // the device no longer writes through its filter
	begun, takes  time.Duration
	resync        *resync   // nil unless it resyncs through the relay
	checks        bool      // it sends the disk to a comparison in the relay
	after         int       // the guest's last write before it began
	filter        string    // the filter of a job of an undo file, until the job ends
	ioStatus      string    // the error that has paused such a job
	restores      *undoFile // for a commit job: what it copies back
	bytes, left   int64     // total and remaining bytes; used only with a Load
}

// copy starts to copy a node, either all of it or the changes in a bitmap.
func (q *QEMU) copy(command string, in map[string]any) (refusal string) {
	id, target := str(in, "job-id"), str(in, "target")
	if q.Jobs[id] != nil {
		return fmt.Sprintf("Job ID '%s' already in use", id)
	}
	if q.nodes[str(in, "device")] == nil {
		return missing(str(in, "device"))
	}
	refusal = q.mayWrite(target)
	if refusal != "" {
		return refusal
	}
	device := str(in, "device")
	if tee := q.teeBelow(target); tee != "" {
		return q.beginSaving(q.nodes[device], tee, in)
	}
	if command == "blockdev-backup" && str(in, "sync") == "none" { // it copies only on writes, and never ends
		q.Jobs[id] = &Job{Status: "running", target: target, of: device, source: device}
		return ""
	}
	if command == "blockdev-backup" {
		if _, there := q.nodes[device].bitmaps[str(in, "bitmap")]; !there && str(in, "sync") != "full" {
			return fmt.Sprintf("Bitmap '%s' could not be found", str(in, "bitmap"))
		}
		if q.nodes[device].passes() || len(q.Children(device)) == 0 {
			q.wrong("the guest's writes fail if the target of a backup job does")
		} else {
			device = q.Children(device)[0] // the node is a view, so use its child
		}
	}
	relayed := command == "blockdev-backup" && q.nodes[target].local
	if (command == "blockdev-mirror" || q.Version[0] < 9 && !relayed) && (q.threads && q.Run == "running" && slices.Contains(q.Drives(), device) || q.nodes[device].thread) {
		q.crash("a disk is written to in an I/O thread while " + command + " copies it: segmentation fault, or assertion failed")
		return ""
	}
	speed, _ := in["speed"].(float64)
	j := &Job{Speed: int64(speed), target: target, of: str(in, "device"), begun: q.w.now(), pauses: str(in, "on-target-error") == "stop"}
	if command == "blockdev-backup" {
		j.source, j.bitmap, j.paused = device, str(in, "bitmap"), q.Run != "running"
		if str(in, "bitmap-mode") == "always" {
			j.rest = j.bitmap
		}
		if str(in, "sync") == "full" {
			j.bitmap = ""
		}
		if n := q.nodes[j.of]; j.rest != "" && j.bitmap == "" {
			n.bitmaps[j.rest], n.origins[j.rest], n.dirty[j.rest] = int64(n.bytes), anywhere, allSectors()
		} else if j.rest != "" { // keep the bitmap non-empty so that its origin is not lost
			n.bitmaps[j.rest] = max(n.bitmaps[j.rest], 1)
		}
	} else if q.w.Time != nil {
		j.takes = q.w.Time.CopyDisk(q)
	}
	j.checks = relayed && q.toCheck(q.nodes[target])
	if relayed && !j.checks {
		q.beginResync(j)
	}
	q.weigh(j)
	if s := j.resync; s != nil && !s.link.remote.ended() { // The job's first blocks arrive at once.
		o := s.link.remote
		o.overwrite(s.disk, s.sectors, uint64(j.bytes))
		o.host.domains[o.uuid].mix(s.disk, q.host.domains[q.uuid])
	}
	q.Jobs[id] = j
	return ""
}

// SetsSpeed reports whether a command only changes the limit of a job.
func SetsSpeed(command string) bool { return command == "block-job-set-speed" }

// beginResync makes a backup job one that sends through the relay.
func (q *QEMU) beginResync(j *Job) {
	j.resync = q.resyncOf(q.nodes[j.target])
	j.after = q.acknowledged
	if j.resync == nil {
		j.breaks()
		return
	}
	if q.w.Time != nil && j.resync.disk != variables {
		j.takes = q.w.Time.CopyDisk(q)
	}
	if j.bitmap == "" && j.resync.disk != variables {
		q.record("full resync of %s", j.resync.disk)
	}
	j.resync.sectors = allSectors()
	if j.bitmap != "" {
		j.resync.sectors = q.nodes[j.of].dirty[j.bitmap]
		j.resync.origin, j.takes = q.nodes[j.of].origins[j.bitmap], j.takes/4
	}
}

// state returns a job's status, and its progress from 0 to 1000.
func (q *QEMU) state(j *Job) (status string, done int) {
	past := q.w.now() - j.begun
	switch {
	case j.Status != "":
		if j.Status == "concluded" && j.Error == "" && j.resync != nil {
			return j.Status, 1000
		}
		return j.Status, 750
	case q.isSilent(j.target):
		return "running", 750
	case j.checks:
		return q.checkState(j, past)
	case j.resync != nil:
		return q.resyncState(j, past)
	case q.nodes[j.target] != nil && q.nodes[j.target].remote != nil && q.nodes[j.target].remote.ended():
		j.breaks()
		return j.Status, 750
	case past < j.takes:
		return "running", int(1000 * past / j.takes)
	case j.restores != nil:
		q.restore(j)
		return j.Status, 1000
	case j.source != "":
		q.sent(j)
		return j.Status, 1000
	}
	if n := q.nodes[j.target]; n != nil {
		q.copied(n)
	}
	return "ready", 1000
}

// sent completes a backup job. What the guest has written in the meantime remains in the disk's bitmap of the same name, so the
// replica is in sync only if the guest was paused.
func (q *QEMU) sent(j *Job) {
	j.Status = "concluded"
	left := int64(written / 8)
	if j.paused {
		left = 0
	}
	if n := q.nodes[j.source]; n != nil {
		n.bitmaps[j.bitmap] = left
	}
	if n := q.nodes[j.target]; n != nil {
		n.copied = j.paused
	}
}

func (j *Job) breaks() {
	j.Status = "concluded"
	j.Error = "Input/output error"
	if j.pauses {
		j.Status, j.Error = "paused", ""
	}
}

func (q *QEMU) queryBlockJobs() any {
	all := []any{}
	for _, id := range sorted(q.Jobs) {
		io := "ok"
		if q.Jobs[id].Status == "paused" {
			io = "failed"
		}
		j := q.Jobs[id]
		job := jsonObject{"device": id, "io-status": cmp.Or(j.ioStatus, io)}
		for _, u := range q.undo {
			if id == u.save || id == u.tee {
				job["status"], job["paused"] = j.Status, j.ioStatus != ""
				job["offset"] = u.bytes()
			}
		}
		all = append(all, job)
	}
	return all
}

// drain makes QEMU wait for writes in flight to the replica of a disk. All of QEMU waits, including its monitor, until the
// other side answers or the connection is killed.
func (q *QEMU) drain() {
	if !q.drains && q.Silent == nil && q.writesToNobody() {
		q.drains, q.since = true, q.w.now()
		q.host.changed()
		q.drained()
	}
}

func (q *QEMU) drained() {
	q.after(drainsAgain, "waits for a silent host", func() {
		if q.ended() || !q.drains {
			return
		}
		if q.writesToNobody() && q.w.now()-q.since < givesUpAfter {
			q.drained()
			return
		}
		for _, j := range q.Jobs {
			if j.Status == "" && q.isSilent(j.target) {
				j.breaks()
			}
		}
		q.drains = false
		q.host.changed()
	})
}

// drainsAgain is how often an unresponsive connection is checked again.
const drainsAgain = 500 * time.Millisecond

// givesUpAfter is when TCP gives up. Linux takes a quarter of an hour, which is longer than the simulations wait.
const givesUpAfter = 3 * time.Minute

func (q *QEMU) writesToNobody() bool {
	for _, j := range q.Jobs {
		if j.Status == "" && q.isSilent(j.target) {
			return true
		}
	}
	return false
}

func (q *QEMU) queryJobs() any {
	all := []any{}
	for _, id := range sorted(q.Jobs) {
		status, done := q.state(q.Jobs[id])
		kind, total := "mirror", 1000
		if j := q.Jobs[id]; j.bytes > 0 {
			done, total = int(j.bytes-j.left), int(j.bytes)
		}
		if q.Jobs[id].source != "" {
			kind = "backup"
		}
		all = append(all, jsonObject{"id": id, "type": kind, "status": status, "error": q.Jobs[id].Error, "current-progress": done, "total-progress": total})
	}
	return all
}

// resyncAbove returns the resync whose filter is between a device and its node, or nil. Only the graph shows such a filter.
func (q *QEMU) resyncAbove(node string) *Job {
	for _, id := range sorted(q.Jobs) {
		if j := q.Jobs[id]; j.of == node && j.pauses && j.source == "" && !qmp.IsTee(id) && !j.bypassed && j.Status != "concluded" {
			return j
		}
	}
	return nil
}

func (q *QEMU) endJob(command string, in map[string]any) (id, refusal string) {
	id = str(in, "id")
	if command == "block-job-cancel" {
		id = str(in, "device")
	}
	j := q.Jobs[id]
	if j == nil {
		return id, fmt.Sprintf("Block job '%s' not found", id)
	}
	if command == "job-dismiss" {
		if j.Status != "concluded" {
			return id, fmt.Sprintf("Job '%s' in state '%s' cannot accept command verb 'dismiss'", id, j.Status)
		}
		delete(q.Jobs, id)
		return id, ""
	}
	force, _ := in["force"].(bool)
	if j.Status == "paused" && !force {
		return id, fmt.Sprintf("The block job for device '%s' is currently paused", id)
	}
	if j.filter != "" {
		q.dropFilter(id)
	}
	guestWrites := q.Run == "running" && !j.bypassed
	if force && j.pauses && j.Status != "concluded" && guestWrites {
		q.wrong("a mirror job ends while the guest writes: use after free")
	}
	if j.Status == "paused" || !q.isSilent(j.target) {
		if status, _ := q.state(j); status == "ready" && q.nodes[j.target] != nil {
			q.nodes[j.target].copied = true
		} else if status == "running" && j.resync != nil {
			j.Error = "Operation canceled"
		}
		j.Status = "concluded"
	}
	return id, ""
}

// copied gives the image behind an nbd node the content of the guest's disk.
func (q *QEMU) copied(n *node) {
	if o := n.remote; o != nil && !o.ended() && o.imageOf(n.export) != "" {
		disk := o.imageOf(n.export)
		o.host.domains[o.uuid].copyDisk(disk, q.host.domains[q.uuid])
	}
}
