package virt

import (
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// SetGroup writes the group element into a guest's live and persistent metadata. A nil m removes the element.
func (c *Client) SetGroup(ctx context.Context, uuid string, m *ft.GroupMetadata) error {
	var text libvirt.OptString // An empty text removes the element.
	if m != nil {
		s, err := metadata.FormatGroup(m)
		if err != nil {
			return fmt.Errorf("the group of guest %s was not set: %w", uuid, err)
		}
		text = libvirt.OptString{s}
	}
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		in, err := existingDefinitions(ctx, k, dom)
		if err != nil {
			return err
		}
		return c.setMetadata(ctx, k, dom, "set group of guest "+dom.Name, text, metadata.GroupPrefix, metadata.GroupNamespace, in)
	})
}
