package qmp

import (
	"context"
	"slices"
)

// Graph is QEMU's block graph: which nodes, drives and jobs use which nodes.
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

// Edge leads to a child of a node.
type Edge struct {
	Role string // file, backing, children.0, ...
	Node string
}

// QueryBlockGraph returns the block graph.
func (c Client) QueryBlockGraph(ctx context.Context) (Graph, error) {
	return query[Graph](ctx, c, queryGraph, nil)
}

// Has reports whether the graph has a vertex of this name.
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

// Child returns the child that has a role, or "".
func (g Graph) Child(node, role string) string {
	for _, e := range g.Children(node) {
		if e.Role == role {
			return e.Node
		}
	}
	return ""
}

// HasChild reports whether a node is a direct child of another one.
func (g Graph) HasChild(parent, node string) bool {
	return slices.ContainsFunc(g.Children(parent), func(e Edge) bool { return e.Node == node })
}

// Parents returns the block nodes directly above a node. Drives and jobs do not count.
func (g Graph) Parents(node string) (all []string) {
	for _, e := range g.Edges {
		if p := g.vertex(e.Parent); p.Type == "block-driver" && g.vertex(e.Child).Name == node {
			all = append(all, p.Name)
		}
	}
	return all
}

// HasDrive reports whether a drive is directly above a node, such as that of a device.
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
