package virt

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/storage"

	"github.com/digitalocean/go-libvirt"
)

// IsSaved reports whether a guest has saved memory from virsh managedsave (virDomainHasManagedSaveImage).
func (c *Client) IsSaved(ctx context.Context, uuid string) (saved bool, err error) {
	err = c.daemon.OnGuest(ctx, uuid, "look for the saved memory of", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		has, err := lv.DomainHasManagedSaveImage(dom, 0)
		saved = has != 0
		return err
	})
	return saved, err
}

// SetSavedPair writes pair metadata into the definition that is stored with a guest's saved memory, if it has any
// (virDomainManagedSaveDefineXML). The guest resumes with that definition, and not with the one that SetPair changes.
func (c *Client) SetSavedPair(ctx context.Context, uuid string, m ft.PairMetadata) error {
	if saved, err := c.IsSaved(ctx, uuid); err != nil || !saved {
		return err
	}
	return c.daemon.OnGuest(ctx, uuid, "set the metadata in the saved memory of", storage.ImageTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		doc, err := lv.DomainManagedSaveGetXMLDesc(dom, libvirt.DomainXMLSecure)
		if err == nil {
			doc, err = c.ReplacePair(doc, m)
		}
		if err != nil {
			return err
		}
		return lv.DomainManagedSaveDefineXML(dom, libvirt.OptString{doc}, 0)
	})
}
