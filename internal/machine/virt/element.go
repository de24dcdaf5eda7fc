package virt

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/jobs"

	"github.com/digitalocean/go-libvirt"
)

// existingDefinitions returns flags that say whether a guest has a live definition, a persistent one, or both (virDomainIsActive,
// virDomainIsPersistent).
func existingDefinitions(ctx context.Context, k *daemon.Conn, dom libvirt.Domain) (libvirt.DomainModificationImpact, error) {
	return daemon.Call(ctx, k, "inspect guest "+dom.Name, func(lv driver.Link) (in libvirt.DomainModificationImpact, err error) {
		active, err1 := lv.DomainIsActive(dom)
		persistent, err2 := lv.DomainIsPersistent(dom)
		if active > 0 {
			in |= libvirt.DomainAffectLive
		}
		if persistent > 0 {
			in |= libvirt.DomainAffectConfig
		}
		return in, errors.Join(err1, err2)
	})
}

// setMetadata writes the element of the XML namespace space into a guest's metadata, or removes it if text is empty. affected
// selects the live definition, the persistent one, or both.
//
// During a migration, virDomainSetMetadata would block and take effect after the caller has given up, so setMetadata returns
// ErrMoving instead.
func (c *Client) setMetadata(ctx context.Context, k *daemon.Conn, dom libvirt.Domain, what string, text libvirt.OptString, prefix, space string, affected libvirt.DomainModificationImpact) error {
	j, err := jobs.StatsOf(ctx, k, dom, 0)
	outgoing := err == nil && j.Operation() == libvirt.DomainJobOperationStrMigrationOut
	// libvirt refuses the query on the destination of a migration.
	incoming := daemon.IsCode(err, libvirt.ErrOperationUnsupported)
	if outgoing || incoming {
		return fmt.Errorf("%s: %w", what, ErrMoving)
	}
	defer c.RecordChange(driver.FormatUUID(dom.UUID))
	_, err = daemon.Call(ctx, k, what, func(lv driver.Link) (struct{}, error) {
		return struct{}{}, lv.DomainSetMetadata(dom, int32(libvirt.DomainMetadataElement), text, libvirt.OptString{prefix}, libvirt.OptString{space}, affected)
	})
	if len(text) == 0 && daemon.IsCode(err, libvirt.ErrNoDomainMetadata) {
		return nil // There was nothing to remove.
	}
	return err
}
