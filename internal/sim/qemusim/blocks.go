package qemusim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// blocks are QEMU's disks: a graph of nodes, and the devices that use them.
type blocks struct {
	nodes   map[string]*node
	devices []*device
	flash   *device // for the firmware's variables; nil: it has none
	// Jobs are the block jobs that copy disks, by ID.
	Jobs    map[string]*Job
	nbd     int                     // port of the NBD server; 0: it does not run
	exports map[string]export       // by ID
	scratch map[string]*scratchFile // the files in its own directory, by path
	undo    map[string]*undoFile    // by disk
	made    int                     // counts the nodes without a name of their own
	// WritesFailed counts the guest's failed writes, and FlushesFailed its failed flushes.
	WritesFailed, FlushesFailed int64
	drains                      bool          // QEMU is blocked on a write to an unreachable host
	since                       time.Duration // when drains began
}

type node struct {
	name, driver string
	copied       bool   // for an nbd node: all earlier data has been copied to it
	own          bool   // created by blockdev-add, so it can be deleted
	edges        []edge // in the order in which they were added
	next         int    // for a quorum: the number of its next child
	needs        int    // for a quorum: the minimum number of children
	bytes        uint64
	remote       *QEMU          // the QEMU that an nbd node is connected to
	port         int            // port on remote
	link         uint64         // number of its connection
	export       string         // the name of the export that it requests
	holds        time.Duration  // how long writes wait if the connection is closed
	parted       *time.Duration // since when writes have been waiting; nil while the connection is open
	thread       bool           // it is in the I/O thread: see threads.go
	// bitmaps holds, by name, how many bytes have changed since the bitmap was created.
	bitmaps     map[string]int64
	dirty       map[string]sectorSet // the dirty sectors, by bitmap
	written     sectorSet            // the sectors written since the node was opened
	origins     map[string]int       // where each bitmap starts; see resync.origin
	began       map[string]Content   // what the image had when each bitmap of recent writes was added
	marked      []string             // the bitmaps in which the discard area (trim.go) is set
	awaitWrite  []string             // the bitmaps that are empty until the guest's next write
	target      string               // for libvirt's format node: the guest's disk
	file        string               // for libvirt's file node: its path
	passThrough bool                 // it is a raw node or a filter that passes all requests to its child
	local       bool                 // for an nbd node: it is connected to the relay
	resizes     bool                 // it holds the permission to resize its child
	fixesSize   bool                 // while it is active, it allows nobody to resize its child
	inactive    bool                 // it was opened while the process waited for a migration, and has not been exported
	formatted   uint64               // the size of the qcow2 image that it contains
	highest     uint64               // the end of the highest write
}

// passes reports whether the node is one of ftagent's nodes that pass writes on to their children.
func (n *node) passes() bool { return n.passThrough || n.driver == "quorum" }

type edge struct{ name, child string }

type device struct {
	shared   bool // it is on shared storage, and not copied
	id, node string
	target   string
	virtio   bool
}

// path returns QEMU's name for the device.
func (d *device) path() string {
	if d.target == variables {
		return "/machine/" + d.id
	}
	if d.virtio {
		return "/machine/peripheral/" + d.id + "/virtio-backend"
	}
	return d.id
}

// variables is the disk target name under which the UEFI variables are tracked.
const variables = "vars"

// drives returns the devices of the disks, and that of the firmware's variables.
func (q *QEMU) drives() []*device {
	if q.flash == nil {
		return q.devices
	}
	return append(slices.Clip(q.devices), q.flash)
}

// writeBack is how long a promoted secondary takes to write its overlays back.
const writeBack = time.Second

// diskBytes is the size of a disk, unless it was resized or created with another.
const diskBytes = 1 << 20

// disks creates the block nodes and devices that QEMU has at its start.
func (q *QEMU) disks(d Definition) {
	q.blocks = blocks{nodes: map[string]*node{}, Jobs: map[string]*Job{}, exports: map[string]export{}}
	add := func(name, driver string, edges ...edge) {
		q.nodes[name] = &node{name: name, driver: driver, own: true, edges: edges, next: 1, needs: 1, bytes: diskBytes}
	}
	if d.Arguments {
		add("#file", "file")
		add("parent0", d.Disks[0].Format, edge{"file", "#file"})
		child := "parent0"
		if d.Waits {
			child = "childs0"
			add("#h", "file")
			add("#a", "file")
			add("#hidden", "qcow2", edge{"file", "#h"}, edge{"backing", "parent0"})
			add("#active", "qcow2", edge{"file", "#a"}, edge{"backing", "#hidden"})
			add(child, "replication", edge{"file", "#active"})
		}
		add("colo-disk0", "quorum", edge{"children.0", child})
		q.devices = []*device{{id: d.Disks[0].Device, node: "colo-disk0", virtio: true}}
		return
	}
	if d.UEFI {
		add("libvirt-pflash1-storage", "file")
		add("libvirt-pflash1-format", "raw", edge{"file", "libvirt-pflash1-storage"})
		q.flash = &device{id: "system.flash1", target: variables, node: "libvirt-pflash1-format"}
		q.nodes[q.flash.node].target = variables
	}
	for i, k := range d.Disks {
		q.disk(len(d.Disks)-i, k) // libvirt does not number the disks in their order
	}
	for _, k := range d.Shared {
		q.plugShared(k)
	}
}

// disk adds a disk with the nodes that libvirt makes for it.
func (q *QEMU) disk(n int, k ft.DiskSpec) {
	add := func(name, driver string, edges ...edge) {
		q.nodes[name] = &node{name: name, driver: driver, own: true, edges: edges, next: 1, needs: 1, bytes: diskBytes}
	}
	storage, format := fmt.Sprintf("libvirt-%d-storage", n), fmt.Sprintf("libvirt-%d-format", n)
	add(storage, "file")
	add(format, k.Format, edge{"file", storage})
	q.devices = append(q.devices, &device{id: k.Device, target: k.Target, node: format, virtio: strings.HasPrefix(k.Device, "virtio") && !q.pinned})
	q.nodes[format].target, q.nodes[storage].file = k.Target, k.Image
	if q.host != nil && q.host.Sizes[k.Image] > 0 {
		q.nodes[format].bytes = q.host.Sizes[k.Image]
	}
	q.move(format, q.pinned)
}

// plug attaches another disk.
func (q *QEMU) plug(k ft.DiskSpec) { q.disk(len(q.devices)+10, k) }

// stored reports whether data written to a node is kept.
func (q *QEMU) stored(name string) bool {
	n := q.nodes[name]
	if n == nil || n.driver == "null-co" || n.driver == "blkdebug" && !n.passThrough || n.local {
		return false
	}
	if n.driver == "quorum" { // reads go to its first child
		first := q.nodes[n.edges[0].child]
		return first.remote == nil && q.stored(first.name)
	}
	for _, e := range n.edges {
		if q.stored(e.child) && (e.name == "file" || n.passThrough) {
			return true
		}
	}
	return len(n.edges) == 0
}

// replicate makes a secondary's overlays receive the guest's writes, or writes them back into the image.
func (q *QEMU) replicate(begins bool) {
	for _, name := range sorted(q.nodes) {
		n := q.nodes[name]
		if n == nil || n.driver != "replication" {
			continue
		}
		active := n.edges[0].child
		hidden := q.Children(active)[len(q.Children(active))-1]
		image := q.Children(hidden)[len(q.Children(hidden))-1]
		if begins {
			n.edges = []edge{{"file", active}, {"hidden disk", hidden}, {"secondary disk", image}}
			continue
		}
		q.after(writeBack, "overlays are written back", func() {
			n.edges = []edge{{"file", image}}
			if q.nodes[active] != nil {
				q.close(q.nodes[active])
			}
		})
	}
}

// Nodes returns the names of QEMU's block nodes, except for automatic names.
func (q *QEMU) Nodes() (all []string) {
	for _, name := range sorted(q.nodes) {
		if !strings.HasPrefix(name, "#") {
			all = append(all, name)
		}
	}
	return all
}

// Drives returns the nodes that the guest's disks use, in the order of the disks.
func (q *QEMU) Drives() (all []string) {
	for _, d := range q.devices {
		all = append(all, d.node)
	}
	return all
}

// Children returns the children of a node.
func (q *QEMU) Children(of string) (all []string) {
	if n := q.nodes[of]; n != nil {
		for _, e := range n.edges {
			all = append(all, e.child)
		}
	}
	return all
}

// takers returns the nodes, at any depth, that receive the writes to a quorum or a pass-through node.
func (q *QEMU) takers(of string) []string { return q.appendTakers(make([]string, 0, 16), of) }

func (q *QEMU) appendTakers(all []string, of string) []string {
	if n := q.nodes[of]; n != nil && n.passes() {
		for _, e := range n.edges {
			all = q.appendTakers(append(all, e.child), e.child)
		}
	}
	return all
}

// writer describes the device, job or node that has exclusive write access to a node. It returns an empty string if there is
// none.
func (q *QEMU) writer(name string) string {
	for _, d := range q.drives() {
		if d.node == name {
			return "device " + d.id
		}
	}
	for _, id := range sorted(q.Jobs) {
		if j := q.Jobs[id]; (j.target == name || j.source != "" && j.of == name) && j.Status != "concluded" {
			return "job " + id
		}
	}
	for _, p := range sorted(q.nodes) {
		if q.nodes[p].driver == "quorum" && slices.Contains(q.Children(p), name) {
			return "node " + p
		}
	}
	return ""
}

// parent returns the name of a parent of a node, or an empty string.
func (q *QEMU) parent(name string) string {
	for _, p := range sorted(q.nodes) {
		if slices.Contains(q.Children(p), name) {
			return p
		}
	}
	return ""
}
