package qemusim

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// This file models the undo files of a replica: a backup job saves the old blocks of an image through a tee into a qcow2 file of
// limited size, and a commit job copies them back. The files belong to the process, and end with it.

// undoTables is the space that an empty qcow2 image needs.
const undoTables = 256 << 10

// undoFile is what the backup job of one disk has saved.
type undoFile struct {
	disk, node string // node is the qcow2 node of the file
	save, tee  string // the IDs of its jobs
	filter     string // the backup job's filter, or empty once that job has ended
	limit      uint64
	saved      sectorSet
	extra      uint64 // the bytes that were saved beyond the sectors; used only with a Load
	incomplete bool   // a block was overwritten without being saved

	// These fields are the image's state when the job began.
	content Content
	surface surface
	stray   bool
	damage  uint64
}

func (u *undoFile) bytes() uint64 { return u.saved.extents().Bytes() + u.extra }

// ScratchFree returns the free space for the scratch files of QEMU's processes.
func (h *Host) ScratchFree(context.Context) (bytes uint64, known bool) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.ScratchBytes - min(h.ScratchBytes, h.scratchUsed()), true
}

func (h *Host) scratchUsed() (bytes uint64) {
	for _, d := range h.domains {
		if d.QEMU == nil {
			continue
		}
		for _, u := range d.QEMU.undo {
			bytes += undoTables + u.bytes()
		}
	}
	return bytes
}

// overwrite is called before some sectors of a disk are written through an export. extra is the size of the write beyond them.
func (q *QEMU) overwrite(disk string, at sectorSet, extra uint64) {
	u := q.undo[disk]
	if u == nil || u.incomplete {
		return
	}
	before := u.bytes()
	u.saved.merge(at)
	u.extra += extra
	tee := q.Jobs[u.tee]
	switch {
	case u.bytes() == before:
	case u.filter == "" || tee == nil || tee.Status != "ready":
		u.incomplete = true
	case undoTables+u.bytes() > u.limit, q.host.scratchUsed() > q.host.ScratchBytes:
		u.incomplete = true
		tee.Status, tee.ioStatus = "standby", "nospace"
	}
}

// mix records that a resync has written some of another instance's data to a disk, unless both have the same content.
func (d *Domain) mix(disk string, from *Domain) {
	if d.data[disk] == from.data[disk] || d.Metadata().State().Synced() {
		return
	}
	if d.mixed == nil {
		d.mixed = map[string]Content{}
	}
	d.mixed[disk] = d.data[disk]
}

// IsMixed reports whether an unfinished resync has left a disk in a state that the guest's disks never had.
func (d *Domain) IsMixed() bool {
	return slices.ContainsFunc(d.Definition().Disks, func(k ft.DiskSpec) bool {
		c, found := d.mixed[k.Target]
		return found && c == d.data[k.Target]
	})
}

// Recoverable returns the content that the disks would have after the saved blocks were copied back. Without complete undo files
// for all disks, it is the same as Content.
func (d *Domain) Recoverable() Content {
	restored := Domain{Live: d.Definition(), data: maps.Clone(d.data)}
	for _, k := range d.Definition().Disks {
		if d.QEMU == nil || d.QEMU.undo[k.Target] == nil || d.QEMU.undo[k.Target].incomplete {
			return d.Content()
		}
		restored.data[k.Target] = d.QEMU.undo[k.Target].content
	}
	return restored.Content()
}

// ofUndo handles the commands that only the undo files need.
func (q *QEMU) ofUndo(command string, in map[string]any) (out any, refusal string, known bool) {
	switch source := q.nodes[str(in, "device")]; {
	case command == "qom-get" && str(in, "path") == "/objects/masterKey0":
		return fmt.Sprintf("/var/lib/libvirt/qemu/domain-%d/master-key.aes", q.serial), "", true
	case command == "blockdev-create":
		refusal = q.create(in)
	case command == "blockdev-mirror" && source != nil && source.driver == "null-co":
		refusal = q.beginTee(source, in)
	case command == "block-commit":
		refusal = q.commit(source, in)
	default:
		return nil, "", false
	}
	if refusal == "" {
		q.record("%s %s", command, str(in, "job-id"))
	}
	return nil, refusal, true
}

// beginTee starts a mirror job that repeats the writes to a null node on another node.
func (q *QEMU) beginTee(source *node, in map[string]any) (refusal string) {
	id, target := str(in, "job-id"), q.nodes[str(in, "target")]
	switch {
	case q.Jobs[id] != nil:
		return fmt.Sprintf("Job ID '%s' already in use", id)
	case target == nil:
		return missing(str(in, "target"))
	case source.inactive || target.inactive:
		return "Block node is read-only"
	case source.bytes != target.bytes:
		return "Source and target image have different sizes"
	}
	filter := &node{name: str(in, "filter-node-name"), driver: "mirror_top", edges: []edge{{"backing", source.name}}, bytes: source.bytes}
	q.nodes[filter.name] = filter
	q.Jobs[id] = &Job{Status: "ready", of: source.name, target: target.name, filter: filter.name}
	return ""
}

// teeBelow returns the ID of the tee whose filter is the child of a node, or an empty string.
func (q *QEMU) teeBelow(name string) string {
	for _, id := range sorted(q.Jobs) {
		if j := q.Jobs[id]; j.source == "" && j.filter != "" && slices.Contains(q.Children(name), j.filter) {
			return id
		}
	}
	return ""
}

// beginSaving starts a backup job that saves the old blocks of an image through a tee. Its filter takes over the image's users.
func (q *QEMU) beginSaving(image *node, tee string, in map[string]any) (refusal string) {
	id, keep, file := str(in, "job-id"), q.nodes[str(in, "target")], q.nodes[q.Jobs[tee].target]
	d, disk := q.host.domains[q.uuid], image.target
	switch {
	case keep.inactive || image.inactive:
		return "Block node is read-only"
	case keep.bytes != image.bytes:
		return "Source and target image have different sizes"
	}
	if d.isEncrypted(disk) && !q.isEncrypted(file.name) {
		q.wrong("the blocks of an encrypted disk are saved in clear text")
	}
	filter := &node{name: str(in, "filter-node-name"), driver: "copy-before-write", passThrough: true, target: disk, bytes: image.bytes}
	q.replaceUsers(image.name, filter.name)
	filter.edges = []edge{{"file", image.name}}
	q.nodes[filter.name] = filter
	q.Jobs[id] = &Job{Status: "running", of: image.name, source: image.name, target: keep.name, filter: filter.name}
	if q.undo == nil {
		q.undo = map[string]*undoFile{}
	}
	q.undo[disk] = &undoFile{
		disk: disk, node: file.name, save: id, tee: tee, filter: filter.name, limit: q.nodes[q.Children(file.name)[0]].bytes, incomplete: d.IsMixed(),
		content: d.data[disk], surface: *d.surface(disk), stray: d.stray[disk], damage: d.damage[disk],
	}
	return ""
}

// replaceUsers moves the devices and exports of a node to another node.
func (q *QEMU) replaceUsers(from, to string) {
	for _, d := range q.drives() {
		if d.node == from {
			d.node = to
		}
	}
	for id, e := range q.exports {
		if e.node == from {
			e.node = to
			q.exports[id] = e
		}
	}
}

// dropFilter removes the filter of a job that is cancelled.
func (q *QEMU) dropFilter(id string) {
	j := q.Jobs[id]
	for _, u := range q.undo {
		if u.tee == id && u.filter != "" {
			q.wrong("a tee ends while a backup job may write to it: use after free")
		}
		if u.save == id {
			u.filter = ""
		}
	}
	q.replaceUsers(j.filter, j.of)
	for _, n := range q.nodes {
		if slices.Contains(q.Children(n.name), j.filter) {
			n.edges = []edge{{"file", j.of}}
		}
	}
	delete(q.nodes, j.filter)
	j.filter = ""
}

// commit starts a job that copies an undo file into its backing image. The image is a mixture until the job is ready.
func (q *QEMU) commit(file *node, in map[string]any) (refusal string) {
	id, image := str(in, "job-id"), q.nodes[str(in, "base-node")]
	switch {
	case q.Jobs[id] != nil:
		return fmt.Sprintf("Job ID '%s' already in use", id)
	case file == nil || image == nil || !slices.Contains(file.edges, edge{"backing", image.name}):
		return fmt.Sprintf("'%s' is not in this backing file chain", str(in, "base-node"))
	case q.serves(image.name), q.undo[image.target] == nil, q.undo[image.target].filter != "":
		return fmt.Sprintf("Permission conflict on node '%s': permissions 'write' are unshared", image.name)
	case q.writer(file.name) != "":
		return fmt.Sprintf("Node '%s' is busy: block device is in use by block job: mirror", file.name)
	}
	j := &Job{of: file.name, target: image.name, begun: q.w.now(), restores: q.undo[image.target]}
	if q.w.Time != nil {
		j.takes = q.w.Time.CopyDisk(q) / 4
	}
	q.Jobs[id] = j
	return ""
}

// restore completes a commit job.
func (q *QEMU) restore(j *Job) {
	d, u := q.host.domains[q.uuid], j.restores
	if j.Error = q.diskError(); j.Error != "" {
		j.Status = "concluded"
		return
	}
	j.Status = "ready"
	q.host.setTime(d, u.disk)
	delete(d.flushed, u.disk)
	if u.incomplete {
		d.fill(u.disk, q.w.newContent(nil, unordered))
		d.mix(u.disk, new(Domain))
		return
	}
	d.data[u.disk], *d.surface(u.disk) = u.content, u.surface
	delete(d.mixed, u.disk)
	d.repair(u.disk, &Domain{damage: map[string]uint64{u.disk: u.damage}})
	if u.stray {
		d.stray[u.disk] = true
	}
}
