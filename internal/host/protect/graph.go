package protect

import (
	"context"
	"slices"
	"strings"

	"ftagent/internal/machine/qmp"
)

// Graph is QEMU's block graph, with what we know about its nodes.
type Graph struct{ qmp.Graph }

// Graph queries the block graph.
func (q QEMU) Graph(ctx context.Context) (Graph, error) {
	g, err := q.QueryBlockGraph(ctx)
	return Graph{g}, err
}

// Replicas returns the quorum that holds the replicas of a disk. In a pair made by the first release, this is the disk's
// own quorum.
func (g Graph) Replicas(disk int) string {
	if replicas := ReplicasOf(disk); g.Has(replicas) {
		return replicas
	}
	return QuorumOf(disk)
}

// Held returns the placeholder in a quorum, or an empty string.
func (g Graph) Held(quorum string) string {
	for _, e := range g.Children(quorum) {
		if node := e.Node; strings.HasPrefix(node, Placeholders) {
			return node
		}
	}
	return ""
}

// Image returns libvirt's node for a disk on a quorum. It is empty if that node does not receive the writes yet.
func (g Graph) Image(disk int) string {
	quorum, layer := QuorumOf(disk), LayerOf(disk)
	if g.Has(layer) {
		for _, e := range g.Children(layer) {
			if e.Role == "file" && IsLibvirts(e.Node) {
				return e.Node
			}
		}
		return ""
	}
	for _, e := range g.Children(quorum) {
		if node := e.Node; IsLibvirts(node) {
			return node
		}
	}
	return strings.TrimPrefix(g.Held(quorum), Placeholders)
}

// top returns the node through which a device must write to another one. It is that node itself, or the filter of a job that
// copies it.
func (g Graph) top(node string) string {
	for _, parent := range g.Parents(node) {
		if GenerationOf(parent, Views) == 0 {
			return g.top(parent)
		}
	}
	return node
}

// Chain returns a node and its backing nodes.
func (g Graph) Chain(node string) (all []string) {
	for node != "" && !slices.Contains(all, node) {
		all = append(all, node)
		node = g.Child(node, "backing")
	}
	return all
}

// Tree returns a node and all that are below it, parents first.
func (g Graph) Tree(node string) []string {
	all := []string{node}
	for _, e := range g.Children(node) {
		all = append(all, g.Tree(e.Node)...)
	}
	return all
}

// IsLibvirts reports whether libvirt has made a node.
func IsLibvirts(node string) bool { return strings.HasPrefix(node, "libvirt-") }

// Sweep deletes unused nodes, if they exist.
func (q QEMU) Sweep(ctx context.Context, nodes ...string) error {
	for _, n := range nodes {
		if err := qmp.IgnoreRefusal(q.BlockdevDel(ctx, n)); err != nil {
			return err
		}
	}
	return nil
}
