package attend

import (
	"context"
	"net"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/maintain"
)

// contact is the host that receives the requests. It may be the one under maintenance, so another host can take its place.
type contact struct {
	operation.Cluster // Cluster is nil until the first read has succeeded.
	name              string
	connect           func(name string) (operation.Cluster, error)
	fallbacks         []string
}

// read returns the cluster's status. If the contact does not respond, it tries the next fallback.
func (c *contact) read(ctx context.Context) (overview.Status, error) {
	s, err := c.readFrom(ctx, c.name)
	if maintain.HasNoLeader(err) && len(c.fallbacks) > 0 {
		next := c.fallbacks[0]
		c.fallbacks = slices.Concat(c.fallbacks[1:], c.fallbacks[:1])
		if other, fallbackErr := c.readFrom(ctx, next); fallbackErr == nil {
			return other, nil
		}
	}
	return s, err
}

// readFrom requests the status from one host. If the host responds, it becomes the contact, and the other live hosts become the fallbacks.
func (c *contact) readFrom(ctx context.Context, name string) (overview.Status, error) {
	cluster, err := c.connect(name)
	if err != nil {
		return overview.Status{}, err
	}
	s, err := cluster.Status(ctx)
	if err != nil {
		return overview.Status{}, err
	}
	c.Cluster = cluster
	c.name = name
	c.fallbacks = nil
	if name == "" { // Other hosts cannot be reached through the local socket.
		return s, nil
	}
	_, port, splitErr := net.SplitHostPort(name)
	for i := range s.Hosts {
		other := string(s.Hosts[i].Name)
		if splitErr == nil {
			other = net.JoinHostPort(other, port)
		}
		if s.Hosts[i].State == ft.StateAlive && other != name {
			c.fallbacks = append(c.fallbacks, other)
		}
	}
	return s, nil
}
