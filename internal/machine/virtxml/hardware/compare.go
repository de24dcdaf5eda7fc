package hardware

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltree"

	"libvirt.org/go/libvirtxml"
)

// A rollback returns a guest to a restore point, which is a backup on the archive server. The guest's hardware may have changed
// since. This file decides which settings the rollback must change back, and describes each difference for the user.

// Host is what a comparison needs to know about the guest's host.
type Host struct {
	Storage diskxml.Storage
	// BackingFiles returns the backing chain of a qcow2 image, from the top down.
	BackingFiles func(image string) []string
	// MayExist reports whether an image exists, and also returns true if that is unknown.
	MayExist func(image string) bool
	// IsGone reports whether a file is known not to exist.
	IsGone func(file string) bool
}

// comparison compares the hardware of a guest with that of a restore point, and collects the result.
type comparison struct {
	ft.HardwareMatch
	storage diskxml.Storage
	// guest is the guest's current definition, and point is the restore point's definition as the archive has sent it. point is
	// only compared and described, and never defined, because the archive is not trusted.
	guest, point *libvirtxml.Domain
}

// Match compares a guest's current definition with the definition in a restore point, point. sanitized is point without
// the settings that the archive may not choose, and withoutData names the disks whose data the restore point does not contain.
// It returns an error if a rollback cannot give the guest the hardware that the restore point's data depends on.
func (h Host) Match(current, point, sanitized string, withoutData []string) (ft.HardwareMatch, error) {
	var docs [3]*libvirtxml.Domain
	for i, doc := range []string{current, point, sanitized} {
		d, err := readHardware(doc)
		if err != nil {
			return ft.HardwareMatch{}, err
		}
		docs[i] = d
	}
	m := comparison{storage: h.Storage, guest: docs[0], point: docs[1]}
	useLocalPaths(m.storage, m.point, m.guest)
	if err := m.compareMachine(); err != nil {
		return ft.HardwareMatch{}, err
	}
	if err := m.compareFirmware(h.loaderRemedy(m.point, docs[2])); err != nil {
		return ft.HardwareMatch{}, err
	}
	m.compareTPM()
	m.matchDisks(h, withoutData)
	m.compareDisks()
	m.compareBootOrder()
	m.compareInterfaces()
	err := m.compareOtherSettings()
	return m.HardwareMatch, err
}

// readHardware is like domainxml.Read, but ensures that OS, OS.Type and Features are not nil.
func readHardware(doc string) (*libvirtxml.Domain, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return nil, err
	}
	d.OS = cmp.Or(d.OS, &libvirtxml.DomainOS{})
	d.OS.Type = cmp.Or(d.OS.Type, &libvirtxml.DomainOSType{})
	d.Features = cmp.Or(d.Features, &libvirtxml.DomainFeatureList{})
	return d, nil
}

// record adds a line to the list of differences that the user sees.
func (m *comparison) record(format string, args ...any) {
	m.Differences = append(m.Differences, text.Line(fmt.Sprintf(format, args...)))
}

// recordRestored records that the rollback changes a setting back, if its values differ.
func (m *comparison) recordRestored(setting, old, current string) {
	if old != current {
		m.record("%s changes from %.200s back to %.200s", setting, cmp.Or(current, "none"), cmp.Or(old, "none"))
	}
}

// recordKept records that the rollback leaves a setting as it is, if its values differ.
func (m *comparison) recordKept(setting, old, current string) {
	if old != current {
		m.record("%s remains %.200s; the restore point has %.200s", setting, cmp.Or(current, "none"), cmp.Or(old, "none"))
	}
}

// compareMachine returns an error if the architecture or the chipset differs. On another chipset each device has a different
// address, and the restored operating system may not have the drivers.
func (m *comparison) compareMachine() error {
	old, current := m.point.OS.Type, m.guest.OS.Type
	if old.Arch != current.Arch || chipsetOf(old.Machine) != chipsetOf(current.Machine) {
		return fmt.Errorf("the restore point needs the machine type %.40q (%.20s), not %q; change that with virsh edit, or restore a copy with --as",
			old.Machine, text.Line(old.Arch), current.Machine)
	}
	m.recordKept("its machine type", old.Machine, current.Machine)
	return nil
}

// chipsetOf returns a machine type without its version.
func chipsetOf(machine string) string {
	if strings.Contains(machine, "q35") {
		return "q35"
	}
	family, _, _ := strings.Cut(machine, "-")
	return family
}

func loaderPath(d *libvirtxml.Domain) string {
	if d.OS.Loader == nil {
		return ""
	}
	return strings.TrimSpace(d.OS.Loader.Path)
}

func firmwareKind(d *libvirtxml.Domain) string {
	if d.OS.Firmware == "efi" || d.OS.Loader != nil && d.OS.Loader.Type == "pflash" {
		return "UEFI"
	}
	return "BIOS"
}

// loaderRemedy checks whether this host can boot a guest with the firmware file of a restore point. It returns an empty
// string if so, and otherwise what the user must do.
func (h Host) loaderRemedy(point, sanitized *libvirtxml.Domain) string {
	switch file := loaderPath(point); {
	case file == "":
		return ""
	case loaderPath(sanitized) != file:
		return "allow its directory with --boot-files"
	case h.IsGone(file):
		return "install that file on the hosts"
	}
	return ""
}

// compareFirmware decides whether the guest gets the firmware of the restore point. remedy is not empty if that firmware is unusable.
func (m *comparison) compareFirmware(remedy string) error {
	oldKind, currentKind := firmwareKind(m.point), firmwareKind(m.guest)
	oldFile, currentFile := loaderPath(m.point), loaderPath(m.guest)
	switch {
	case oldKind != currentKind && remedy != "":
		return fmt.Errorf("the restore point needs the %s firmware %.200q, and the guest has %s; %s", oldKind, oldFile, currentKind, remedy)
	case oldKind != currentKind:
		m.Firmware = true
		m.recordRestored("its firmware", oldKind, currentKind)
	case oldFile == "" || currentFile == "": // libvirt chooses the file at each start.
	case remedy != "":
		m.recordKept("its firmware", oldFile, currentFile)
	default:
		m.Firmware = oldFile != currentFile
		m.recordRestored("its firmware", oldFile, currentFile)
	}
	return nil
}

func isEmulated(tpm libvirtxml.DomainTPM) bool {
	return tpm.Backend != nil && tpm.Backend.Emulator != nil
}

func describeTPM(d *libvirtxml.Domain) string {
	if len(d.Devices.TPMs) == 0 {
		return ""
	}
	tpm := d.Devices.TPMs[0]
	if !isEmulated(tpm) {
		return "a device of the host"
	}
	return fmt.Sprintf("version %s (%s)", cmp.Or(tpm.Backend.Emulator.Version, "2.0"), cmp.Or(tpm.Model, "tpm-tis"))
}

// compareTPM decides whether the guest gets the TPM of the restore point, which is possible only for an emulated TPM. A TPM
// that was added later is kept, because no data in the restore point depends on it.
func (m *comparison) compareTPM() {
	old, current := describeTPM(m.point), describeTPM(m.guest)
	wasEmulated := old != "" && isEmulated(m.point.Devices.TPMs[0])
	isReplaceable := current == "" || isEmulated(m.guest.Devices.TPMs[0])
	if !wasEmulated || !isReplaceable {
		m.recordKept("its TPM", old, current)
		return
	}
	m.TPM = true
	m.recordRestored("its TPM", old, current)
}

// matchDisks finds the guest's disk for each disk of the restore point.
func (m *comparison) matchDisks(host Host, withoutData []string) {
	matcher := diskMatcher{storage: m.storage, host: host, withoutData: withoutData, unmatchedOld: diskxml.HardDisks(m.point), unmatchedCurrent: diskxml.HardDisks(m.guest)}
	matcher.match()
	m.Disks = matcher.matched
	for _, name := range matcher.replaced {
		m.record("its disk %s counts as replaced, because the old image %.200s still exists; if the disk was only moved, remove the old image first",
			name, m.storage.ImageID(diskxml.Named(m.point, name)))
	}
}

// compareDisks records the differences between matched disks.
func (m *comparison) compareDisks() {
	m.OtherImages = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(m.Disks)) {
		old, current := diskxml.Named(m.point, name), diskxml.Named(m.guest, m.Disks[name])
		disk := "its disk " + current.Target.Dev
		if name != current.Target.Dev {
			m.record("%s is the restore point's disk %.20s, and gets that name back", disk, name)
		}
		m.recordRestored("the bus of "+disk, describeBus(m.point, old), describeBus(m.guest, current))
		m.recordRestored("the serial number of "+disk, old.Serial, current.Serial)
		m.recordRestored("the WWN of "+disk, old.WWN, current.WWN)
		m.recordRestored("the product name of "+disk, strings.TrimSpace(old.Vendor+" "+old.Product), strings.TrimSpace(current.Vendor+" "+current.Product))
		m.recordRestored("the sector size of "+disk, describeSectors(old), describeSectors(current))
		m.recordRestored("the geometry of "+disk, describeGeometry(old), describeGeometry(current))
		if image := m.storage.ImageID(old); image != m.storage.ImageID(current) {
			m.OtherImages[name] = cmp.Or(text.Line(image), "another image")
		}
		m.compareAddress(old, current)
	}
}

func (m *comparison) compareAddress(old, current *libvirtxml.DomainDisk) {
	record := m.recordRestored
	if !isAddressAvailable(m.guest, old.Address) {
		record = m.recordKept
	}
	if old.Address != nil && old.Target.Bus == current.Target.Bus {
		record("the address of its disk "+current.Target.Dev, describeAddress(old.Address), describeAddress(current.Address))
	}
}

func describeBus(d *libvirtxml.Domain, disk *libvirtxml.DomainDisk) string {
	if controller := scsiControllerOf(d, disk); controller != nil {
		return fmt.Sprintf("scsi (%s)", controller.Model)
	}
	return disk.Target.Bus
}

func describeSectors(disk *libvirtxml.DomainDisk) string {
	const defaultBytes = 512
	sizes := cmp.Or(disk.BlockIO, &libvirtxml.DomainDiskBlockIO{})
	logical := cmp.Or(sizes.LogicalBlockSize, defaultBytes)
	return fmt.Sprintf("%d/%d bytes", logical, cmp.Or(sizes.PhysicalBlockSize, logical))
}

func describeGeometry(disk *libvirtxml.DomainDisk) string {
	if disk.Geometry == nil {
		return ""
	}
	return fmt.Sprintf("%d/%d/%d", disk.Geometry.Cylinders, disk.Geometry.Headers, disk.Geometry.Sectors)
}

func (m *comparison) compareBootOrder() {
	namesInPoint := map[string]string{}
	for old, current := range m.Disks {
		namesInPoint[current] = old
	}
	old, current := bootOrder(m.point), bootOrder(m.guest)
	for i, device := range current {
		current[i] = cmp.Or(namesInPoint[device], device)
	}
	m.recordRestored("its boot order", strings.Join(old, ", "), strings.Join(current, ", "))
}

// compareInterfaces compares the interfaces by their MAC addresses.
func (m *comparison) compareInterfaces() {
	old, current := describeInterfaces(m.point), describeInterfaces(m.guest)
	all := maps.Clone(old)
	maps.Copy(all, current)
	for _, mac := range slices.Sorted(maps.Keys(all)) {
		switch {
		case old[mac] == "":
			m.record("its interface %s was added later and is kept", mac)
		case current[mac] == "":
			m.record("its interface %.20s (%.100s) has since been removed and is not added again", mac, old[mac])
		default:
			m.recordKept("its interface "+mac, old[mac], current[mac])
		}
	}
}

func describeInterfaces(d *libvirtxml.Domain) map[string]string {
	all := map[string]string{}
	for _, nic := range d.Devices.Interfaces {
		model := cmp.Or(nic.Model, &libvirtxml.DomainInterfaceModel{Type: "the default model"}).Type
		switch source := cmp.Or(nic.Source, &libvirtxml.DomainInterfaceSource{}); {
		case source.Bridge != nil:
			model += " on " + source.Bridge.Bridge
		case source.Network != nil:
			model += " on " + source.Network.Network
		case source.Direct != nil:
			model += " on " + source.Direct.Dev
		}
		all[macAddressOf(nic)] = model
	}
	return all
}

// compareOtherSettings records all differences that no other comparison describes. It modifies both definitions, so it must run
// last.
func (m *comparison) compareOtherSettings() error {
	m.recordKept("its memory", describeMemory(m.point), describeMemory(m.guest))
	m.recordKept("its number of CPUs", describeCPUs(m.point), describeCPUs(m.guest))
	old, err := otherSettings(m.point)
	if err != nil {
		return err
	}
	current, err := otherSettings(m.guest)
	if err != nil {
		return err
	}
	all := maps.Clone(old)
	maps.Copy(all, current)
	maps.DeleteFunc(all, func(name, _ string) bool { return old[name] == current[name] })
	if len(all) > 0 {
		m.record("other parts of its definition (%s) differ from the restore point and are left unchanged", strings.Join(slices.Sorted(maps.Keys(all)), ", "))
	}
	return nil
}

func describeMemory(d *libvirtxml.Domain) string {
	if d.Memory == nil {
		return ""
	}
	return fmt.Sprint(ft.MiB(d.Memory.Value >> 10)) // libvirt writes KiB
}

func describeCPUs(d *libvirtxml.Domain) string {
	if d.VCPU == nil {
		return ""
	}
	return fmt.Sprint(d.VCPU.Value)
}

// comparedElsewhere lists the elements that have their own comparison, or that always differ between the copies of a guest.
var comparedElsewhere = strings.Fields(`uuid genid metadata title resource seclabel memory currentMemory vcpu devices os
	type boot loader nvram firmware emulator interface tpm`)

// otherSettings returns the XML of a definition's elements that are not compared elsewhere, by element name. It modifies d.
func otherSettings(d *libvirtxml.Domain) (map[string]string, error) {
	d.Features.SMM = nil // SMM is compared as part of the firmware.
	d.Devices.Disks = slices.DeleteFunc(d.Devices.Disks, func(disk libvirtxml.DomainDisk) bool { return !diskxml.IsDrive(&disk) })
	d.Devices.Controllers = slices.DeleteFunc(d.Devices.Controllers, func(c libvirtxml.DomainController) bool { return c.Type == "pci" || c.Type == "scsi" })
	doc, err := d.Marshal()
	if err != nil {
		return nil, err
	}
	root, err := xmltree.ParseNodes(credentials.WithoutPasswords(doc))
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for _, parent := range []*xmltree.Node{root, root.Child("os", ""), root.Child("devices", "")} {
		for _, key := range parent.Order {
			name := key.Name.Local
			if name == "disk" {
				name = "drive " + key.ID
			}
			if !slices.Contains(comparedElsewhere, name) {
				settings[name] += parent.Children[key].Text
			}
		}
	}
	return settings, nil
}
