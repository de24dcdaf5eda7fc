package qmp

import (
	"context"
	"slices"
)

// Graph is QEMU's block graph. It shows which block nodes are used by other nodes, by drives and by jobs.
type Graph struct {
	Nodes []Vertex `json:"nodes"`
	Edges []struct {
		Parent int    `json:"parent"`
		Child  int    `json:"child"`
		Role   string `json:"name"`
	} `json:"edges"`
}

// Vertex is a block node, a drive or a job.
type Vertex struct {
	ID   int    `json:"id"`
	Name string `json:"name"`
	Type string `json:"type"` // block-driver, block-backend or block-job
}

// Edge is the link from a block node to one of its children.
type Edge struct {
	Role string // such as file, backing or children.0
	Node string // the name of the child
}

// QueryBlockGraph returns the block graph.
func (c Client) QueryBlockGraph(ctx context.Context) (Graph, error) {
	return query[Graph](ctx, c, queryGraph, nil)
}

// Equal reports whether two graphs have the same vertices and edges. QEMU lists an unchanged graph in the same order.
func (g Graph) Equal(o Graph) bool {
	return slices.Equal(g.Nodes, o.Nodes) && slices.Equal(g.Edges, o.Edges)
}

// Has reports whether the graph contains a vertex with the given name.
func (g Graph) Has(node string) bool {
	return slices.ContainsFunc(g.Nodes, func(v Vertex) bool { return v.Name == node })
}

// Children returns the edges from a node to its children.
func (g Graph) Children(node string) (all []Edge) {
	for _, e := range g.Edges {
		if g.vertex(e.Parent).Name == node {
			all = append(all, Edge{Role: e.Role, Node: g.vertex(e.Child).Name})
		}
	}
	return all
}

// Child returns the name of the node's child with the given role, or an empty string if there is none.
func (g Graph) Child(node, role string) string {
	for _, e := range g.Children(node) {
		if e.Role == role {
			return e.Node
		}
	}
	return ""
}

// HasChild reports whether node is a direct child of parent.
func (g Graph) HasChild(parent, node string) bool {
	return slices.ContainsFunc(g.Children(parent), func(e Edge) bool { return e.Node == node })
}

// Parents returns the names of the block nodes directly above a node. Drives and jobs are not included.
func (g Graph) Parents(node string) (all []string) {
	for _, e := range g.Edges {
		if p := g.vertex(e.Parent); p.Type == "block-driver" && g.vertex(e.Child).Name == node {
			all = append(all, p.Name)
		}
	}
	return all
}

// HasDrive reports whether a node is used directly by a drive (a block backend), such as the drive of a guest device.
func (g Graph) HasDrive(node string) bool {
	for _, e := range g.Edges {
		if g.vertex(e.Parent).Type == "block-backend" && g.vertex(e.Child).Name == node {
			return true
		}
	}
	return false
}

func (g Graph) vertex(id int) Vertex {
	for _, v := range g.Nodes {
		if v.ID == id {
			return v
		}
	}
	return Vertex{}
}
