//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// A shape is what a guest is made of. No guest has a system: its firmware finds nothing to boot, and halts.
type shape struct {
	name    string
	drives  []drive
	devices string                     // more XML
	uefi    bool                       // see takeover_firmware_test.go
	xml     func(*row) (string, error) // nil: plainXML
	dumped  bool                       // it is defined again from the XML of the running guest, which has the chains of its disks
}

var shapes = []shape{
	{name: "qcow2", drives: []drive{vda("qcow2")}, xml: virtInstallXML},
	{name: "common-base", drives: []drive{vda("qcow2").over(hosts...)}, dumped: true},
	{name: "cloud-image", drives: []drive{vda("qcow2").over(firstHost), {target: "hdc", bus: "ide", device: "ide0-1-0", format: "raw", readOnly: true}}},
	{name: "raw", drives: []drive{vda("raw")}},
	{
		name: "macvtap", drives: []drive{vda("qcow2")},
		devices: "<interface type='direct'><source dev='br0' mode='bridge'/><model type='virtio'/><rom enabled='no'/></interface>",
	},
	{
		name: "two-disks", drives: []drive{vda("qcow2"), {target: "sda", bus: "scsi", device: "scsi0-0-0-0", format: "raw"}},
		devices: "<controller type='scsi' model='virtio-scsi'/>",
	},
	{name: "own-base", drives: []drive{vda("qcow2").over(firstHost)}, dumped: true},
	{name: "uefi", drives: []drive{vda("qcow2")}, uefi: true},
}

// A drive is a disk of a shape, or a CD drive with its medium.
type drive struct {
	target, bus string
	device      string // in QEMU
	format      string
	readOnly    bool        // a CD, such as the seed of a cloud image
	base        []ft.HostID // the image is an overlay, and these hosts have its base
	secret      string      // the image is encrypted: see encrypteddrive_test.go
}

func vda(format string) drive {
	return drive{target: "vda", bus: "virtio", device: "/machine/peripheral/virtio-disk0/virtio-backend", format: format}
}

func (d drive) over(have ...ft.HostID) drive {
	d.base = have
	return d
}

// oldData is the byte that images are filled with at first. Wherever it shows through, a write was lost.
const oldData = 0xbb

// image returns the path of a file of the guest.
func (r *row) image(d drive, suffix string) string {
	return fmt.Sprintf("/var/lib/libvirt/images/%s-%s.%s", r.name, d.target, suffix)
}

// create makes the guest's images, and starts it.
func (r *row) create() error {
	for _, d := range r.shape.drives {
		if err := r.createImage(d); err != nil {
			return err
		}
	}
	xml := r.shape.xml
	if xml == nil {
		xml = plainXML
	}
	doc, err := xml(r)
	if err == nil {
		err = r.define(doc)
	}
	if err == nil {
		err = r.start()
	}
	if err != nil || !r.shape.dumped {
		return err
	}
	if doc, err = r.virsh("dumpxml", r.name); err != nil {
		return err
	}
	if !strings.Contains(doc, "<backingStore type=") {
		return errors.New("virsh dumpxml shows no chain")
	}
	return r.define(doc)
}

func (r *row) createImage(d drive) error {
	size := 8 * mib // one for each round of writes
	if d.readOnly {
		size = mib
	}
	m := &model{drive: d, sectors: make([]byte, size/sector)}
	old := extent{0, size - 2*cluster, oldData}
	m.fill(old)
	r.disks = append(r.disks, m)

	image, base := r.image(d, d.format), r.image(d, "base")
	filled := outside(r.host, image)
	if d.base != nil {
		if _, err := outputOf("qemu-img", "create", "-f", "qcow2", "-u", "-b", base, "-F", "qcow2", filled, fmt.Sprint(size)); err != nil {
			return err
		}
		filled = outside(r.host, base)
	}
	if _, err := outputOf("qemu-img", "create", "-f", d.format, filled, fmt.Sprint(size)); err != nil {
		return err
	}
	if _, err := outputOf("qemu-io", "-f", d.format, "-c", "write "+old.String(), filled); err != nil {
		return err
	}
	if err := d.encrypt(filled); err != nil {
		return err
	}
	for _, h := range slices.DeleteFunc(slices.Clone(d.base), func(h ft.HostID) bool { return h == r.host }) {
		if err := copyImage(filled, outside(h, base)); err != nil {
			return err
		}
	}
	return nil
}

func copyImage(from, to string) error {
	image, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, image, 0o644)
}

func plainXML(r *row) (string, error) {
	firmware, devices := "", r.shape.devices
	if r.shape.uefi {
		firmware = " firmware='efi'"
	}
	for _, d := range r.shape.drives {
		devices += r.driveXML(d)
	}
	return fmt.Sprintf(`<domain type='qemu'>
  <name>%s</name>
  <memory unit='MiB'>32</memory>
  <os%s><type arch='x86_64' machine='pc'>hvm</type></os>
  <features><acpi/></features>
  <devices><controller type='usb' model='none'/><memballoon model='none'/>%s</devices>
</domain>`, r.name, firmware, devices), nil
}

func (r *row) driveXML(d drive) string {
	kind, options := "disk", " cache='none' discard='unmap'"
	if d.readOnly {
		kind, options = "cdrom", ""
	}
	return fmt.Sprintf("<disk type='file' device='%s'><driver name='qemu' type='%s'%s/><source file='%s'/><target dev='%s' bus='%s'/>%s</disk>",
		kind, d.format, options, r.image(d, d.format), d.target, d.bus, d.encryptionXML())
}

// virtInstallXML returns what most guests look like: q35, with many controllers, a balloon and a channel for the guest agent.
func virtInstallXML(r *row) (string, error) {
	args := []string{
		"--connect", libvirtOf(r.host), "--print-xml", "--quiet", "--import", "--name", r.name, "--memory", "32", "--osinfo", "debian11",
		"--virt-type", "qemu", "--graphics", "none", "--network", "bridge=br0",
	}
	for _, d := range r.shape.drives {
		args = append(args, "--disk", r.image(d, d.format)+",discard=unmap,bus="+d.bus)
	}
	out, err := outputOf("virt-install", args...)
	return out[max(0, strings.Index(out, "<domain")):], err // after its warnings
}
