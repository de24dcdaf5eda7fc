package qemusim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file simulates libvirt's own block operations on a running guest, and QMP transactions.

// Snapshot puts an overlay on the image of a disk, as virsh snapshot-create-as --disk-only does.
func (q *QEMU) Snapshot(disk int) {
	old := q.top(disk)
	n := q.image(old)
	n.edges = append(n.edges, edge{"backing", old})
	q.replace(old, n.name)
}

// image opens another image of the same size as a node of libvirt's.
func (q *QEMU) image(like string) *node {
	q.made++
	storage, format := fmt.Sprintf("libvirt-%d-storage", 100+q.made), fmt.Sprintf("libvirt-%d-format", 100+q.made)
	q.nodes[storage] = &node{name: storage, driver: "file", bytes: q.nodes[like].bytes}
	n := &node{name: format, driver: "qcow2", own: true, edges: []edge{{"file", storage}}, next: 1, needs: 1, bytes: q.nodes[like].bytes, target: q.nodes[like].target}
	q.nodes[format] = n
	q.move(format, q.nodes[like].thread)
	return n
}

// Commit writes the overlay of a disk back into its image, as virsh blockcommit --active --pivot does.
func (q *QEMU) Commit(disk int) {
	top := q.rootOf(disk)
	base := q.Children(top)[1]
	q.nodes[base].record(q.nodes[top].written)
	q.replace(top, base)
	q.close(q.nodes[top])
}

// Copy moves a disk to another image, as virsh blockcopy --pivot does.
func (q *QEMU) Copy(disk int) {
	old := q.rootOf(disk)
	q.replace(old, q.image(old).name)
	q.close(q.nodes[old])
}

// Resize makes a disk larger, as virsh blockresize does.
func (q *QEMU) Resize(disk int, bytes uint64) { q.nodes[q.rootOf(disk)].bytes = bytes }

// top returns libvirt's node of a disk, which may be below a quorum.
func (q *QEMU) top(disk int) string {
	name := q.devices[disk].node
	for q.nodes[name].passes() {
		name = q.Children(name)[0]
	}
	return name
}

// rootOf is like top, but reports an error if the disk is below a quorum, because QEMU refuses the operation in that case.
func (q *QEMU) rootOf(disk int) string {
	name := q.devices[disk].node
	if q.nodes[name].passes() {
		q.wrong("Need a root block node")
	}
	return q.top(disk)
}

// replace puts a node in the place of another one. The old one may become its child.
func (q *QEMU) replace(old, with string) {
	for _, d := range q.devices {
		if d.node == old {
			d.node = with
		}
	}
	for _, name := range sorted(q.nodes) {
		for i, e := range q.nodes[name].edges {
			if e.child == old && name != with {
				q.nodes[name].edges = slices.Clone(q.nodes[name].edges)
				q.nodes[name].edges[i].child = with
			}
		}
	}
}

// transact carries out all actions, or none.
func (q *QEMU) transact(in map[string]any) (name, refusal string) {
	actions, _ := in["actions"].([]any)
	var begun []string
	before, dirty := map[*node]map[string]int64{}, map[*node]map[string]sectorSet{}
	for _, n := range q.nodes {
		before[n], dirty[n] = n.bitmaps, n.dirty
		n.bitmaps, n.dirty = maps.Clone(n.bitmaps), maps.Clone(n.dirty)
	}
	for _, a := range actions {
		one, _ := a.(map[string]any)
		data, _ := one["data"].(map[string]any)
		switch kind := str(one, "type"); kind {
		case "block-dirty-bitmap-merge":
			refusal = q.merge(data)
		case "blockdev-backup":
			refusal = q.copy(kind, data)
			if refusal == "" {
				begun = append(begun, str(data, "job-id"))
			}
		default:
			name, refusal = q.bitmap(kind, data)
		}
		if refusal != "" {
			for n, bitmaps := range before {
				n.bitmaps, n.dirty = bitmaps, dirty[n]
			}
			for _, id := range begun {
				delete(q.Jobs, id)
			}
			return name, refusal
		}
	}
	return name, ""
}

// merge adds what other bitmaps have recorded to one.
func (q *QEMU) merge(in map[string]any) (refusal string) {
	n, target := q.nodes[str(in, "node")], str(in, "target")
	if n == nil {
		return missing(str(in, "node"))
	}
	if _, there := n.bitmaps[target]; !there {
		return fmt.Sprintf("Dirty bitmap '%s' not found", target)
	}
	all, _ := in["bitmaps"].([]any)
	for _, b := range all {
		of, _ := b.(map[string]any)
		from := q.nodes[str(of, "node")]
		if from == nil {
			return missing(str(of, "node"))
		}
		count, there := from.bitmaps[str(of, "name")]
		switch {
		case !there:
			return fmt.Sprintf("Dirty bitmap '%s' not found", str(of, "name"))
		case from.bytes != n.bytes:
			return "Bitmaps are of different sizes and can't be merged"
		}
		n.bitmaps[target] += count
		n.recordIn(target, from.dirty[str(of, "name")])
		n.origins[target] = min(n.origins[target], from.origins[str(of, "name")])
	}
	return ""
}

// Noted reports whether each disk has a dirty bitmap whose name starts with prefix.
func (q *QEMU) Noted(prefix string) bool {
	for i, d := range q.devices {
		noted := false
		for _, n := range append(q.takers(d.node), d.node, q.top(i)) {
			for name := range q.nodes[n].bitmaps {
				noted = noted || strings.HasPrefix(name, prefix)
			}
		}
		if !noted {
			return false
		}
	}
	return true
}

// DumpLive does what virsh dump --live does until QEMU has sent the guest's memory. libvirt knows no reason for the pause that
// follows, and which lasts until it has written the file. The world must be locked.
func (d *Domain) DumpLive() {
	d.Job = "a dump of its memory"
	d.QEMU.settle()
	d.QEMU.become("postmigrate")
}
