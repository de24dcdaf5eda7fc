package definition

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// Original is a guest's libvirt definition as a host has sent it for a backup. It is not trusted, so it is never passed to
// libvirt. Restored builds a new definition from its harmless parts.
type Original struct {
	root *element
	// variablesTemplate is the file from which a replacement firmware gets new UEFI variables. It is zero if the guest keeps
	// its variables.
	variablesTemplate firmwareFile
}

// Read parses a libvirt domain definition.
func Read(doc string) (Original, error) {
	root, err := parse(doc)
	return Original{root: root}, err
}

// Place holds everything that a restored guest gets from its new machine rather than from its original definition.
type Place struct {
	Name string
	UUID string // if empty, libvirt chooses one
	// Disks holds the images by disk name. Disks that are not listed are left out.
	Disks map[string]Image
	// Variables is the path of the file with the firmware's variables, or empty if there is none.
	Variables string
	Networks  Networks
	// OnArchive leaves out the features that a hypervisor has but an archive may not: SPICE, and a file system with direct I/O.
	OnArchive bool
	// BootFiles lists the directories from which kernels and firmware may be loaded, in addition to the standard ones.
	BootFiles []string
}

// Image is a disk image with its backing files, top file first.
type Image struct {
	Format string // qcow2, or raw for a single file
	Files  []string
	Secret string // the UUID of libvirt's secret for all files, or empty if they are not encrypted
}

// bootDirs lists the standard directories for firmware and, in libvirt's case, for kernels.
var bootDirs = []string{
	"/usr/share/OVMF", "/usr/share/ovmf", "/usr/share/AAVMF", "/usr/share/edk2", "/usr/share/qemu", "/usr/share/seabios", "/var/lib/libvirt/boot",
}

const guestAgentPort = "org.qemu.guest_agent.0"

var unsafeInFileName = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

// RestoredName returns the default name of a restored guest. It begins with "ftagent-", because rules that protect guests by a
// name pattern skip such guests.
func RestoredName(guest string) string { return ft.CopyPrefix + FileName(guest) }

// FileName converts a guest's name to a string that is safe to use in a file name.
func FileName(guest string) string {
	return fmt.Sprintf("%.100s", unsafeInFileName.ReplaceAllString(guest, "_"))
}

// VariablesFormat returns the format that the firmware expects of the file with its variables.
func (o Original) VariablesFormat() string {
	if o.root.child("os").child("loader").attr("format") == "qcow2" {
		return "qcow2"
	}
	return "raw"
}

// TPMVersion returns the version of the guest's TPM, which is "2.0" unless the definition says "1.2".
func (o Original) TPMVersion() string {
	if o.root.child("devices").child("tpm").child("backend").attr("version") == "1.2" {
		return "1.2"
	}
	return "2.0"
}

// DiskFormat returns the format of a disk's image on the guest's host.
func (o Original) DiskFormat(name string) string {
	if o.disk(name).child("driver").attr("type") == "qcow2" {
		return "qcow2"
	}
	return "raw"
}

// HasGuestAgent reports whether the guest has a channel for the QEMU guest agent.
func (o Original) HasGuestAgent() bool {
	return slices.ContainsFunc(o.root.child("devices").all("channel"), func(c *element) bool { return c.child("target").attr("name") == guestAgentPort })
}

// Restored returns the sanitised definition of a new guest with the original's hardware. The notes describe everything that was
// left out.
func (o Original) Restored(p Place) (doc string, notes []string, err error) {
	root := o.newDomain(p.Name)
	if p.UUID != "" {
		root.add(newElement("uuid").withText(p.UUID))
	}
	for _, name := range strings.Fields(keptSettings) {
		for _, setting := range o.root.all(name) {
			root.add(sanitize(setting))
		}
	}
	if o.root.child("genid") != nil { // A new generation ID tells Windows that the guest was restored to an earlier state.
		root.add(newElement("genid"))
	}
	os, notes := o.os(p)
	omitted := omissions{notes: notes}
	omitted.compare("", o.root, root.add(os))
	doc, err = root.add(o.devices(p, &omitted)).format()
	return doc, omitted.sentences(), err
}

// newDomain returns the root of a definition that has only a name. Its processor is emulated if the original's is.
func (o Original) newDomain(name string) *element {
	root := newElement("domain", "type", "kvm").add(newElement("name").withText(name))
	if o.root.attr("type") == "qemu" {
		root.set("type", "qemu")
	}
	return root
}

// keptSettings lists the top-level elements that a restored guest keeps, apart from os and devices.
const keptSettings = `title description maxMemory memory currentMemory vcpu vcpus iothreads iothreadids sysinfo features cpu clock
	on_poweroff on_reboot on_crash pm`

// bootFiles are the elements that name a file from which a guest boots.
var bootFiles = []string{"loader", "kernel", "initrd", "dtb"}

// ForbiddenBootFile returns a firmware or kernel file that the guest boots from and that p does not allow, or an empty string
// if there is none.
func (o Original) ForbiddenBootFile(p Place) string {
	for _, name := range bootFiles {
		if file := o.root.child("os").child(name); file != nil && file.Text != "" && !p.mayBootFrom(file.Text) {
			return file.Text
		}
	}
	return ""
}

// os returns the os element of the restored guest, with a note for each boot file that is left out.
func (o Original) os(p Place) (os *element, notes []string) {
	original := o.root.child("os")
	os = cmp.Or(sanitize(original), newElement("os"))
	for _, name := range bootFiles {
		switch file := original.child(name); {
		case file == nil || file.Text == "": // The guest has no such file.
		case !p.mayBootFrom(file.Text):
			notes = append(notes, fmt.Sprintf("its %s %.200q is left out, because boot_files does not list that directory", name, file.Text))
		case name == "loader":
			loader := sanitize(&element{XMLName: file.XMLName, Attrs: file.Attrs}).withText(file.Text)
			loader.set("readonly", "yes")
			os.add(loader)
		default:
			os.add(newElement(name).withText(file.Text))
		}
	}
	if arguments := original.child("cmdline"); arguments != nil && os.child("kernel") != nil {
		os.add(newElement("cmdline").withText(arguments.Text))
	}
	loader := os.child("loader")
	// libvirt had not chosen a firmware, because the replica had no QEMU process.
	isAutomatic := loader == nil && original.attr("firmware") == "efi"
	if isAutomatic {
		os.set("firmware", "efi")
		os.add(sanitize(original.child("firmware")))
	}
	if loader != nil || isAutomatic {
		os.add(o.nvram(p, loader.attr("format")))
	}
	return os, notes
}

// mayBootFrom reports whether file is a clean path inside one of the allowed directories.
func (p Place) mayBootFrom(file string) bool {
	inside := func(dir string) bool { return strings.HasPrefix(file, path.Clean(dir)+"/") }
	return file == path.Clean(file) && slices.ContainsFunc(slices.Concat(bootDirs, p.BootFiles), inside)
}
