package virt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// filesPool is the storage pool for copies of block devices that this host has no storage for.
const filesPool = "default"

// PlaceDisks returns the definition of a copy with its disks where this host can have them. A block device is copied to
// a volume with the same path if a storage pool has that directory, such as an LVM volume group. Otherwise it becomes a
// file in the pool "default".
func (c *Client) PlaceDisks(ctx context.Context, doc string) (string, error) {
	return c.eachDisk(doc, func(s sharing, x *libvirtxml.DomainDisk) (bool, error) {
		device := s.file(x)
		if !strings.HasPrefix(device, "/dev/") || x.ReadOnly != nil || x.Device != "" && x.Device != "disk" {
			return false, nil
		}
		has, err := c.hasPool(ctx, path.Dir(device))
		if has || err != nil {
			return false, err
		}
		files := s.targets[filesPool]
		if files == "" {
			return false, &ft.Refusal{Code: ft.RefusedDisk, Detail: fmt.Sprintf("no storage pool of this host has the directory %s, and none is named %s: define one of them", path.Dir(device), filesPool)}
		}
		name := strings.ReplaceAll(strings.TrimPrefix(device, "/dev/"), "/", "-") + ".img"
		x.Source = &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: path.Join(files, name)}}
		return true, nil
	})
}

// hasPool reports whether a storage pool has this directory.
func (c *Client) hasPool(ctx context.Context, dir string) (has bool, err error) {
	err = c.visit(ctx, func(k *conn) error {
		_, err := call(ctx, k, "storage pool of "+dir, func(lv link) (libvirt.StoragePool, error) { return lv.StoragePoolLookupByTargetPath(dir) })
		if isCode(err, libvirt.ErrNoStoragePool) {
			return nil
		}
		has = err == nil
		return err
	})
	return has, err
}

// DisksAsIn returns a definition with each disk where another definition of the same guest has it: the halves of a pair
// may have them in different places.
func (c *Client) DisksAsIn(doc, here string) (string, error) {
	var there libvirtxml.Domain
	if err := there.Unmarshal(here); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	at := map[string]*libvirtxml.DomainDisk{}
	for i := range there.Devices.Disks {
		if x := &there.Devices.Disks[i]; x.Target != nil && (x.Device == "" || x.Device == "disk") {
			at[x.Target.Dev] = x
		}
	}
	return c.eachDisk(doc, func(s sharing, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target == nil || at[x.Target.Dev] == nil || s.same(at[x.Target.Dev], x) {
			return false, nil
		}
		x.Source, x.BackingStore = at[x.Target.Dev].Source, nil
		if d := at[x.Target.Dev].Driver; d != nil { // a snapshot's overlay has another format than the image below
			if x.Driver == nil {
				x.Driver = &libvirtxml.DomainDiskDriver{Name: d.Name}
			}
			x.Driver.Type = d.Type
		}
		return true, nil
	})
}

// same reports whether two disks have the same file, block device or volume.
func (s sharing) same(a, b *libvirtxml.DomainDisk) bool {
	if s.file(a) == "" && s.file(b) == "" {
		return slices.Equal(sourceOf(a), sourceOf(b))
	}
	return s.file(a) == s.file(b)
}

// eachDisk returns a definition after calling change for each disk. If nothing has changed, it is the same text.
func (c *Client) eachDisk(doc string, change func(sharing, *libvirtxml.DomainDisk) (bool, error)) (string, error) {
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	if d.Devices == nil {
		return doc, nil
	}
	c.mu.Lock()
	s := c.pools
	c.mu.Unlock()
	changed := false
	for i := range d.Devices.Disks {
		is, err := change(s, &d.Devices.Disks[i])
		if err != nil {
			return "", err
		}
		changed = changed || is
	}
	if !changed {
		return doc, nil
	}
	var err error
	if d.Metadata, err = readMetadata(doc); err != nil {
		return "", err
	}
	return d.Marshal()
}

// WithoutMedia returns a definition that starts with an empty drive where this host lacks the medium, and the names of
// these drives. The definition still names the media.
func (c *Client) WithoutMedia(doc string) (without string, empty []string, err error) {
	without, err = c.eachDisk(doc, func(s sharing, x *libvirtxml.DomainDisk) (bool, error) {
		file := s.file(x)
		if x.Device != "cdrom" && x.Device != "floppy" || file == "" || x.Target == nil {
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

// isMissing reports whether a file does not exist. If a mount hangs, it is not known to be missing.
func isMissing(file string) bool {
	missing := make(chan bool, 1)
	go func() {
		_, err := os.Stat(file)
		missing <- errors.Is(err, fs.ErrNotExist)
	}()
	select {
	case is := <-missing:
		return is
	case <-time.After(statWithin):
		return false
	}
}
