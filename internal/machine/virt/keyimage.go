package virt

import (
	"context"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/domainxml"
)

// The agent cannot read a libvirt secret. To protect a key of its own with one, it has libvirt create a small LUKS image, and has
// QEMU write the key to that image.

// NewKeyImage returns the file content of a new LUKS image that a secret unlocks. It calls write with the UUID of an image server
// whose only disk is that image. doc is the definition of the guest that uses the secret.
func (c *Client) NewKeyImage(ctx context.Context, doc, secret string, write func(server string) error) (content []byte, err error) {
	guest, err := domainxml.Read(doc)
	if err != nil {
		return nil, err
	}
	image := ft.DiskSpec{Image: storage.KeyImagePath(guest.UUID), Format: "raw"}
	guest.UUID += " key" // The server's name is derived from this. With the guest's own UUID, it would replace the server of a rollback.
	if doc, err = guest.Marshal(); err != nil {
		return nil, err
	}
	if image.Secret, err = c.SecretUUID(ctx, secret); err != nil {
		return nil, err
	}
	if err := c.CreateKeyImage(ctx, image); err != nil {
		return nil, err
	}
	defer func() { _ = c.DeleteKeyImage(context.WithoutCancel(ctx), image.Image) }() // The next call tries again.
	if err := c.WithImageServer(ctx, doc, []ft.DiskSpec{image}, func(int) bool { return true }, write); err != nil {
		return nil, err
	}
	size, err := c.FileSize(ctx, image.Image)
	if err != nil {
		return nil, err
	}
	parts, err := c.ReadParts(ctx, image.Image, extent.Between(0, size))
	if err != nil {
		return nil, err
	}
	return parts[0], nil
}
