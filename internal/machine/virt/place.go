package virt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// A replica is the copy of a guest's disks on another host, where the images may have other paths. This file puts these paths
// into the guest's definition when the guest is to run on the replica's images.

func noPool(dir string) error {
	return &ft.Refusal{Code: ft.RefusedDisk, Detail: fmt.Sprintf("no storage pool of this host has the directory %s, and none is named %s; define one of them", dir, ft.DefaultPool)}
}

// hasPool reports whether a storage pool has this directory.
func (c *Client) hasPool(ctx context.Context, dir string) (has bool, err error) {
	err = c.query(ctx, func(k *conn) error {
		p, err := call(ctx, k, "storage pool of "+dir, func(lv link) (libvirt.StoragePool, error) { return lv.StoragePoolLookupByTargetPath(dir) })
		if isCode(err, libvirt.ErrNoStoragePool) {
			return nil
		}
		has = err == nil && !isTemporaryPool(p.Name)
		return err
	})
	return has, err
}

// WithImagesOf changes the definition doc so that it boots from the images in localDoc, which is another definition of the same
// guest, normally that of its replica. It takes over the images' paths, formats and origins, and the file with the UEFI variables.
//
// The result names no backing chain for these images, unless the chain is encrypted. libvirt would impose a named chain
// whatever the image's header says, and a flat image would then show the base's data where it has zeros.
func (c *Client) WithImagesOf(doc, localDoc string) (string, error) {
	local, err := readDomain(localDoc)
	if err != nil {
		return "", err
	}
	shared, localIsSecondary := sharedDisksIn(local)
	localDisks := map[string]*libvirtxml.DomainDisk{}
	for i := range local.Devices.Disks {
		if x := &local.Devices.Disks[i]; x.Target != nil && x.Source != nil {
			localDisks[x.Target.Dev] = x
		}
	}
	doc, err = c.eachDisk(doc, func(s storageInfo, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target == nil || x.Source == nil || localDisks[x.Target.Dev] == nil {
			return false, nil
		}
		localDisk := localDisks[x.Target.Dev]
		switch {
		case isMedium(x):
			// Use the local medium only if it is ftagent's renamed copy of the guest's medium.
			return isCopyOf(s.file(localDisk), s.file(x)) && s.useImage(x, localDisk), nil
		case slices.Contains(shared, x.Target.Dev): // A shared disk may have a backing chain, and only the running guest knows its current top image.
			return !localIsSecondary && !s.sameImage(x, localDisk) && s.useImage(x, localDisk), nil
		}
		return s.useImage(x, localDisk), nil
	})
	if err == nil && !isDiskless(local) {
		doc, err = withoutDiskless(doc)
	}
	if err != nil {
		return "", err
	}
	locations, err := c.Locations(localDoc)
	if err != nil {
		return "", err
	}
	if doc, err = c.withOrigins(doc, locations); err != nil {
		return "", err
	}
	return withNVRAM(doc, nvramOf(local))
}

// isDiskless reports whether a definition's metadata says that its images are stale, because a local disk has failed.
func isDiskless(d *libvirtxml.Domain) bool {
	if d.Metadata == nil {
		return false
	}
	m, err := parsePairXML(d.Metadata.XML)
	if err != nil || m.pair == nil {
		return false
	}
	return m.pair.Replication != nil && m.pair.Replication.LocalDiskFailure != ""
}

// withoutDiskless clears the Diskless flag in a definition's metadata. If the flag stayed, and the host failed between defining
// the guest and writing its own metadata, the guest would never be started from its new images.
func withoutDiskless(doc string) (string, error) {
	d, err := readDomain(doc)
	if err != nil || !isDiskless(d) {
		return doc, err
	}
	m, _ := parsePairXML(d.Metadata.XML) // isDiskless has already parsed it.
	m.pair.Replication.LocalDiskFailure = ""
	element, err := formatPairXMLOf(d.UUID, *m.pair, m.newer)
	if err != nil {
		return "", err
	}
	if d.Metadata.XML, err = withPairXML(d.Metadata, element); err != nil {
		return "", err
	}
	return marshal(d, doc)
}

// sharedDisksIn returns the disks that a definition's metadata says are on shared storage, and whether it is a secondary's.
func sharedDisksIn(d *libvirtxml.Domain) (shared []string, secondary bool) {
	if d.Metadata == nil {
		return nil, false
	}
	m, err := parsePairXML(d.Metadata.XML)
	if err != nil || m.pair == nil || m.pair.Replication == nil {
		return nil, false
	}
	return m.pair.Replication.Shared, m.pair.Role == ft.RoleSecondary
}

// useImage makes disk x use the image, format and secrets of another disk, from. It removes the backing chain, unless the other
// disk's chain is encrypted: libvirt detects other chains automatically. It reports whether anything has changed.
func (s storageInfo) useImage(x, from *libvirtxml.DomainDisk) (changed bool) {
	hasChainOrMirror := x.BackingStore != nil || x.Mirror != nil || encryptedChain(from) != nil
	changed = hasChainOrMirror || secretOf(ownEncryption(x)) != secretOf(ownEncryption(from))
	x.BackingStore = encryptedChain(from)
	x.Mirror = nil
	if !s.sameImage(x, from) {
		source := *from.Source
		source.Index = 0
		x.Source = &source
		changed = true
	}
	setEncryption(x, ownEncryption(from))
	if setFormat(x, formatOf(from)) { // A snapshot's overlay can have another format than the image below it.
		changed = true
	}
	return changed
}

// formatOf returns the format of a disk's image.
func formatOf(x *libvirtxml.DomainDisk) string {
	if x.Driver == nil || x.Driver.Type == "" {
		return "raw"
	}
	return x.Driver.Type
}

// sameImage reports whether two disks have the same file, block device or volume.
func (s storageInfo) sameImage(a, b *libvirtxml.DomainDisk) bool {
	if s.file(a) == "" && s.file(b) == "" {
		return slices.Equal(sourceOf(a), sourceOf(b))
	}
	return s.file(a) == s.file(b)
}

// readDomain parses a definition so that it can be written again. Its Devices are never nil.
func readDomain(doc string) (d *libvirtxml.Domain, err error) {
	d = new(libvirtxml.Domain)
	if err := d.Unmarshal(doc); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	if d.Devices == nil {
		d.Devices = &libvirtxml.DomainDeviceList{}
	}
	d.Metadata, err = readMetadata(doc)
	return d, err
}

// eachDisk calls change for each disk of a definition, and returns the resulting XML. change reports whether it has modified
// the disk. If no disk was modified, doc is returned unchanged.
func (c *Client) eachDisk(doc string, change func(storageInfo, *libvirtxml.DomainDisk) (bool, error)) (string, error) {
	d, err := readDomain(doc)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	s := c.pools
	c.mu.Unlock()
	changed := false
	for i := range d.Devices.Disks {
		diskChanged, err := change(s, &d.Devices.Disks[i])
		if err != nil {
			return "", err
		}
		changed = changed || diskChanged
	}
	if !changed {
		return doc, nil
	}
	return marshal(d, doc)
}

// WithoutMedia returns a definition that can start although some of its media are missing on this host, and the names of the
// drives that will be empty. The definition still names the media, but marks them as optional.
func (c *Client) WithoutMedia(doc string) (without string, empty []string, err error) {
	without, err = c.eachDisk(doc, func(s storageInfo, x *libvirtxml.DomainDisk) (bool, error) {
		file := s.file(x)
		if !isDrive(x) || file == "" || x.Target == nil {
			return false, nil
		}
		if !isMissing(file) {
			return false, nil
		}
		empty = append(empty, x.Target.Dev)
		changed := x.Source.StartupPolicy != "optional"
		x.Source.StartupPolicy = "optional"
		return changed, nil
	})
	return without, empty, err
}

// isMissing reports whether a file is known not to exist. It returns false if the file's mount hangs.
func isMissing(file string) bool {
	missing := make(chan bool, 1)
	go func() {
		_, err := os.Stat(file)
		missing <- errors.Is(err, fs.ErrNotExist)
	}()
	select {
	case result := <-missing:
		return result
	case <-time.After(statTimeout):
		return false
	}
}
