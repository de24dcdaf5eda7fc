package definition

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Original is a definition as a host has sent it.
type Original struct {
	root *element
	// variablesTemplate is the file from which a replaced firmware gets new UEFI variables; empty: the guest keeps its variables.
	variablesTemplate firmwareFile
}

// Read returns an error unless a text is the definition of a guest.
func Read(doc string) (Original, error) {
	root, err := parse(doc)
	return Original{root: root}, err
}

// Place has all that a restored guest gets from its new machine.
type Place struct {
	Name string
	UUID string // empty: libvirt chooses one
	// Disks has the images by the name of their disk. Other disks are left out.
	Disks map[string]Image
	// Variables is the file with the firmware's variables; empty: there are none.
	Variables string
	Networks  Networks
	// OnArchive leaves out what a hypervisor has and an archive may lack: SPICE, and a file system for direct I/O.
	OnArchive bool
	// BootFiles are directories with kernels and firmware, beside the usual ones.
	BootFiles []string
}

// Image is a chain of files, from the top down.
type Image struct {
	Format string // qcow2, or raw for a single file
	Files  []string
	Secret string // the UUID of libvirt's secret for all of them; empty: they are plain
}

// bootDirs are where distributions have firmware, and where libvirt has kernels.
var bootDirs = []string{
	"/usr/share/OVMF", "/usr/share/ovmf", "/usr/share/AAVMF", "/usr/share/edk2", "/usr/share/qemu", "/usr/share/seabios", "/var/lib/libvirt/boot",
}

const guestAgentPort = "org.qemu.guest_agent.0"

var unusual = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

// RestoredName returns the name for a restored guest. No standing rule takes a guest whose name begins with "ftagent-".
func RestoredName(guest string) string { return "ftagent-restored-" + FileName(guest) }

// FileName returns the name of a guest as a part of the name of a file.
func FileName(guest string) string {
	return fmt.Sprintf("%.100s", unusual.ReplaceAllString(guest, "_"))
}

// VariablesFormat returns the format that the firmware expects of the file with its variables.
func (o Original) VariablesFormat() string {
	if o.root.child("os").child("loader").attr("format") == "qcow2" {
		return "qcow2"
	}
	return "raw"
}

// TPMVersion returns that of the guest's TPM, if it has one.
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

// HasGuestAgent reports whether the guest has a channel for one.
func (o Original) HasGuestAgent() bool {
	return slices.ContainsFunc(o.root.child("devices").all("channel"), func(c *element) bool { return c.child("target").attr("name") == guestAgentPort })
}

// Restored returns the definition of a new guest with the original's hardware. The notes name all that it lacks.
func (o Original) Restored(p Place) (doc string, notes []string, err error) {
	root := newElement("domain", "type", "kvm").add(newElement("name").withText(p.Name))
	if o.root.attr("type") == "qemu" {
		root.set("type", "qemu")
	}
	if p.UUID != "" {
		root.add(newElement("uuid").withText(p.UUID))
	}
	for _, name := range strings.Fields(settings) {
		for _, setting := range o.root.all(name) {
			root.add(harmless(setting))
		}
	}
	if o.root.child("genid") != nil { // a new one tells Windows that the guest has gone back in time
		root.add(newElement("genid"))
	}
	os, notes := o.os(p)
	lacks := omissions{notes: notes}
	lacks.compare("", o.root, root.add(os))
	doc, err = root.add(o.devices(p, &lacks)).format()
	return doc, lacks.sentences(), err
}

// settings are the elements beside os and devices that a restored guest keeps.
const settings = `title description maxMemory memory currentMemory vcpu vcpus iothreads iothreadids sysinfo features cpu clock
	on_poweroff on_reboot on_crash pm`

// bootFiles are the elements that name a file from which a guest boots.
var bootFiles = []string{"loader", "kernel", "initrd", "dtb"}

// ForbiddenBootFile returns a file that the guest boots from, and that a place does not allow; empty: there is none.
func (o Original) ForbiddenBootFile(p Place) string {
	for _, name := range bootFiles {
		if file := o.root.child("os").child(name); file != nil && file.Text != "" && !p.mayBootFrom(file.Text) {
			return file.Text
		}
	}
	return ""
}

func (o Original) os(p Place) (os *element, notes []string) {
	original := o.root.child("os")
	os = cmp.Or(harmless(original), newElement("os"))
	for _, name := range bootFiles {
		switch file := original.child(name); {
		case file == nil || file.Text == "":
		case !p.mayBootFrom(file.Text):
			notes = append(notes, fmt.Sprintf("its %s %.200q is left out, because boot_files does not list that directory", name, file.Text))
		case name == "loader":
			loader := harmless(&element{XMLName: file.XMLName, Attrs: file.Attrs}).withText(file.Text)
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
	isAutomatic := loader == nil && original.attr("firmware") == "efi" // the replica had no process
	if isAutomatic {
		os.set("firmware", "efi")
		os.add(harmless(original.child("firmware")))
	}
	if loader != nil || isAutomatic {
		os.add(o.nvram(p, loader.attr("format")))
	}
	return os, notes
}

func (p Place) mayBootFrom(file string) bool {
	inside := func(dir string) bool { return strings.HasPrefix(file, path.Clean(dir)+"/") }
	return file == path.Clean(file) && slices.ContainsFunc(slices.Concat(bootDirs, p.BootFiles), inside)
}
