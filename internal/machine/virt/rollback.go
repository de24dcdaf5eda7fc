package virt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// A rollback returns a guest to a restore point, which is a backup on the archive server. Besides the data, it restores the
// virtual hardware that the data depends on. This file builds the guest's new definition, and has the libvirt operations that a
// rollback needs. rollbackcompare.go decides beforehand what must change.

// DefinitionAfterRollback returns a guest's current definition with the disks, firmware, TPM and boot order that it has after a rollback to
// a restore point. These are derived from the definition with which the rollback was planned, so the call can be repeated on
// its own result. If the guest has a VM generation ID, it gets a new one, which tells Windows that the guest has gone back in
// time.
func (c *Client) DefinitionAfterRollback(current string, r ft.Rollback) (string, error) {
	next, err := c.plannedHardware(r)
	if err != nil {
		return "", err
	}
	d, err := readHardware(current)
	if err != nil {
		return "", err
	}
	d.Devices.Disks = slices.Clone(next.Devices.Disks) // restoreBootOrder modifies these disks while it reads those of next.
	d.Devices.Controllers, d.Devices.TPMs = next.Devices.Controllers, next.Devices.TPMs
	if r.Firmware {
		restoreFirmware(d, next)
	}
	d.OS.NVRam = next.OS.NVRam
	restoreBootOrder(d, next)
	if d.GenID != nil {
		d.GenID.Value = ""
	}
	return marshal(d, current)
}

// plannedHardware applies a rollback to the definition with which it was planned. r.Hardware is the restore point's sanitized
// definition, and is empty in a stored rollback that has matched its disks by name. r.NewImages is that definition reduced to the
// disks that get new images.
func (c *Client) plannedHardware(r ft.Rollback) (*libvirtxml.Domain, error) {
	doc, _, err := c.WithoutDisks(r.Planned, r.Detached)
	if err != nil {
		return nil, err
	}
	d, plannedErr := readHardware(doc)
	point, pointErr := readHardware(cmp.Or(r.Hardware, r.NewImages))
	newImages, imagesErr := readHardware(r.NewImages)
	if err := errors.Join(plannedErr, pointErr, imagesErr); err != nil {
		return nil, err
	}
	if r.Hardware == "" {
		r.Disks = sameNames(newImages)
	}
	restoreDisks(d, point, newImages, r.Disks)
	if r.Firmware {
		restoreFirmware(d, point)
	}
	if r.TPM {
		restoreTPM(d, point)
	}
	if r.Hardware != "" {
		restoreBootOrder(d, point)
	}
	restoreVariables(d, newImages)
	return d, nil
}

// sameNames maps each disk's name to itself. This agent needs it to complete a stored rollback that has no hardware.
func sameNames(d *libvirtxml.Domain) map[string]string {
	names := map[string]string{}
	for _, disk := range hardDisks(d) {
		names[disk.Target.Dev] = disk.Target.Dev
	}
	return names
}

// TryDefinition returns the error with which libvirt would refuse a definition, or nil. It briefly defines a temporary guest.
func (c *Client) TryDefinition(ctx context.Context, doc string) error {
	d, err := readDomain(doc)
	if err != nil {
		return err
	}
	if isTemporaryGuest(d.UUID) || ft.IsSelftest(d.UUID) {
		return fmt.Errorf("the UUID %s is reserved for ftagent's own guests", d.UUID)
	}
	// The ID is deterministic, so the next attempt removes a guest that a killed agent has left.
	id := fmt.Sprintf("%.6x", sha256.Sum256([]byte(d.UUID)))
	trial := strings.ReplaceAll(doc, d.UUID, temporaryUUIDPrefix+id) // The UUID also occurs in the SMBIOS entries.
	if d, err = readDomain(trial); err != nil {
		return err
	}
	d.Name, d.Metadata = "ftagent-trial-"+id, nil
	if trial, err = d.Marshal(); err != nil {
		return err
	}
	c.tryDefinitionMu.Lock() // A preview and a restore of the same guest use the same temporary guest.
	defer c.tryDefinitionMu.Unlock()
	if err := c.Define(ctx, trial); err != nil {
		return err
	}
	return c.onGuest(ctx, d.UUID, "undefine", c.o.CallTimeout, func(lv link, dom libvirt.Domain) error {
		c.undefining.Store(d.UUID, true)
		return lv.DomainUndefineFlags(dom, libvirt.DomainUndefineKeepNvram)
	})
}

// FindSecret returns the UUID of a libvirt secret, given its UUID or its usage.
func (c *Client) FindSecret(ctx context.Context, secret string) (string, error) {
	uuid, err := c.secretUUID(ctx, secret)
	if isCode(err, libvirt.ErrNoSecret) {
		err = fmt.Errorf("libvirt has no secret %s; create it on each host with virsh secret-define and virsh secret-set-value, with any value", text.Shell(secret))
	}
	return uuid, err
}

// PutTPM writes the TPM state of a guest that is shut off, even if the guest has never been started. It then syncs the entire
// file system, because libvirt does not sync an upload and the agent cannot open the file.
func (c *Client) PutTPM(ctx context.Context, uuid, version string, state []byte) error {
	if err := c.uploadTPM(ctx, uuid, version, state); err != nil {
		return err
	}
	dir, err := os.Open(path.Dir(tpmStateDir))
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// uploadTPM writes a guest's TPM state, and creates its directories if they are missing.
func (c *Client) uploadTPM(ctx context.Context, uuid, version string, state []byte) error {
	file := tpmFile(uuid, version)
	put := func(lv link, p libvirt.StoragePool) error {
		return writeVolume(lv, p, path.Base(file), tpmOwner(uuid, version), state)
	}
	if err := c.inTPM(ctx, uuid, version, put); !isCode(err, libvirt.ErrNoStoragePool) {
		return err
	}
	for _, dir := range []struct{ path, mode string }{{path.Dir(path.Dir(file)), "0711"}, {path.Dir(file), "0700"}} {
		if err := c.makeDir(ctx, dir.path, dir.mode); err != nil {
			return err
		}
	}
	return c.inTPM(ctx, uuid, version, put)
}

// makeDir makes libvirt create a directory, by building a temporary storage pool there.
func (c *Client) makeDir(ctx context.Context, dir, mode string) error {
	target := &libvirtxml.StoragePoolTarget{Path: dir, Permissions: &libvirtxml.StoragePoolTargetPermissions{Mode: mode}}
	doc, err := (&libvirtxml.StoragePool{Type: "dir", Name: temporaryPoolName(dir), Target: target}).Marshal()
	if err != nil {
		return err
	}
	return c.withTaskConn(ctx, func(k *conn) error {
		_, err := callWithTimeout(ctx, k, imageTimeout, "make "+dir, func(lv link) (none struct{}, _ error) {
			p, err := lv.StoragePoolLookupByTargetPath(dir)
			if err != nil {
				p, err = lv.StoragePoolCreateXML(doc, libvirt.StoragePoolCreateWithBuild)
			}
			if err != nil || !isTemporaryPool(p.Name) {
				return none, err
			}
			return none, lv.StoragePoolDestroy(p)
		})
		return err
	})
}

// NVRAMFile returns the file with the UEFI variables of a definition. Its Image is empty if the guest has no such file.
func (c *Client) NVRAMFile(doc string) (ft.DiskSpec, error) {
	d, err := readDomain(doc)
	if err != nil || nvramOf(d) == "" {
		return ft.DiskSpec{}, err
	}
	file := ft.DiskSpec{Image: nvramOf(d), Format: "raw"}
	if named := d.OS.NVRam; named != nil && named.Format != "" {
		file.Format = named.Format
	}
	return file, nil
}
