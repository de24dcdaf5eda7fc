package virt

import (
	"context"
	"os"

	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/secondary"
)

// DefinedAsSecondary reports whether a guest's definition for its next start is that of a secondary, which means that its
// metadata contains an original definition.
func (c *Client) DefinedAsSecondary(ctx context.Context, uuid string) (bool, error) {
	h, err := c.OriginalDefinition(ctx, uuid)
	if err != nil {
		return false, err
	}
	m, err := metadata.Read(h.Definition)
	if err != nil {
		return false, err
	}
	original, err := metadata.ReadOriginal(m)
	return original != nil, err
}

// ReadSpec parses the definition of a guest on this host. If the guest cannot be protected, the error lists its unsupported features.
func (c *Client) ReadSpec(doc string) (*secondary.Definition, error) {
	return secondary.Read(doc, c.Layout(), os.DirFS("/"))
}
