package virt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/jobs"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/editor"

	"github.com/digitalocean/go-libvirt"
)

// downtimeRetryInterval is the interval between attempts to set a migration's maximum downtime.
const downtimeRetryInterval = 100 * time.Millisecond

// Migrate migrates a guest away from this host and waits until the migration has ended. It returns nil if the guest runs on the
// destination. There are three kinds of errors:
//
//   - It wraps ErrUnknownOutcome: the migration was requested, but there was no answer
//     because the connection broke or ctx ended. libvirt may continue the migration.
//   - It wraps an *Error: libvirt has refused or aborted the migration, and says that
//     the guest is where it was.
//   - Any other error: the migration was not requested.
//
// It is virDomainMigrateToURI3 with VIR_MIGRATE_PEER2PEER, in RPC DOMAIN_MIGRATE_PERFORM3_PARAMS, on its own
// connection. It has no timeout, so a daemon that is frozen for a while does not count as a failure. If ctx ends, the
// migration continues; use AbortJob to stop it.
func (c *Client) Migrate(ctx context.Context, m ft.Migration) error {
	negativeLimit := m.BandwidthMiB < 0 || m.DowntimeMax < 0 || m.Connections < 0
	if m.DestURI == "" || negativeLimit {
		return fmt.Errorf("migrate guest %s: want a destination uri, and no negative limits", m.UUID)
	}
	connection, err := c.daemon.Open(ctx, driver.ForMigration)
	if err != nil {
		return fmt.Errorf("guest %s cannot be migrated: %w", m.UUID, err)
	}
	defer connection.Close()
	dom, err := daemon.Lookup(ctx, connection, m.UUID)
	if err != nil {
		return fmt.Errorf("guest %s cannot be migrated: %w", m.UUID, err)
	}
	var disks []string
	if m.CopyStorage {
		if disks, err = c.disksToCopy(ctx, m.UUID); err != nil {
			return fmt.Errorf("the disks of guest %s cannot be migrated: %w", m.UUID, err)
		}
		disks = slices.DeleteFunc(disks, func(target string) bool { return slices.Contains(m.Shared, target) })
	}
	flags, params := migrateArgs(m, disks)
	transient, err := isTransient(ctx, connection, dom)
	if err != nil {
		return fmt.Errorf("guest %s cannot be migrated: %w", m.UUID, err)
	}
	if transient { // A transient guest must stay transient.
		flags &^= libvirt.MigratePersistDest | libvirt.MigrateUndefineSource
	}
	// InQEMU means that the destination's QEMU must handle the guest's packets itself, without vhost.
	if m.InQEMU && !m.Resume {
		more, err := c.inQEMUParams(ctx, m.UUID, transient)
		if err != nil {
			return fmt.Errorf("guest %s has no definition for its destination: %w", m.UUID, err)
		}
		params = append(params, more...)
	}
	c.CountOutgoing(m.UUID, +1)
	defer c.CountOutgoing(m.UUID, -1)
	if m.DowntimeMax > 0 {
		downtimeCtx, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		defer func() { stop(); <-done }()
		go func() {
			defer close(done)
			c.setDowntime(downtimeCtx, m.UUID, m.DowntimeMax)
		}()
	}
	_, err = daemon.CallWithTimeout(ctx, connection, 0, "migration", func(lv driver.Link) ([]byte, error) {
		return lv.DomainMigratePerform3Params(dom, libvirt.OptString{m.DestURI}, params, nil, flags)
	})
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*daemon.Error)), errors.Is(err, daemon.ErrNoGuest):
		return fmt.Errorf("the migration of %s to %s failed: %w", dom.Name, m.DestURI, err)
	}
	return fmt.Errorf("the migration of %s to %s was started (%w): %w", dom.Name, m.DestURI, ErrUnknownOutcome, err)
}

// migrateArgs returns the flags and typed parameters of a migration that copies these disks. ABORT_ON_ERROR aborts the
// migration if the guest has an I/O error, so that the error stays on the host that caused it.
//
// Not all options can be combined: libvirt refuses post-copy if disks are copied, and QEMU before 10.1 refuses it with
// parallel connections. So a migration that copies disks does not use post-copy, and post-copy uses one connection.
func migrateArgs(m ft.Migration, disks []string) (libvirt.DomainMigrateFlags, []libvirt.TypedParam) {
	flags := libvirt.MigrateLive | libvirt.MigratePeer2peer | libvirt.MigratePersistDest |
		libvirt.MigrateUndefineSource | libvirt.MigrateAbortOnError
	if m.AutoConverge {
		flags |= libvirt.MigrateAutoConverge
	}
	postCopy := m.PostCopy && len(disks) == 0
	if postCopy {
		flags |= libvirt.MigratePostcopy
	}
	if m.Resume {
		flags |= libvirt.MigratePostcopy | libvirt.MigratePostcopyResume
	}
	if m.TLS {
		flags |= libvirt.MigrateTLS
	}
	if m.Unsafe {
		flags |= libvirt.MigrateUnsafe
	}
	var ps []libvirt.TypedParam
	if m.MigrateURI != "" {
		ps = append(ps, driver.TextParam(libvirt.MigrateParamURI, m.MigrateURI))
	}
	if m.TLSName != "" {
		ps = append(ps, driver.TextParam(libvirt.MigrateParamTLSDestination, m.TLSName))
	}
	if m.BandwidthMiB > 0 {
		ps = append(ps, driver.NumberParam(libvirt.MigrateParamBandwidth, uint64(m.BandwidthMiB)))
	}
	if m.AutoConverge && m.ConvergeInitial > 0 {
		ps = append(ps, driver.Int32Param(libvirt.MigrateParamAutoConvergeInitial, m.ConvergeInitial))
	}
	if m.AutoConverge && m.ConvergeIncrement > 0 {
		ps = append(ps, driver.Int32Param(libvirt.MigrateParamAutoConvergeIncrement, m.ConvergeIncrement))
	}
	if m.Connections > 1 && !postCopy {
		flags |= libvirt.MigrateParallel
		ps = append(ps, driver.Int32Param(libvirt.MigrateParamParallelConnections, m.Connections))
	}
	for _, d := range disks { // none if there is nothing to copy
		flags |= libvirt.MigrateNonSharedDisk
		ps = append(ps, driver.TextParam(libvirt.MigrateParamMigrateDisks, d))
	}
	return flags, ps
}

// inQEMUParams returns the migration parameters that make the destination's QEMU handle the guest's packets itself, without
// vhost. They contain a changed definition for the new process and, for a persistent guest, the guest's own definition for
// later starts. Without the second one, libvirt would make the changed definition persistent.
func (c *Client) inQEMUParams(ctx context.Context, uuid string, transient bool) ([]libvirt.TypedParam, error) {
	doc, err := c.PortableXML(ctx, uuid)
	if err == nil {
		doc, err = editor.WithoutVhostForMigration(doc)
	}
	if err != nil {
		return nil, err
	}
	live := driver.TextParam(libvirt.MigrateParamDestXML, doc)
	if transient {
		return []libvirt.TypedParam{live}, nil
	}
	doc, err = c.DomainXML(ctx, uuid)
	return []libvirt.TypedParam{live, driver.TextParam(libvirt.MigrateParamPersistXML, doc)}, err
}

// isTransient reports whether a guest disappears when it stops (virDomainIsPersistent).
func isTransient(ctx context.Context, k *daemon.Conn, dom libvirt.Domain) (bool, error) {
	persistent, err := daemon.Call(ctx, k, "inspect guest "+dom.Name, func(lv driver.Link) (int32, error) { return lv.DomainIsPersistent(dom) })
	if errors.As(err, new(*daemon.Error)) {
		return false, nil
	}
	return persistent == 0, err
}

// SetAutostart sets whether libvirt starts a guest when the host boots (virDomainSetAutostart).
func (c *Client) SetAutostart(ctx context.Context, uuid string, on bool) error {
	n := int32(0)
	if on {
		n = 1
	}
	return c.daemon.OnGuest(ctx, uuid, "set autostart of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		return lv.DomainSetAutostart(dom, n)
	})
}

// disksToCopy returns the disks that are not shared. libvirt itself would copy every disk that is not marked
// <shareable/>, and a disk on NFS onto itself.
func (c *Client) disksToCopy(ctx context.Context, uuid string) ([]string, error) {
	if _, err := c.ReadPools(ctx); err != nil {
		return nil, err
	}
	doc, err := c.RunningXML(ctx, uuid)
	if err != nil {
		return nil, err
	}
	d, err := domainxml.Summarize(doc)
	if err != nil {
		return nil, err
	}
	pools := c.Layout()
	var targets []string
	for _, disk := range d.Disks {
		if !pools.IsSharedDisk(disk) {
			targets = append(targets, disk.Target)
		}
	}
	return targets, nil
}

// setDowntime sets the maximum pause at the end of a migration (virDomainMigrateSetMaxDowntime). It waits until the migration
// runs, and retries until the call succeeds or ctx is cancelled. Until then, QEMU's default limit applies.
func (c *Client) setDowntime(ctx context.Context, uuid string, maxDowntime time.Duration) {
	err := c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		for {
			if _, running, err := jobs.Outgoing(ctx, k, dom); err == nil && running {
				_, err = daemon.Call(ctx, k, "set the maximum downtime", func(lv driver.Link) (struct{}, error) {
					return struct{}{}, lv.DomainMigrateSetMaxDowntime(dom, uint64(max(maxDowntime.Milliseconds(), 1)), 0)
				})
				if !errors.As(err, new(*daemon.Error)) {
					return err
				}
			} else if err != nil && !errors.As(err, new(*daemon.Error)) {
				return err
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(downtimeRetryInterval):
			}
		}
	})
	if err != nil && ctx.Err() == nil {
		c.log.Warn().Err(err).Str("guest", uuid).Msg("the migration's maximum downtime could not be set")
	}
}
