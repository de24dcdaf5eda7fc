package secondary

import (
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// deviceObstacles returns an error for each kind of device that prevents the guest from continuing on another host.
func (g *Definition) deviceObstacles() []error {
	dev := g.domain.Devices
	errs := unsupportedDevicesError("host devices", dev.Hostdevs, describeHostDevice)
	errs = append(errs, unsupportedDevicesError("shared file systems", dev.Filesystems, func(x *libvirtxml.DomainFilesystem) string {
		if x.Target == nil {
			return ""
		}
		return x.Target.Dir
	})...)
	if version, err := domainxml.TPMVersion(dev.TPMs); err != nil {
		errs = append(errs, err)
		// The check applies only to a guest that is not protected yet.
	} else if version != "" && g.replication == nil && g.storage.IsSharedFile(domainxml.TPMFile(g.domain.UUID, version)) {
		errs = append(errs, fmt.Errorf("the state of its TPM is on shared storage (%s), where its replica cannot have its own", domainxml.TPMStateDir))
	}
	return append(errs, unsupportedDevicesError("shared memory", dev.Shmems, func(x *libvirtxml.DomainShmem) string { return x.Name })...)
}

// lockStepObstacles returns the additional obstacles to COLO, where the guest runs on two hosts at the same time.
func (g *Definition) lockStepObstacles() (errs []error) {
	for _, name := range g.sharedDiskNames() {
		errs = append(errs, fmt.Errorf("its disk %s is on shared storage", name))
	}
	for _, k := range g.guest.Disks {
		if strings.HasPrefix(k.Image, "/dev/") {
			errs = append(errs, fmt.Errorf("its disk %s is a block device, and the secondary needs files next to its image", k.Target))
		}
	}
	for i := range g.domain.Devices.Disks {
		if x := &g.domain.Devices.Disks[i]; diskxml.IsMedium(x) && !diskxml.IsDrive(x) {
			errs = append(errs, fmt.Errorf("its disk %s is read-only", x.Target.Dev))
		}
	}
	if len(g.domain.Devices.TPMs) > 0 {
		errs = append(errs, errors.New("it has a TPM, which cannot run on two hosts"))
	}
	errs = append(errs, unsupportedDevicesError("memory modules", g.domain.Devices.Memorydevs, func(x *libvirtxml.DomainMemorydev) string {
		return strings.TrimSpace(x.Model + " " + aliasOf(x.Alias))
	})...)
	return append(errs, unsupportedDevicesError("redirected devices", g.domain.Devices.RedirDevs, func(x *libvirtxml.DomainRedirDev) string {
		return strings.TrimSpace(x.Bus + " " + aliasOf(x.Alias))
	})...)
}

// unsupportedDevicesError returns one error that names a guest's unsupported devices of one kind. It returns nil if all is empty.
func unsupportedDevicesError[T any](kind string, all []T, name func(*T) string) []error {
	if len(all) == 0 {
		return nil
	}
	var names []string
	for i := range all {
		if n := name(&all[i]); n != "" {
			names = append(names, n)
		}
	}
	if len(names) == 0 {
		return []error{fmt.Errorf("it has %s", kind)}
	}
	return []error{fmt.Errorf("it has %s (%s)", kind, strings.Join(names, ", "))}
}

// describeHostDevice describes a passed-through device by its address on the host, or by its ID.
func describeHostDevice(x *libvirtxml.DomainHostdev) string {
	switch {
	case x.SubsysPCI != nil && x.SubsysPCI.Source != nil && x.SubsysPCI.Source.Address != nil:
		a := x.SubsysPCI.Source.Address
		return fmt.Sprintf("pci %04x:%02x:%02x.%x", orZero(a.Domain), orZero(a.Bus), orZero(a.Slot), orZero(a.Function))
	case x.SubsysUSB != nil && x.SubsysUSB.Source != nil:
		s := x.SubsysUSB.Source
		if s.Vendor != nil && s.Product != nil {
			return fmt.Sprintf("usb %s:%s", strings.TrimPrefix(s.Vendor.ID, "0x"), strings.TrimPrefix(s.Product.ID, "0x"))
		}
		if s.Address != nil {
			return fmt.Sprintf("usb bus %d device %d", orZero(s.Address.Bus), orZero(s.Address.Device))
		}
	case x.SubsysMDev != nil && x.SubsysMDev.Source != nil && x.SubsysMDev.Source.Address != nil:
		return "mediated device " + x.SubsysMDev.Source.Address.UUID
	case hasSCSIAdapter(x):
		s := x.SubsysSCSI.Source.Host
		if a := s.Address; a != nil {
			return fmt.Sprintf("%s %d:%d:%d", s.Adapter.Name, orZero(a.Bus), orZero(a.Target), orZero(a.Unit))
		}
		return s.Adapter.Name
	case x.SubsysSCSIHost != nil && x.SubsysSCSIHost.Source != nil:
		return "scsi " + x.SubsysSCSIHost.Source.WWPN
	}
	return aliasOf(x.Alias)
}

// hasSCSIAdapter reports whether a passed-through device is a SCSI device that names its host adapter.
func hasSCSIAdapter(x *libvirtxml.DomainHostdev) bool {
	if x.SubsysSCSI == nil || x.SubsysSCSI.Source == nil {
		return false
	}
	host := x.SubsysSCSI.Source.Host
	return host != nil && host.Adapter != nil
}

func orZero(n *uint) uint {
	if n == nil {
		return 0
	}
	return *n
}

func aliasOf(a *libvirtxml.DomainAlias) string {
	if a == nil {
		return ""
	}
	return a.Name
}

// encryptionObstacles returns an error for each encrypted disk, which rules out COLO (running the guest in lockstep on two
// hosts). COLO would write the data of such a disk to unencrypted overlays.
func (g *Definition) encryptionObstacles() (errs []error) {
	for _, k := range g.guest.Disks {
		if k.Secret != "" {
			errs = append(errs, errors.New("its disk "+k.Target+" is encrypted"))
		}
	}
	return errs
}
