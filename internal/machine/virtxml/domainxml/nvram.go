package domainxml

import (
	"cmp"
	"strings"

	"libvirt.org/go/libvirtxml"
)

// NVRAMDir is where libvirt keeps the variables of a guest whose definition names no file.
const NVRAMDir = "/var/lib/libvirt/qemu/nvram/"

// NVRAMOf returns the file with a guest's UEFI variables, or an empty string if it has none.
func NVRAMOf(d *libvirtxml.Domain) string {
	if leavesNVRAMToLibvirt(d) {
		return NVRAMDir + d.Name + "_VARS" + nvramExtension(d)
	}
	if p := NVRAMPath(d); p != nil {
		return strings.TrimSpace(*p)
	}
	return ""
}

// leavesNVRAMToLibvirt reports whether a guest has UEFI variables, but its definition does not name their file. That applies to a
// definition that libvirt has not read yet. Before 9.2, libvirt names the file of an automatic firmware only in the live XML.
func leavesNVRAMToLibvirt(d *libvirtxml.Domain) bool {
	if d.OS == nil {
		return false
	}
	loader := cmp.Or(d.OS.Loader, &libvirtxml.DomainLoader{})
	isUEFI := d.OS.Firmware == "efi" || loader.Type == "pflash" && loader.Readonly == "yes"
	if !isUEFI || loader.Stateless == "yes" || loader.Type == "rom" {
		return false
	}
	named := d.OS.NVRam
	return named == nil || named.Source == nil && strings.TrimSpace(named.NVRam) == ""
}

// nvramExtension returns the extension of the file that libvirt chooses for a guest's UEFI variables.
func nvramExtension(d *libvirtxml.Domain) string {
	if d.OS.Loader != nil && d.OS.Loader.Format == "qcow2" {
		return ".qcow2"
	}
	return ".fd"
}

// addNVRAM gives a definition an element for its UEFI variables, unless it has one. libvirt requires the format of the firmware.
func addNVRAM(d *libvirtxml.Domain) {
	loader := cmp.Or(d.OS.Loader, &libvirtxml.DomainLoader{})
	d.OS.NVRam = cmp.Or(d.OS.NVRam, &libvirtxml.DomainNVRam{Format: loader.Format})
}

// NVRAMPath returns a pointer to the path of the NVRAM file in a definition, or nil if the definition has no place for one.
func NVRAMPath(d *libvirtxml.Domain) *string {
	switch {
	case d.OS == nil || d.OS.NVRam == nil:
		return nil
	case d.OS.NVRam.Source == nil:
		return &d.OS.NVRam.NVRam
	case d.OS.NVRam.Source.File != nil:
		return &d.OS.NVRam.Source.File.File
	}
	return nil
}

// WithNVRAM returns a definition whose UEFI variables are in the given file. It returns doc unchanged if file is empty or the
// guest has no NVRAM file.
func WithNVRAM(doc, file string) (string, error) {
	d, err := Read(doc)
	if err != nil || file == "" || NVRAMOf(d) == file {
		return doc, err
	}
	if leavesNVRAMToLibvirt(d) {
		addNVRAM(d)
	}
	if NVRAMPath(d) == nil {
		return doc, nil
	}
	*NVRAMPath(d) = file
	return Marshal(d, doc)
}

// NameNVRAM puts the path of a guest's UEFI variables into a definition that leaves it to libvirt, and reports whether it has done
// so. libvirt derives such a path from the guest's name at each start, so a renamed guest would get empty variables.
func NameNVRAM(d *libvirtxml.Domain) bool {
	if !leavesNVRAMToLibvirt(d) {
		return false
	}
	file := NVRAMOf(d)
	addNVRAM(d)
	d.OS.NVRam.NVRam = file
	return true
}
