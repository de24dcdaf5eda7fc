package virt

import (
	"context"
	"errors"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/hardware"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// A rollback returns a guest to a restore point, which is a backup on the archive server. This file gives package hardware the facts
// about this host, and tries the resulting definition.

// inspectTimeout limits each inspection of an image, including the wait for a connection to libvirt.
const inspectTimeout = 15 * time.Second

// MatchHardware compares a guest's current definition with that of a restore point. hardware.Host.Match explains the arguments.
func (c *Client) MatchHardware(ctx context.Context, current, point, sanitized string, withoutData []string) (ft.HardwareMatch, error) {
	host := hardware.Host{
		Storage: c.Layout(),
		BackingFiles: func(image string) []string {
			ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
			defer cancel()
			return c.BackingFiles(ctx, image)
		},
		MayExist: func(image string) bool { return c.mayExist(ctx, image) },
		IsGone:   func(file string) bool { return c.IsGone(ctx, file) },
	}
	return host.Match(current, point, sanitized, withoutData)
}

// mayExist reports whether an image exists on this host, and also returns true if that is unknown. A block device counts only
// if the agent or a storage pool sees it.
func (c *Client) mayExist(ctx context.Context, image string) bool {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	if _, err := c.Stat(ctx, image); err == nil {
		return true
	}
	if c.IsGone(ctx, image) {
		return false
	}
	has, err := c.HasImage(ctx, image)
	if errors.Is(err, storage.ErrNoPool) { // The path may name another host's volume group, for example.
		return !strings.HasPrefix(image, "/dev/")
	}
	return has || err != nil
}

// DefinitionAfterRollback returns the definition that a guest on this host has after a rollback.
func (c *Client) DefinitionAfterRollback(current string, r ft.Rollback) (string, error) {
	return hardware.AfterRollback(c.Editor, current, r)
}

// TryDefinition returns the error with which libvirt would refuse a definition, or nil. It briefly defines a temporary guest.
func (c *Client) TryDefinition(ctx context.Context, doc string) error {
	uuid, trial, err := temporary.DefinitionTrial(doc)
	if err != nil {
		return err
	}
	c.tryDefinitionMu.Lock() // A preview and a restore of the same guest use the same temporary guest.
	defer c.tryDefinitionMu.Unlock()
	if err := c.Define(ctx, trial); err != nil {
		return err
	}
	return c.daemon.OnGuest(ctx, uuid, "undefine", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		c.ExpectUndefine(uuid)
		return lv.DomainUndefineFlags(dom, libvirt.DomainUndefineKeepNvram)
	})
}
