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

const Placeholders = "ftagent-"

func PlaceholderOf(node string) string { return Placeholders + node }

// ReplicationOf names the replication node that a secondary has between the quorum of a disk and its image. After a
// promotion, QEMU writes the overlay back into the image, and the node then uses the image directly.
func ReplicationOf(disk int) string { return Nth("childs0", disk) }

// Device is a disk device in QEMU.
type Device struct {
	path   string // in the QOM tree
	Node   string // the block node that the device uses
	Bytes  uint64
	thread string // the I/O thread in which its nodes must always be; empty: none
	aside  bool   // it uses a placeholder instead of node: see threads.go
}

// Devices returns QEMU's disks by device ID.
func (q QEMU) Devices(ctx context.Context) (map[string]Device, error) {
	var all []struct {
		QDev     string `json:"qdev"`
		Inserted *struct {
			Node  string `json:"node-name"`
			Image struct {
				Bytes uint64 `json:"virtual-size"`
			} `json:"image"`
		} `json:"inserted"`
	}
	if err := q.Monitor.QMP(ctx, QueryDevices, nil, &all); err != nil {
		return nil, err
	}
	threads, err := q.HasThreads(ctx)
	if err != nil {
		return nil, err
	}
	found := map[string]Device{}
	for _, b := range all {
		if b.QDev == "" || b.Inserted == nil {
			continue
		}
		id := DeviceOf(b.QDev)
		d := Device{path: "/machine/peripheral/" + id, Node: b.Inserted.Node, Bytes: b.Inserted.Image.Bytes}
		if isAside(d.Node) {
			d.Node, d.aside = ImageBehind(d.Node), true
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

// DeviceOf extracts the ID of a device. QEMU gives it with or without its path.
func DeviceOf(qdev string) string { return path.Base(strings.TrimSuffix(qdev, virtioDisk)) }

// DisksOf returns the devices of a guest's disks, in the same order.
func (q QEMU) DisksOf(ctx context.Context, disks []ft.DiskSpec) ([]Device, error) {
	found, err := q.Devices(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]Device, len(disks))
	for i, k := range disks {
		d, ok := found[k.Device]
		if !ok {
			return nil, fmt.Errorf("QEMU has no disk %s (%s)", k.Device, k.Target)
		}
		all[i] = d
	}
	return all, nil
}

// ReplicasOf names the inner quorum, below that of the disk, which holds the disk's copies.
func ReplicasOf(disk int) string { return "colo-copies" + strconv.Itoa(disk) }

// InsertQuorum attaches a device to a new quorum.
func (q QEMU) InsertQuorum(ctx context.Context, d Device, disk int) error {
	if err := q.raise(ctx, d, disk); err != nil {
		return err
	}
	return q.Put(ctx, d, QuorumOf(disk))
}

// raise makes the quorum for a device, which does not use it yet. Its children are the placeholder and the inner quorum
// of the copies. Both children must accept each write. So if the guest's own disk fails to write, the guest gets an
// error, as it would without a copy, and never reads old data.
//
// Of the copies one is enough. The first of them is a dummy that accepts every write and stores nothing, so that a lost
// copy causes no error in the guest. Reads from the dummy fail.
func (q QEMU) raise(ctx context.Context, d Device, disk int) error {
	quorum, copies, holder := QuorumOf(disk), ReplicasOf(disk), PlaceholderOf(d.Node)
	if err := q.Sweep(ctx, quorum, copies, holder); err != nil {
		return err
	}
	if err := q.AddPlaceholder(ctx, d.Node, d.Bytes); err != nil {
		return err
	}
	none := Args{
		"driver": "blkdebug", "image": Args{"driver": "null-co", "size": d.Bytes, "read-zeroes": true},
		"inject-error": []Args{{"event": "none", "iotype": "read", "errno": int(syscall.EIO)}},
	}
	err := q.quorum(ctx, copies, 1, none)
	if err == nil {
		err = q.quorum(ctx, quorum, 2, holder, copies)
	}
	return err
}

// quorum adds a quorum node. A write must succeed on at least `needs` children; reads go to the first child that
// answers.
func (q QEMU) quorum(ctx context.Context, name string, needs int, children ...any) error {
	return q.Do(ctx, "blockdev-add", Args{"driver": "quorum", "node-name": name, "vote-threshold": needs, "read-pattern": "fifo", "children": children})
}

// Put attaches a device to a node. It must not be the device's current node: that crashes QEMU.
func (q QEMU) Put(ctx context.Context, d Device, node string) error {
	change := Args{"path": d.path, "property": "drive", "value": node}
	if d.thread == "" {
		return q.Do(ctx, "qom-set", change)
	}
	if err := q.into(ctx, d.thread, node); err != nil {
		return err
	}
	left := d.Node
	if d.aside {
		left = PlaceholderOf(d.Node)
	}
	err := q.Do(ctx, "qom-set", change)
	if err != nil {
		left = node
	}
	return errors.Join(err, q.into(ctx, "", left))
}

// AddPlaceholder creates the placeholder of a node.
func (q QEMU) AddPlaceholder(ctx context.Context, node string, bytes uint64) error {
	return q.Do(ctx, "blockdev-add", Args{"driver": "null-co", "node-name": PlaceholderOf(node), "size": bytes, "read-zeroes": true})
}

// Sweep deletes unused nodes, if they exist.
func (q QEMU) Sweep(ctx context.Context, nodes ...string) error {
	for _, n := range nodes {
		if err := q.May(ctx, "blockdev-del", Args{"node-name": n}); err != nil {
			return err
		}
	}
	return nil
}

// SweepIn deletes a node if the graph has it, which spares QEMU a command while the guest is paused.
func (q QEMU) SweepIn(ctx context.Context, g Graph, node string) error {
	if !g.Has(node) {
		return nil
	}
	return q.Sweep(ctx, node)
}

// Fill replaces the placeholder in a quorum with the disk that it stands for.
func (q QEMU) Fill(ctx context.Context, disk int) error {
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	return q.fillAs(ctx, g, disk)
}

// fillAs is fill with a graph in which the disk's quorum is as it is now.
func (q QEMU) fillAs(ctx context.Context, g Graph, disk int) error {
	quorum := QuorumOf(disk)
	holder := g.held(quorum)
	if holder == "" {
		return nil
	}
	own := strings.TrimPrefix(holder, Placeholders)
	if r := ReplicationOf(disk); g.Has(r) {
		own = r
	}
	if !g.HasChild(quorum, own) {
		if err := q.Do(ctx, "x-blockdev-change", Args{"parent": quorum, "node": own}); err != nil {
			return err
		}
	}
	if copies := ReplicasOf(disk); g.Has(copies) { // the copies must come last, so that nothing is read from them
		if err := q.drop(ctx, g, quorum, func(child string) bool { return child == copies }); err != nil {
			return err
		}
		if err := q.Do(ctx, "x-blockdev-change", Args{"parent": quorum, "node": copies}); err != nil {
			return err
		}
	}
	if err := q.drop(ctx, g, quorum, func(child string) bool { return child == holder }); err != nil {
		return err
	}
	return q.Do(ctx, "blockdev-del", Args{"node-name": holder})
}

// Resume resumes a guest, but never on a placeholder. One that its owner has paused only gets its disks back.
func (q QEMU) Resume(ctx context.Context) error {
	if err := q.Refill(ctx); err != nil {
		return err
	}
	suspended, err := q.suspended(ctx)
	switch {
	case err != nil:
		return err
	case suspended:
		return q.back(ctx)
	}
	return q.Continue(ctx)
}

// Refill replaces the placeholders in all quorums of a paused guest.
func (q QEMU) Refill(ctx context.Context) error {
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	var held []int
	for disk := range g.Nodes { // some may already have been put back
		if g.held(QuorumOf(disk)) != "" {
			held = append(held, disk)
		}
	}
	if len(held) == 0 {
		return nil
	}
	return q.InMain(ctx, func() error { return q.fills(ctx, held) })
}

func (q QEMU) fills(ctx context.Context, disks []int) error {
	for _, disk := range disks {
		if err := q.Fill(ctx, disk); err != nil {
			return err
		}
	}
	return nil
}

// HasQuorums reports whether each disk of a guest is on its own quorum.
func (p *Primary) HasQuorums(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return false, err
	}
	g, err := p.QEMU.Graph(ctx)
	for i, d := range all {
		if d.Node != QuorumOf(i) || g.held(d.Node) != "" {
			return false, err
		}
	}
	return err == nil, err
}

// PrepareQuorums makes the quorums that Enclose needs, which shortens the guest's pause. The guest may run.
func (p *Primary) PrepareQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	for i, d := range all {
		if err == nil && d.Node != QuorumOf(i) {
			err = p.QEMU.raise(ctx, d, i)
		}
	}
	return err
}

// InsertQuorums puts each disk of a guest on its own quorum. The guest must be paused.
func (p *Primary) InsertQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	return p.InsertQuorumsAnd(ctx, disks, func(Graph) error { return nil })
}

// InsertQuorumsAnd is Enclose, and then does something with the copies of the disks, which are in the main thread.
func (p *Primary) InsertQuorumsAnd(ctx context.Context, disks []ft.DiskSpec, do func(Graph) error) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	late := false
	for i, d := range all {
		if d.Node == QuorumOf(i) {
			continue
		}
		if g.held(QuorumOf(i)) != PlaceholderOf(d.Node) {
			late = true
			err = p.QEMU.raise(ctx, d, i)
		}
		if err == nil {
			err = p.QEMU.Put(ctx, d, QuorumOf(i))
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", disks[i].Target, err)
		}
	}
	if late {
		if g, err = p.QEMU.Graph(ctx); err != nil {
			return err
		}
	}
	fill := func() error {
		for i := range all {
			if err := p.QEMU.fillAs(ctx, g, i); err != nil {
				return fmt.Errorf("disk %s: %w", disks[i].Target, err)
			}
		}
		return do(g)
	}
	if !slices.ContainsFunc(all, func(d Device) bool { return d.thread != "" }) {
		return fill()
	}
	return p.QEMU.InMain(ctx, fill)
}

// RemoveQuorums puts each disk back where libvirt expects it, which makes the guest an ordinary one again. The guest must be
// paused, its quorums must have no copies left, and its disks must be Written.
func (p *Primary) RemoveQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	return p.QEMU.InMain(ctx, func() error {
		all, err := p.QEMU.DisksOf(ctx, disks)
		if err != nil {
			return err
		}
		for i, d := range all {
			if err := p.QEMU.RemoveQuorum(ctx, i, d); err != nil {
				return fmt.Errorf("disk %s: %w", disks[i].Target, err)
			}
		}
		return nil
	})
}

func (q QEMU) RemoveQuorum(ctx context.Context, disk int, d Device) error {
	if n, is := DiskOf(d.Node); is { // another one if a disk before it was detached
		disk = n
	}
	quorum := QuorumOf(disk)
	if d.Node != quorum {
		return q.Sweep(ctx, quorum, ReplicasOf(disk), PlaceholderOf(d.Node), PlaceholderOf(quorum))
	}
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	image := g.Image(disk)
	if image == "" {
		return fmt.Errorf("%s does not stand on an image of libvirt's", quorum)
	}
	holder := PlaceholderOf(image)
	if g.held(quorum) == "" {
		if err := q.Sweep(ctx, holder); err != nil {
			return err
		}
		if err := q.AddPlaceholder(ctx, image, d.Bytes); err != nil {
			return err
		}
		if err := q.Do(ctx, "x-blockdev-change", Args{"parent": quorum, "node": holder}); err != nil {
			return err
		}
	}
	if copies := ReplicasOf(disk); g.Has(copies) && !g.HasChild(quorum, copies) {
		if err := q.Do(ctx, "x-blockdev-change", Args{"parent": quorum, "node": copies}); err != nil {
			return err
		}
	}
	if err := q.drop(ctx, g, quorum, func(child string) bool { return child != holder && child != ReplicasOf(disk) }); err != nil {
		return err
	}
	if err := q.Sweep(ctx, ReplicationOf(disk)); err != nil {
		return err
	}
	if err := q.Put(ctx, d, image); err != nil {
		return err
	}
	return q.Sweep(ctx, quorum, ReplicasOf(disk), holder, PlaceholderOf(quorum))
}

// Written reports whether a promoted secondary has written its overlays back into its images.
func (p *Primary) Written(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	g, err := p.QEMU.Graph(ctx)
	for i := range disks {
		if g.Has(ReplicationOf(i)) && g.Image(i) == "" {
			return false, err
		}
	}
	return err == nil, err
}

// drop removes children from a quorum.
func (q QEMU) drop(ctx context.Context, g Graph, quorum string, which func(node string) bool) error {
	for _, e := range g.Below(quorum) {
		if which(g.Name(e.Child)) {
			if err := q.Do(ctx, "x-blockdev-change", Args{"parent": quorum, "child": e.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Graph is QEMU's block graph.
type Graph struct {
	Nodes []GraphNode `json:"nodes"`
	Edges []edge      `json:"edges"`
}

type GraphNode struct {
	ID   int    `json:"id"`
	Name string `json:"name"`
	Type string `json:"type"` // block-driver, block-backend or block-job
}

type edge struct {
	Parent int    `json:"parent"`
	Child  int    `json:"child"`
	Name   string `json:"name"`
}

func (q QEMU) Graph(ctx context.Context) (g Graph, err error) {
	err = q.Monitor.QMP(ctx, QueryGraph, nil, &g)
	return g, err
}

func (g Graph) Name(id int) string {
	for _, n := range g.Nodes {
		if n.ID == id {
			return n.Name
		}
	}
	return ""
}

func (g Graph) Has(node string) bool {
	return slices.ContainsFunc(g.Nodes, func(n GraphNode) bool { return n.Name == node })
}

// Below returns the edges from a node to its children.
func (g Graph) Below(node string) (all []edge) {
	for _, e := range g.Edges {
		if g.Name(e.Parent) == node {
			all = append(all, e)
		}
	}
	return all
}

// HasChild reports whether a node is a direct child of another one.
func (g Graph) HasChild(on, node string) bool {
	return slices.ContainsFunc(g.Below(on), func(e edge) bool { return g.Name(e.Child) == node })
}

// Replicas returns the quorum that holds the copies of a disk. In a pair made by the released version, this is the disk's
// own quorum.
func (g Graph) Replicas(disk int) string {
	if copies := ReplicasOf(disk); g.Has(copies) {
		return copies
	}
	return QuorumOf(disk)
}

// held returns the placeholder in a quorum, or an empty string.
func (g Graph) held(quorum string) string {
	for _, e := range g.Below(quorum) {
		if node := g.Name(e.Child); strings.HasPrefix(node, Placeholders) {
			return node
		}
	}
	return ""
}

// Image returns libvirt's node for a disk on a quorum. It is empty if that node does not receive the writes yet.
func (g Graph) Image(disk int) string {
	quorum, replication := QuorumOf(disk), ReplicationOf(disk)
	if g.Has(replication) {
		for _, e := range g.Below(replication) {
			if e.Name == "file" && IsLibvirts(g.Name(e.Child)) {
				return g.Name(e.Child)
			}
		}
		return ""
	}
	for _, e := range g.Below(quorum) {
		if node := g.Name(e.Child); IsLibvirts(node) {
			return node
		}
	}
	return strings.TrimPrefix(g.held(quorum), Placeholders)
}

func IsLibvirts(node string) bool { return strings.HasPrefix(node, "libvirt-") }

// ImageBehind returns the node that a placeholder stands for, or the node itself if it is not a placeholder.
func ImageBehind(node string) string { return strings.TrimPrefix(node, Placeholders) }

// suspended reports whether the guest's owner has paused it. Only libvirt knows that: QEMU alone has no owner.
func (q QEMU) suspended(ctx context.Context) (bool, error) {
	s, ok := q.Monitor.(interface {
		Suspended(ctx context.Context) (bool, error)
	})
	if !ok {
		return false, nil
	}
	return s.Suspended(ctx)
}

// Chain returns a node and its backing nodes.
func (g Graph) Chain(node string) (all []string) {
	for node != "" && !slices.Contains(all, node) {
		all = append(all, node)
		below := ""
		for _, e := range g.Below(node) {
			if e.Name == "backing" {
				below = g.Name(e.Child)
			}
		}
		node = below
	}
	return all
}

// Tree returns a node and all that are below it, parents first.
func (g Graph) Tree(node string) []string {
	all := []string{node}
	for _, e := range g.Below(node) {
		all = append(all, g.Tree(g.Name(e.Child))...)
	}
	return all
}
