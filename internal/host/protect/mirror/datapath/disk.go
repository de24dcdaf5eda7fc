// Package datapath changes the block graph of a QEMU so that its guest writes to the relay as well as to its local images. It
// also manages the dirty bitmaps and block jobs for resyncs, verifications, test boots and backups. See DESIGN.md.
//
// The graph is changed with hinges. A hinge is a raw node that forwards every request to its child. One blockdev-reopen can
// switch ("turn") several hinges to other children between two requests of the guest.
//
// No call pauses the guest, and every call may be repeated after a crash at any command. Calls that change the graph wait for
// any writes that the relay is holding, and QEMU's monitor is blocked during that wait.
package datapath

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// This file names the nodes that we add to a disk, and derives the disk's State from the block graph. A Relayed disk looks like this:
//
//	device -> top -> both -> foot -> libvirt's image
//	                   `-> NBD connection to the relay
//
// The relay is the process that forwards the writes to the replicas. While the guest has an activity log, a guard (guard.go) is
// between top and both.

// The name prefixes of the nodes of a disk. The disk's name follows the prefix.
const (
	topPrefix   = "top-"   // the hinge that the device uses
	bothPrefix  = "both-"  // the quorum that writes to the image and the relay, or the hinge above a mirror job
	footPrefix  = "foot-"  // the hinge above libvirt's node
	relayPrefix = "relay-" // the NBD connection to the relay
	solePrefix  = "sole-"  // a second connection to the relay, which replaces all other nodes if the image fails
)

// nodesOf returns the names of the nodes and jobs that we may have added for a disk. Parents come first, which is the order for
// deleting them.
func nodesOf(g protect.Graph, disk string) []string {
	all := []string{topPrefix + disk}
	for _, diskGuard := range guardsOf(disk) {
		if g.Has(diskGuard.node(logPrefix)) {
			all = append(all, diskGuard.parts(g)...)
		}
	}
	return append(all, bothPrefix+disk, mirrorJobID(disk), protect.YieldOf(footPrefix+disk), footPrefix+disk, relayPrefix+disk)
}

// Top returns the name of the node that the device of a Relayed disk uses. That node receives both writes and discards.
func Top(disk string) string { return topPrefix + disk }

// IsTop reports whether a node is the one that Top returns for some disk.
func IsTop(node string) bool { return strings.HasPrefix(node, topPrefix) }

// Both returns the name of the node of a Relayed disk that receives every write, but no discards.
func Both(disk string) string { return bothPrefix + disk }

// Local returns the name of a node from which a Relayed disk can be read without the relay. The name stays valid when libvirt
// replaces its own node.
func Local(disk string) string { return footPrefix + disk }

// VariablesDisk is the disk name that we use for the flash device in which UEFI firmware stores its variables.
const VariablesDisk = "vars"

// State says whether and how a disk is connected to the relay.
type State int

// The states of a disk.
const (
	Plain     State = iota + 1 // the device uses libvirt's node, and the disk has none of our nodes
	Partial                    // some of our nodes exist, but writes are acknowledged without the relay
	Relayed                    // no write is acknowledged without the relay
	Imageless                  // the disk was Relayed, and DetachImages has replaced its image with a placeholder
	Diskless                   // the device uses only the relay (see GoDiskless)
	Quorum                     // the device uses the quorum of COLO, or one that package quorums removes
)

func (s State) String() string {
	return [...]string{"unknown", "plain", "partial", "relayed", "imageless", "diskless", "quorum"}[s]
}

// Disk is the observed state of a disk in QEMU.
type Disk struct {
	Name   string // libvirt's target name, such as vda, or VariablesDisk
	State  State
	Bytes  uint64
	Image  string    // libvirt's current node for the image; empty if the disk is Diskless
	Method ft.Method // empty unless the disk has our nodes
	// Bypassed means that the disk is Partial because its mirror job has failed or ended.
	Bypassed bool
	// Fault is the I/O error with which this disk has paused the guest, or empty if there is none.
	Fault string
	Drive string // the device's name in QEMU's query-block

	device string // the device's path in the QOM tree
	node   string // the node that the device uses, not counting a yield filter
}

// WithVariables returns the disks, followed by an entry for the UEFI variables if the guest has them.
func WithVariables(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) ([]ft.DiskSpec, error) {
	drives, err := q.QueryBlock(ctx)
	for _, b := range drives {
		if b.Inserted != nil && strings.HasSuffix(b.QDev, ".flash1") {
			return append(slices.Clone(disks), ft.DiskSpec{Target: VariablesDisk, Device: protect.DeviceOf(b.QDev)}), nil
		}
	}
	return disks, err
}

// Observe returns the state of the disks, in the given order. It fails if one of them does not exist in QEMU.
func Observe(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) ([]Disk, error) {
	all, _, err := observe(ctx, q, disks)
	return all, err
}

// AllInState reports whether every disk is in the state s.
func AllInState(disks []Disk, s State) bool {
	return !slices.ContainsFunc(disks, func(d Disk) bool { return d.State != s })
}

// AllRelayed reports whether the named disks are all Relayed. Unlike Observe, it does not make QEMU look up any image.
func AllRelayed(ctx context.Context, q protect.QEMU, disks []string) (bool, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return false, err
	}
	dataPath, err := pathIn(ctx, q, g)
	return err == nil && dataPath.Bypassed == nil && len(relayedImages(g, disks)) == len(disks), err
}

// relayedImages returns libvirt's node for each of the named disks. It returns nil unless the graph shows all of them as Relayed.
func relayedImages(g protect.Graph, disks []string) (images []string) {
	for _, disk := range disks {
		state, image := stateOf(g, disk, topPrefix+disk)
		if state != Relayed || !g.HasDrive(topPrefix+disk) {
			return nil
		}
		images = append(images, image)
	}
	return images
}

// observe is Observe that also returns the block graph from which it derived the states.
func observe(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) ([]Disk, protect.Graph, error) {
	drives, err := q.QueryBlock(ctx)
	if err != nil {
		return nil, protect.Graph{}, err
	}
	g, err := q.Graph(ctx)
	if err != nil {
		return nil, g, err
	}
	dataPath, err := pathIn(ctx, q, g)
	if err != nil {
		return nil, g, err
	}
	var all []Disk
	for _, spec := range disks {
		i := slices.IndexFunc(drives, func(b qmp.BlockDevice) bool { return b.Inserted != nil && protect.DeviceOf(b.QDev) == spec.Device })
		if i < 0 {
			return nil, g, fmt.Errorf("QEMU has no disk %s (%s)", spec.Device, spec.Target)
		}
		drive := drives[i]
		d := Disk{Name: spec.Target, Bytes: drive.Inserted.Image.Bytes, Fault: drive.Fault(), Drive: drive.QDev, device: pathOf(drive.QDev), node: protect.BehindYield(drive.Inserted.Name)}
		d.State, d.Image = stateOf(g, d.Name, d.node)
		d.Method = methodOf(g, d.Name)
		if d.State == Relayed && slices.Contains(dataPath.Bypassed, d.Name) {
			d.State = Partial
			d.Bypassed = true
		}
		all = append(all, d)
	}
	return all, g, nil
}

// pathOf returns the QOM path of a device. QEMU identifies a device by its ID, by its path, or by the path of its virtio
// backend.
func pathOf(qdev string) string {
	if path.IsAbs(qdev) {
		return strings.TrimSuffix(qdev, "/virtio-backend")
	}
	return "/machine/peripheral/" + qdev
}

// stateOf derives a disk's state and the node of its image from the block graph. node is the node that the disk's device uses.
func stateOf(g protect.Graph, disk, node string) (State, string) {
	if n, ok := protect.DiskOf(node); ok {
		return Quorum, g.Image(n)
	}
	below := childOf(g, footPrefix+disk)
	switch {
	case node == beforePrefix+disk, node == undoFilterPrefix+disk: // a replica during a test boot or a resync
		return Plain, childOf(g, node)
	case node == solePrefix+disk:
		return Diskless, ""
	case node != topPrefix+disk && slices.ContainsFunc(nodesOf(g, disk), g.Has):
		return Partial, node
	case node != topPrefix+disk:
		return Plain, node
	// top bypasses both, as it does halfway through Insert or Remove
	case childOf(g, node) != bothPrefix+disk && guardIn(g, disk) == "":
		return Partial, childOf(g, node)
	// the child of the foot is a placeholder
	case below != protect.ImageBehind(below):
		return Imageless, protect.ImageBehind(below)
	}
	return Relayed, below
}

// childOf returns the "file" child of a node, which is the node below a hinge or the file of an image. It returns an empty
// string if there is no such child.
func childOf(g protect.Graph, node string) string {
	for _, e := range g.Children(node) {
		if e.Role == "file" {
			return e.Node
		}
	}
	return ""
}

// Describe returns what the relay must know about a guest, except for its UUID and its pair. If QEMU already has a connection
// to the relay, the result's Secret is the one that this connection uses.
func Describe(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) (relay.Attachment, error) {
	all, err := Observe(ctx, q, disks)
	if err != nil {
		return relay.Attachment{}, err
	}
	attachment := relay.Attachment{Disks: map[string]uint64{}}
	for _, d := range all {
		attachment.Disks[d.Name] = d.Bytes
	}
	for _, d := range disks {
		if ft.IsDevicePath(d.Image) {
			attachment.Devices = append(attachment.Devices, d.Image)
		}
	}
	if attachment.Process, err = processThreadID(ctx, q); err != nil {
		return attachment, err
	}
	nodes, err := q.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		if u, parseErr := url.Parse(n.File); parseErr == nil && isConnection(n.Name) { // nbd://address:port/secret/disk
			attachment.Secret, _, _ = strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		}
	}
	return attachment, err
}

// UsesRelay reports whether QEMU has a connection to the relay.
func UsesRelay(ctx context.Context, q protect.QEMU) (bool, error) {
	g, err := q.Graph(ctx)
	return slices.ContainsFunc(g.Nodes, func(n qmp.Vertex) bool { return isConnection(n.Name) }), err
}

// isConnection reports whether a node is a connection to the relay.
func isConnection(node string) bool {
	return strings.HasPrefix(node, relayPrefix) || strings.HasPrefix(node, solePrefix)
}

// processThreadID returns the ID of a thread that lives as long as the QEMU process. It uses the thread of the first virtual CPU, which
// cannot be unplugged.
func processThreadID(ctx context.Context, q protect.QEMU) (int, error) {
	all, err := q.QueryCPUsFast(ctx)
	switch {
	case err != nil:
		return 0, err
	case len(all) == 0:
		return 0, errors.New("the guest has no processor")
	}
	return all[0].Thread, nil
}
