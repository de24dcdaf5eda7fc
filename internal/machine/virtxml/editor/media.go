package editor

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/xmltree"

	"libvirt.org/go/libvirtxml"
)

// Media returns the drives and read-only disks of a definition.
func (ed Editor) Media(doc string) (all []ft.Medium, err error) {
	_, err = ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		if diskxml.IsMedium(x) {
			writableFloppy := x.Device == "floppy" && x.ReadOnly == nil
			// A writable floppy or a device of the host cannot be copied to another host.
			staysOnHost := diskxml.IsDrive(x) && (writableFloppy || strings.HasPrefix(s.File(x), "/dev/"))
			network := x.Source != nil && x.Source.Network != nil
			all = append(all, ft.Medium{Target: x.Target.Dev, Path: s.File(x), Drive: diskxml.IsDrive(x), Stays: staysOnHost, Network: network})
		}
		return false, nil
	})
	return all, err
}

// WithMedia returns a definition in which the drives and read-only disks use the given media. A medium without a path empties
// its drive, unless the drive's medium is on the network.
func (ed Editor) WithMedia(doc string, media []ft.Medium) (string, error) {
	return ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		i := slices.IndexFunc(media, func(m ft.Medium) bool { return diskxml.IsMedium(x) && m.Target == x.Target.Dev })
		if i < 0 || media[i].Path == s.File(x) {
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

// WithoutMedia returns a definition that can start although some of its media are missing on this host, and the names of the
// drives that will be empty. The definition still names the media, but marks them as optional.
func (ed Editor) WithoutMedia(doc string) (without string, empty []string, err error) {
	without, err = ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		file := s.File(x)
		if !diskxml.IsDrive(x) || file == "" || x.Target == nil {
			return false, nil
		}
		if !ed.isMissing(file) {
			return false, nil
		}
		empty = append(empty, x.Target.Dev)
		changed := x.Source.StartupPolicy != "optional"
		x.Source.StartupPolicy = "optional"
		return changed, nil
	})
	return without, empty, err
}

// EmptyDrive returns the XML of one drive of a definition, without its medium.
func EmptyDrive(doc, drive string) (string, error) {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return "", err
	}
	for _, disk := range domain.All("devices/disk") {
		if disk.Get("target/@dev") == drive {
			return disk.Drop("source backingStore auth encryption").Set("type", "file").String(), nil
		}
	}
	return "", fmt.Errorf("the guest has no drive %s", drive)
}
