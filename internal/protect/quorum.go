package protect

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"ftagent/internal/ft"
)

// A disk can have a copy elsewhere if its device uses a quorum node. QEMU does not let two parents write to one node.
// So a placeholder stands in while the disk of a running guest moves onto the quorum or off it. The placeholder is
// named after the disk's own node: if an agent is stopped in the middle, the next one knows what belongs there, and
// puts it back before it resumes the guest.

const placeholders = "ftagent-"

func placeholderOf(node string) string { return placeholders + node }

// replicationOf names the replication node that a secondary has between the quorum of a disk and its image. After a
// promotion, QEMU writes the overlay back into the image, and the node then uses the image directly.
func replicationOf(disk int) string { return nth("childs0", disk) }

// device is a disk device in QEMU.
type device struct {
	path   string // in the QOM tree
	node   string // the block node that the device uses
	bytes  uint64
	thread string // the I/O thread in which its nodes must always be; empty: none
	aside  bool   // it uses a placeholder instead of node: see threads.go
}

// devices returns QEMU's disks by device ID.
func (q qemu) devices(ctx context.Context) (map[string]device, error) {
	var all []struct {
		QDev     string `json:"qdev"`
		Inserted *struct {
			Node  string `json:"node-name"`
			Image struct {
				Bytes uint64 `json:"virtual-size"`
			} `json:"image"`
		} `json:"inserted"`
	}
	if err := q.m.QMP(ctx, queryDevices, nil, &all); err != nil {
		return nil, err
	}
	threads, err := q.hasThreads(ctx)
	if err != nil {
		return nil, err
	}
	found := map[string]device{}
	for _, b := range all {
		if b.QDev == "" || b.Inserted == nil {
			continue
		}
		id := deviceOf(b.QDev)
		d := device{path: "/machine/peripheral/" + id, node: b.Inserted.Node, bytes: b.Inserted.Image.Bytes}
		if isAside(d.node) {
			d.node, d.aside = imageBehind(d.node), true
		}
		if threads && !strings.HasSuffix(b.QDev, virtioDisk) {
			if d.thread, err = q.threadOf(ctx, d); err != nil {
				return nil, err
			}
		}
		found[id] = d
	}
	return found, nil
}

// virtioDisk ends the path of a virtio-blk disk. Its nodes may leave the I/O thread, unlike those behind a SCSI controller.
const virtioDisk = "/virtio-backend"

// deviceOf extracts the ID of a device. QEMU gives it with or without its path.
func deviceOf(qdev string) string { return path.Base(strings.TrimSuffix(qdev, virtioDisk)) }

// disksOf returns the devices of a guest's disks, in the same order.
func (q qemu) disksOf(ctx context.Context, disks []ft.DiskSpec) ([]device, error) {
	found, err := q.devices(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]device, len(disks))
	for i, k := range disks {
		d, ok := found[k.Device]
		if !ok {
			return nil, fmt.Errorf("QEMU has no disk %s (%s)", k.Device, k.Target)
		}
		all[i] = d
	}
	return all, nil
}

// copiesOf names the inner quorum, below that of the disk, which holds the disk's copies.
func copiesOf(disk int) string { return "colo-copies" + strconv.Itoa(disk) }

// standOn attaches a device to a new quorum.
func (q qemu) standOn(ctx context.Context, d device, disk int) error {
	if err := q.raise(ctx, d, disk); err != nil {
		return err
	}
	return q.put(ctx, d, quorumOf(disk))
}

// raise makes the quorum for a device, which does not use it yet. Its children are the placeholder and the inner quorum
// of the copies. Both children must accept each write. So if the guest's own disk fails to write, the guest gets an
// error, as it would without a copy, and never reads old data.
//
// Of the copies one is enough. The first of them is a dummy that accepts every write and stores nothing, so that a lost
// copy causes no error in the guest. Reads from the dummy fail.
func (q qemu) raise(ctx context.Context, d device, disk int) error {
	quorum, copies, holder := quorumOf(disk), copiesOf(disk), placeholderOf(d.node)
	if err := q.sweep(ctx, quorum, copies, holder); err != nil {
		return err
	}
	if err := q.hold(ctx, d.node, d.bytes); err != nil {
		return err
	}
	none := args{
		"driver": "blkdebug", "image": args{"driver": "null-co", "size": d.bytes, "read-zeroes": true},
		"inject-error": []args{{"event": "none", "iotype": "read", "errno": int(syscall.EIO)}},
	}
	err := q.quorum(ctx, copies, 1, none)
	if err == nil {
		err = q.quorum(ctx, quorum, 2, holder, copies)
	}
	return err
}

// quorum adds a quorum node. A write must succeed on at least `needs` children; reads go to the first child that
// answers.
func (q qemu) quorum(ctx context.Context, name string, needs int, children ...any) error {
	return q.do(ctx, "blockdev-add", args{"driver": "quorum", "node-name": name, "vote-threshold": needs, "read-pattern": "fifo", "children": children})
}

// put attaches a device to a node. It must not be the device's current node: that crashes QEMU.
func (q qemu) put(ctx context.Context, d device, node string) error {
	change := args{"path": d.path, "property": "drive", "value": node}
	if d.thread == "" {
		return q.do(ctx, "qom-set", change)
	}
	if err := q.into(ctx, d.thread, node); err != nil {
		return err
	}
	left := d.node
	if d.aside {
		left = placeholderOf(d.node)
	}
	err := q.do(ctx, "qom-set", change)
	if err != nil {
		left = node
	}
	return errors.Join(err, q.into(ctx, "", left))
}

// hold creates the placeholder of a node.
func (q qemu) hold(ctx context.Context, node string, bytes uint64) error {
	return q.do(ctx, "blockdev-add", args{"driver": "null-co", "node-name": placeholderOf(node), "size": bytes, "read-zeroes": true})
}

// sweep deletes unused nodes, if they exist.
func (q qemu) sweep(ctx context.Context, nodes ...string) error {
	for _, n := range nodes {
		if err := q.may(ctx, "blockdev-del", args{"node-name": n}); err != nil {
			return err
		}
	}
	return nil
}

// sweepIn deletes a node if the graph has it, which spares QEMU a command while the guest is paused.
func (q qemu) sweepIn(ctx context.Context, g graph, node string) error {
	if !g.has(node) {
		return nil
	}
	return q.sweep(ctx, node)
}

// fill replaces the placeholder in a quorum with the disk that it stands for.
func (q qemu) fill(ctx context.Context, disk int) error {
	g, err := q.graph(ctx)
	if err != nil {
		return err
	}
	return q.fillAs(ctx, g, disk)
}

// fillAs is fill with a graph in which the disk's quorum is as it is now.
func (q qemu) fillAs(ctx context.Context, g graph, disk int) error {
	quorum := quorumOf(disk)
	holder := g.held(quorum)
	if holder == "" {
		return nil
	}
	own := strings.TrimPrefix(holder, placeholders)
	if r := replicationOf(disk); g.has(r) {
		own = r
	}
	if !g.stands(quorum, own) {
		if err := q.do(ctx, "x-blockdev-change", args{"parent": quorum, "node": own}); err != nil {
			return err
		}
	}
	if copies := copiesOf(disk); g.has(copies) { // the copies must come last, so that nothing is read from them
		if err := q.drop(ctx, g, quorum, func(child string) bool { return child == copies }); err != nil {
			return err
		}
		if err := q.do(ctx, "x-blockdev-change", args{"parent": quorum, "node": copies}); err != nil {
			return err
		}
	}
	if err := q.drop(ctx, g, quorum, func(child string) bool { return child == holder }); err != nil {
		return err
	}
	return q.do(ctx, "blockdev-del", args{"node-name": holder})
}

// goOn resumes a guest, but never on a placeholder. One that its owner has paused only gets its disks back.
func (q qemu) goOn(ctx context.Context) error {
	if err := q.refill(ctx); err != nil {
		return err
	}
	suspended, err := q.suspended(ctx)
	switch {
	case err != nil:
		return err
	case suspended:
		return q.back(ctx)
	}
	return q.resume(ctx)
}

// refill replaces the placeholders in all quorums of a paused guest.
func (q qemu) refill(ctx context.Context) error {
	g, err := q.graph(ctx)
	if err != nil {
		return err
	}
	var held []int
	for disk := range g.Nodes { // some may already have been put back
		if g.held(quorumOf(disk)) != "" {
			held = append(held, disk)
		}
	}
	if len(held) == 0 {
		return nil
	}
	return q.inMain(ctx, func() error { return q.fills(ctx, held) })
}

func (q qemu) fills(ctx context.Context, disks []int) error {
	for _, disk := range disks {
		if err := q.fill(ctx, disk); err != nil {
			return err
		}
	}
	return nil
}

// Enclosed reports whether each disk of a guest is on its own quorum.
func (p *Primary) Enclosed(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	all, err := p.q.disksOf(ctx, disks)
	if err != nil {
		return false, err
	}
	g, err := p.q.graph(ctx)
	for i, d := range all {
		if d.node != quorumOf(i) || g.held(d.node) != "" {
			return false, err
		}
	}
	return err == nil, err
}

// Raise makes the quorums that Enclose needs, which shortens the guest's pause. The guest may run.
func (p *Primary) Raise(ctx context.Context, disks []ft.DiskSpec) error {
	all, err := p.q.disksOf(ctx, disks)
	for i, d := range all {
		if err == nil && d.node != quorumOf(i) {
			err = p.q.raise(ctx, d, i)
		}
	}
	return err
}

// Enclose puts each disk of a guest on its own quorum. The guest must be paused.
func (p *Primary) Enclose(ctx context.Context, disks []ft.DiskSpec) error {
	return p.encloseAnd(ctx, disks, func(graph) error { return nil })
}

// encloseAnd is Enclose, and then does something with the copies of the disks, which are in the main thread.
func (p *Primary) encloseAnd(ctx context.Context, disks []ft.DiskSpec, do func(graph) error) error {
	all, err := p.q.disksOf(ctx, disks)
	if err != nil {
		return err
	}
	g, err := p.q.graph(ctx)
	if err != nil {
		return err
	}
	late := false
	for i, d := range all {
		if d.node == quorumOf(i) {
			continue
		}
		if g.held(quorumOf(i)) != placeholderOf(d.node) {
			late = true
			err = p.q.raise(ctx, d, i)
		}
		if err == nil {
			err = p.q.put(ctx, d, quorumOf(i))
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", disks[i].Target, err)
		}
	}
	if late {
		if g, err = p.q.graph(ctx); err != nil {
			return err
		}
	}
	fill := func() error {
		for i := range all {
			if err := p.q.fillAs(ctx, g, i); err != nil {
				return fmt.Errorf("disk %s: %w", disks[i].Target, err)
			}
		}
		return do(g)
	}
	if !slices.ContainsFunc(all, func(d device) bool { return d.thread != "" }) {
		return fill()
	}
	return p.q.inMain(ctx, fill)
}

// Release puts each disk back where libvirt expects it, which makes the guest an ordinary one again. The guest must be
// paused, its quorums must have no copies left, and its disks must be Written.
func (p *Primary) Release(ctx context.Context, disks []ft.DiskSpec) error {
	err := p.q.inMain(ctx, func() error {
		all, err := p.q.disksOf(ctx, disks)
		if err != nil {
			return err
		}
		for i, d := range all {
			if err := p.q.release(ctx, i, d); err != nil {
				return fmt.Errorf("disk %s: %w", disks[i].Target, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return p.q.mapRootComplex(ctx, true)
}

func (q qemu) release(ctx context.Context, disk int, d device) error {
	if n, is := diskOf(d.node); is { // another one if a disk before it was detached
		disk = n
	}
	quorum := quorumOf(disk)
	if d.node != quorum {
		return q.sweep(ctx, quorum, copiesOf(disk), placeholderOf(d.node), placeholderOf(quorum))
	}
	g, err := q.graph(ctx)
	if err != nil {
		return err
	}
	image := g.image(disk)
	if image == "" {
		return fmt.Errorf("%s does not stand on an image of libvirt's", quorum)
	}
	holder := placeholderOf(image)
	if g.held(quorum) == "" {
		if err := q.sweep(ctx, holder); err != nil {
			return err
		}
		if err := q.hold(ctx, image, d.bytes); err != nil {
			return err
		}
		if err := q.do(ctx, "x-blockdev-change", args{"parent": quorum, "node": holder}); err != nil {
			return err
		}
	}
	if copies := copiesOf(disk); g.has(copies) && !g.stands(quorum, copies) {
		if err := q.do(ctx, "x-blockdev-change", args{"parent": quorum, "node": copies}); err != nil {
			return err
		}
	}
	if err := q.drop(ctx, g, quorum, func(child string) bool { return child != holder && child != copiesOf(disk) }); err != nil {
		return err
	}
	if err := q.sweep(ctx, replicationOf(disk)); err != nil {
		return err
	}
	if err := q.put(ctx, d, image); err != nil {
		return err
	}
	return q.sweep(ctx, quorum, copiesOf(disk), holder, placeholderOf(quorum))
}

// Written reports whether a promoted secondary has written its overlays back into its images.
func (p *Primary) Written(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	g, err := p.q.graph(ctx)
	for i := range disks {
		if g.has(replicationOf(i)) && g.image(i) == "" {
			return false, err
		}
	}
	return err == nil, err
}

// drop removes children from a quorum.
func (q qemu) drop(ctx context.Context, g graph, quorum string, which func(node string) bool) error {
	for _, e := range g.below(quorum) {
		if which(g.name(e.Child)) {
			if err := q.do(ctx, "x-blockdev-change", args{"parent": quorum, "child": e.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// graph is QEMU's block graph.
type graph struct {
	Nodes []graphNode `json:"nodes"`
	Edges []edge      `json:"edges"`
}

type graphNode struct {
	ID   int    `json:"id"`
	Name string `json:"name"`
	Type string `json:"type"` // block-driver, block-backend or block-job
}

type edge struct {
	Parent int    `json:"parent"`
	Child  int    `json:"child"`
	Name   string `json:"name"`
}

func (q qemu) graph(ctx context.Context) (g graph, err error) {
	err = q.m.QMP(ctx, queryGraph, nil, &g)
	return g, err
}

func (g graph) name(id int) string {
	for _, n := range g.Nodes {
		if n.ID == id {
			return n.Name
		}
	}
	return ""
}

func (g graph) has(node string) bool {
	return slices.ContainsFunc(g.Nodes, func(n graphNode) bool { return n.Name == node })
}

// below returns the edges from a node to its children.
func (g graph) below(node string) (all []edge) {
	for _, e := range g.Edges {
		if g.name(e.Parent) == node {
			all = append(all, e)
		}
	}
	return all
}

// stands reports whether a node is a direct child of another one.
func (g graph) stands(on, node string) bool {
	return slices.ContainsFunc(g.below(on), func(e edge) bool { return g.name(e.Child) == node })
}

// copies returns the quorum that holds the copies of a disk. In a pair made by the released version, this is the disk's
// own quorum.
func (g graph) copies(disk int) string {
	if copies := copiesOf(disk); g.has(copies) {
		return copies
	}
	return quorumOf(disk)
}

// held returns the placeholder in a quorum, or an empty string.
func (g graph) held(quorum string) string {
	for _, e := range g.below(quorum) {
		if node := g.name(e.Child); strings.HasPrefix(node, placeholders) {
			return node
		}
	}
	return ""
}

// image returns libvirt's node for a disk on a quorum. It is empty if that node does not receive the writes yet.
func (g graph) image(disk int) string {
	quorum, replication := quorumOf(disk), replicationOf(disk)
	if g.has(replication) {
		for _, e := range g.below(replication) {
			if e.Name == "file" && isLibvirts(g.name(e.Child)) {
				return g.name(e.Child)
			}
		}
		return ""
	}
	for _, e := range g.below(quorum) {
		if node := g.name(e.Child); isLibvirts(node) {
			return node
		}
	}
	return strings.TrimPrefix(g.held(quorum), placeholders)
}

func isLibvirts(node string) bool { return strings.HasPrefix(node, "libvirt-") }

// imageBehind returns the node that a placeholder stands for, or the node itself if it is not a placeholder.
func imageBehind(node string) string { return strings.TrimPrefix(node, placeholders) }
