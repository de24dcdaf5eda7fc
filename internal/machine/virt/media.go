package virt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	libvirt "github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
)

// A medium is the image in a CD-ROM or floppy drive, or a read-only disk. The guest does not write to media, so they are not
// mirrored. Small ones are copied to the replica's host once, and larger ones must already exist there.

// markerSuffix is the suffix of a marker file that is stored next to each medium that ftagent has copied to this host. The
// marker contains the medium's digest. A medium without a marker is never deleted.
const markerSuffix = ".ftagent"

// digestPrefix matches the name prefix of a copied medium that could not be stored under its original path.
var digestPrefix = regexp.MustCompile(`^ftagent-[0-9a-f]{12}-`)

func isDrive(x *libvirtxml.DomainDisk) bool { return x.Device == "cdrom" || x.Device == "floppy" }

func isMedium(x *libvirtxml.DomainDisk) bool {
	return x.Target != nil && (isDrive(x) || x.ReadOnly != nil)
}

// isCopyOf reports whether file has the name that StoreMedium gives to a renamed copy of original.
func isCopyOf(file, original string) bool {
	name := path.Base(file)
	return digestPrefix.MatchString(name) && digestPrefix.ReplaceAllString(name, "") == path.Base(original)
}

// ejected returns a copy of disks in which all CD-ROM and floppy drives are empty.
func ejected(disks []libvirtxml.DomainDisk) []libvirtxml.DomainDisk {
	disks = slices.Clone(disks)
	for i := range disks {
		if isDrive(&disks[i]) {
			disks[i].Source = nil
		}
	}
	return disks
}

// Media returns the drives and read-only disks of a definition.
func (c *Client) Media(doc string) (all []ft.Medium, err error) {
	_, err = c.eachDisk(doc, func(s storageInfo, x *libvirtxml.DomainDisk) (bool, error) {
		if isMedium(x) {
			writableFloppy := x.Device == "floppy" && x.ReadOnly == nil
			// A writable floppy or a device of the host cannot be copied to another host.
			staysOnHost := isDrive(x) && (writableFloppy || strings.HasPrefix(s.file(x), "/dev/"))
			network := x.Source != nil && x.Source.Network != nil
			all = append(all, ft.Medium{Target: x.Target.Dev, Path: s.file(x), Drive: isDrive(x), Stays: staysOnHost, Network: network})
		}
		return false, nil
	})
	return all, err
}

// WithMedia returns a definition in which the drives and read-only disks use the given media. A medium without a path empties
// its drive, unless the drive's medium is on the network.
func (c *Client) WithMedia(doc string, media []ft.Medium) (string, error) {
	return c.eachDisk(doc, func(s storageInfo, x *libvirtxml.DomainDisk) (bool, error) {
		i := slices.IndexFunc(media, func(m ft.Medium) bool { return isMedium(x) && m.Target == x.Target.Dev })
		if i < 0 || media[i].Path == s.file(x) {
			return false, nil
		}
		x.Source = nil
		x.BackingStore = nil
		if media[i].Path != "" {
			x.Source = &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: media[i].Path}}
		}
		return true, nil
	})
}

// Eject empties a drive of a running guest, even if its tray is locked, and leaves the persistent definition as it is
// (virDomainUpdateDeviceFlags). QEMU and libvirt both wait for the medium's file server, so call CheckMedium first.
func (c *Client) Eject(ctx context.Context, uuid, drive string) error {
	return c.onGuest(ctx, uuid, "eject", c.o.CallTimeout, func(lv link, dom libvirt.Domain) error {
		running, err := lv.DomainGetXMLDesc(dom, 0)
		if err != nil {
			return err
		}
		domain, err := parseTag(running)
		if err != nil {
			return err
		}
		for _, disk := range domain.all("devices/disk") {
			if disk.get("target/@dev") == drive {
				disk.drop("source backingStore auth encryption").set("type", "file")
				return lv.DomainUpdateDeviceFlags(dom, disk.String(), libvirt.DomainDeviceModifyLive|libvirt.DomainDeviceModifyForce)
			}
		}
		return fmt.Errorf("the guest has no drive %s", drive)
	})
}

// ReadMedium returns a part of a read-only image.
func (c *Client) ReadMedium(ctx context.Context, file string, offset, length uint64) (part []byte, err error) {
	err = c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) (err error) {
		part, err = download(lv, v, offset, length)
		return err
	})
	return part, err
}

// knownSum is the cached digest of a file. It is valid while the file's fingerprint is unchanged.
type knownSum struct{ fingerprint, sum string }

// MediumSum returns the SHA-256 digest of a medium, for ft.MediumPart.Sum. It returns an empty string if the medium cannot be
// copied: it is a device, is missing, empty or larger than ft.MediumMax, or has a backing file. While its mount hangs, it returns the
// last digest, because another one would count as a change of the medium, for which the guest's replicas are restarted.
func (c *Client) MediumSum(ctx context.Context, file string) (string, error) {
	if strings.HasPrefix(file, "/dev/") {
		return "", nil
	}
	s, err := c.stat(ctx, file)
	fingerprint := fmt.Sprint(s.Ino, s.Size, s.Ctim)
	last, isKnown := c.mediumSums.Load(file)
	switch {
	case isKnown && errors.Is(err, errMountHangs):
		return last.(knownSum).sum, nil
	case needsLibvirt(err): // Without stat, the digest is cached for at most a minute.
		fingerprint = time.Now().Truncate(time.Minute).String()
	case err != nil || s.Size > ft.MediumMax:
		return "", nil //nolint:nilerr // a medium that cannot be read has no sum, and its drive will be empty
	}
	if isKnown && last.(knownSum).fingerprint == fingerprint {
		return last.(knownSum).sum, nil
	}
	var data []byte
	err = c.onFile(ctx, file, func(lv link, v libvirt.StorageVol) error {
		// A byte beyond the limit means that the medium is too large.
		beyond, err := download(lv, v, ft.MediumMax, 1)
		if err == nil && len(beyond) == 0 {
			data, err = download(lv, v, 0, ft.MediumMax)
		}
		return err
	})
	if err != nil && !errors.Is(err, errNoFile) {
		return "", err
	}
	known := knownSum{fingerprint: fingerprint}
	if len(data) > 0 && !hasBacking(data) {
		known.sum = sumOf(data)
	}
	c.mediumSums.Store(file, known)
	return known.sum, nil
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// hasBacking reports whether an image looks like qcow2 with a backing file.
func hasBacking(image []byte) bool {
	return len(image) >= sector && bytes.HasPrefix(image, qcow2Magic) && binary.BigEndian.Uint64(image[qcow2Backing:]) != 0
}

// StoreMedium returns the path of a local file that has the content of a guest's medium. file is the medium's path on the
// guest's host, and sum is its digest. If there is no such file, StoreMedium gets the data from the function content and stores
// a copy. The copy gets the original path if that is free and in a storage pool, and otherwise a name that contains the digest.
// StoreMedium never overwrites another medium, so a process that has a medium open under the right path has the right content.
func (c *Client) StoreMedium(ctx context.Context, file, sum string, content func() ([]byte, error)) (string, error) {
	dirHasPool, err := c.hasPool(ctx, path.Dir(file))
	if err != nil {
		return "", err
	}
	renamed := c.digestPath(file, sum, dirHasPool)
	for _, at := range slices.DeleteFunc([]string{renamed, file}, func(at string) bool { return at == "" }) {
		if has, err := c.MediumSum(ctx, at); err != nil || has == sum {
			return at, err
		}
	}
	pathIsTaken, err := c.hasFile(ctx, file)
	switch {
	case err != nil:
		return "", err
	case renamed == "":
		return "", noPool(path.Dir(file))
	case pathIsTaken || !dirHasPool:
		file = renamed
	}
	data, err := content()
	if err != nil {
		return "", err
	}
	if sumOf(data) != sum {
		return "", fmt.Errorf("%s changed while it was being copied", file)
	}
	defer c.mediumSums.Delete(file)
	return file, c.inDir(ctx, path.Dir(file), func(lv link, p libvirt.StoragePool) error {
		private := &libvirtxml.StorageVolumeTargetPermissions{Mode: "0600"} // A cloud-init seed may contain passwords. libvirt gives QEMU access.
		if err := writeVolume(lv, p, path.Base(file)+markerSuffix, private, []byte(sum)); err != nil {
			return err
		}
		return writeVolume(lv, p, path.Base(file), private, data)
	})
}

// digestPath returns a path for the copy of a medium that contains the medium's digest. The path is in the medium's directory
// if dirHasPool is true, and otherwise in storageInfo.spareDir. It is empty if there is no such directory.
func (c *Client) digestPath(file, sum string, dirHasPool bool) string {
	dir := path.Dir(file)
	if !dirHasPool {
		c.mu.Lock()
		dir = c.pools.spareDir()
		c.mu.Unlock()
	}
	if dir == "" {
		return ""
	}
	return path.Join(dir, fmt.Sprintf("ftagent-%.12s-%s", sum, digestPrefix.ReplaceAllString(path.Base(file), "")))
}

// DeleteMedium deletes a medium that StoreMedium has stored for the guest uuid. It keeps the medium if its content has changed
// since, or if another guest uses it too.
func (c *Client) DeleteMedium(ctx context.Context, uuid, file string) error {
	if strings.HasPrefix(file, "/dev/") || c.isOnSharedStorage(ctx, file) {
		return nil
	}
	if ours, err := c.hasFile(ctx, file+markerSuffix); err != nil || !ours {
		return err
	}
	stored, err := c.ReadMedium(ctx, file+markerSuffix, 0, 2*sha256.Size)
	if err != nil {
		return err
	}
	if sum, err := c.MediumSum(ctx, file); err != nil || sum != string(stored) {
		return err
	}
	if used, err := c.usedByOtherGuest(ctx, uuid, path.Base(file)); err != nil || used {
		return err
	}
	defer c.mediumSums.Delete(file)
	return c.inDir(ctx, path.Dir(file), func(lv link, p libvirt.StoragePool) error {
		if err := deleteVolume(lv, p, path.Base(file)); err != nil {
			return err
		}
		return deleteVolume(lv, p, path.Base(file)+markerSuffix)
	})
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
		if err = errors.Join(err, err2); err != nil && !errors.Is(err, ErrNoGuest) {
			return false, err
		}
		// The guest's XML contains all parts of the name.
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(live+next, part) }) {
			return true, nil
		}
	}
	return false, nil
}
