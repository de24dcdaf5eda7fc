package datapath

import (
	"context"
	"slices"
	"strings"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// Layout describes the files and block drivers that make up a disk. Two QEMU processes that open the same files with the same
// layout see the same content.
type Layout struct {
	Bytes   uint64   `json:"bytes"`
	Drivers []string `json:"drivers"` // the drivers of libvirt's nodes, from the top down; nil if no QEMU has opened the files
	Files   []string `json:"files"`   // the image, its backing files and its data file
	// Unsafe means that QEMU ignores flushes, so a power failure can lose data that the files appeared to contain.
	Unsafe bool `json:"unsafe,omitempty"`
	// HasCheckpoints means that the image has bitmaps of libvirt's. QEMU marks them as in use when it opens the image.
	HasCheckpoints bool `json:"checkpoints,omitempty"`
	// HasDataFile means that a qcow2 image keeps its data in a second file.
	HasDataFile bool `json:"-"`
}

// Equal reports whether two layouts have the same size and files, and the same drivers if both have any.
func (l Layout) Equal(o Layout) bool {
	sameDrivers := l.Drivers == nil || o.Drivers == nil || slices.Equal(l.Drivers, o.Drivers)
	return l.Bytes == o.Bytes && sameDrivers && slices.Equal(l.Files, o.Files)
}

// Layouts returns the layout of each image. The images are given as the names of libvirt's nodes.
func Layouts(ctx context.Context, q protect.QEMU, images []string) ([]Layout, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return nil, err
	}
	return layouts(ctx, q, g, images)
}

// RelayedLayouts returns the layouts of the disks by disk name, without the UEFI variables. It returns nil unless all of the
// disks are Relayed.
func RelayedLayouts(ctx context.Context, q protect.QEMU, disks []string) (map[string]Layout, error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return nil, err
	}
	return RelayedLayoutsIn(ctx, q, g, disks)
}

// RelayedLayoutsIn is RelayedLayouts for a block graph that has already been read.
func RelayedLayoutsIn(ctx context.Context, q protect.QEMU, g protect.Graph, disks []string) (map[string]Layout, error) {
	disks = slices.DeleteFunc(slices.Clone(disks), func(disk string) bool { return disk == VariablesDisk })
	images := relayedImages(g, disks)
	if len(images) < len(disks) {
		return nil, nil
	}
	all, err := layouts(ctx, q, g, images)
	byName := map[string]Layout{}
	for i, l := range all {
		byName[disks[i]] = l
	}
	return byName, err
}

func layouts(ctx context.Context, q protect.QEMU, g protect.Graph, images []string) (all []Layout, err error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if err != nil {
		return nil, err
	}
	byName := map[string]qmp.NodeInfo{}
	for _, n := range nodes {
		byName[n.Name] = n
	}
	for _, image := range images {
		l := Layout{Bytes: byName[image].Image.Bytes}
		l.add(g, byName, image)
		for _, b := range byName[image].Bitmaps {
			l.HasCheckpoints = l.HasCheckpoints || byName[image].Driver == "qcow2" && !strings.HasPrefix(b.Name, changesPrefix)
		}
		all = append(all, l)
	}
	return all, nil
}

// add adds a node and all nodes below it to the layout.
func (l *Layout) add(g protect.Graph, nodes map[string]qmp.NodeInfo, node string) {
	n := nodes[node]
	below := g.Children(node)
	l.Drivers = append(l.Drivers, n.Driver)
	l.Unsafe = l.Unsafe || n.Cache.NoFlush
	if len(below) == 0 {
		l.Files = append(l.Files, n.File)
	}
	slices.SortFunc(below, func(a, b qmp.Edge) int { return strings.Compare(b.Role, a.Role) }) // the file before the backing chain
	for _, e := range below {
		l.HasDataFile = l.HasDataFile || e.Role == "data-file"
		l.add(g, nodes, e.Node)
	}
}
