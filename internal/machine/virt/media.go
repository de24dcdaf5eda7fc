package virt

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/editor"

	"github.com/digitalocean/go-libvirt"
)

// Eject empties a drive of a running guest, even if its tray is locked, and leaves the persistent definition as it is
// (virDomainUpdateDeviceFlags). QEMU and libvirt both wait for the medium's file server, so call CheckMedium first.
func (c *Client) Eject(ctx context.Context, uuid, drive string) error {
	return c.daemon.OnGuest(ctx, uuid, "eject", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		running, err := lv.DomainGetXMLDesc(dom, 0)
		if err != nil {
			return err
		}
		device, err := editor.EmptyDrive(running, drive)
		if err != nil {
			return err
		}
		return lv.DomainUpdateDeviceFlags(dom, device, libvirt.DomainDeviceModifyLive|libvirt.DomainDeviceModifyForce)
	})
}

// DeleteMedium deletes a medium that StoreMedium has stored for the guest uuid. It keeps the medium if its content has changed
// since, or if another guest uses it too.
func (c *Client) DeleteMedium(ctx context.Context, uuid, file string) error {
	return c.DeleteStoredMedium(ctx, file, func() (bool, error) { return c.usedByOtherGuest(ctx, uuid, path.Base(file)) })
}

// usedByOtherGuest reports whether a file name may occur in the live or persistent definition of any guest other than uuid.
func (c *Client) usedByOtherGuest(ctx context.Context, uuid, name string) (bool, error) {
	guests, err := c.Guests(ctx)
	if err != nil {
		return false, err
	}
	// Search only for the parts between special characters, which may be escaped in the XML, and again in the metadata.
	parts := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(`&<>'"`, r) })
	for _, g := range guests {
		if g.UUID == uuid {
			continue
		}
		live, err := c.RunningXML(ctx, g.UUID)
		next, err2 := c.DomainXML(ctx, g.UUID)
		if err = errors.Join(err, err2); err != nil && !errors.Is(err, daemon.ErrNoGuest) {
			return false, err
		}
		// The guest's XML contains all parts of the name.
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(live+next, part) }) {
			return true, nil
		}
	}
	return false, nil
}
