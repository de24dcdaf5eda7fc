package secondary

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// In a COLO pair, QEMU runs a secondary copy of a guest in lockstep with the primary. Pairs that were created by ftagent's
// first release define their only disk in QEMU's command-line arguments, where libvirt does not see it. Both instances keep
// this layout until the pair is dissolved, because they must be identical machines. This file generates these arguments,
// recognizes them in a definition, and converts them into an ordinary disk.

const (
	coloOverlay = "childs0" // The node through which a secondary sees its image.
	coloDevice  = "vd0"
	coloSlot    = "0x1e" // A slot on the root bus, above those that libvirt assigns.
)

// primaryArgs returns the QEMU arguments that define the disk of a COLO primary.
func (g *Definition) primaryArgs() []string {
	return append([]string{"-blockdev", g.blockdevJSON()}, g.quorumArgs(exportName)...)
}

// secondaryArgs returns the QEMU arguments that define the disk and the packet filters of a COLO secondary, which listens on
// address.
func (g *Definition) secondaryArgs(address string, p ft.Ports) []string {
	active, hidden := g.guest.Disks[0].Overlays()
	args := []string{
		"-blockdev", g.blockdevJSON(),
		"-drive", "if=none,node-name=" + coloOverlay + ",top-id=" + firstQuorum + ",driver=replication,mode=secondary,file.driver=qcow2" +
			",file.file.filename=" + escapeCommas(active) + ",file.backing.driver=qcow2,file.backing.file.filename=" + escapeCommas(hidden) + ",file.backing.backing=" + exportName,
	}
	args = append(args, g.quorumArgs(coloOverlay)...)
	header := ""
	if g.guest.NICs[0].Virtio {
		header = ",vnet_hdr_support=on"
	}
	listen := func(id string, port int) string {
		return "socket,id=" + id + ",host=" + address + ",port=" + strconv.Itoa(port) + ",server=on,wait=off,nodelay=on"
	}
	return append(
		args,
		"-chardev", listen("red0", p.Mirror),
		"-chardev", listen("red1", p.Compare),
		"-object", "filter-redirector,id=f1,netdev="+firstNetDev+",queue=tx,indev=red0"+header,
		"-object", "filter-redirector,id=f2,netdev="+firstNetDev+",queue=rx,outdev=red1"+header,
		"-object", "filter-rewriter,id="+coloRewriter+",netdev="+firstNetDev+",queue=all"+header,
	)
}

// WithOrdinaryDisk converts the definition of a guest whose disk is in QEMU's arguments into that of an unprotected guest. The disk
// becomes an ordinary <disk> at the same PCI address, and libvirt may use vhost for the network interfaces again.
func (g *Definition) WithOrdinaryDisk() (string, error) {
	d := g.domain
	devices := *g.domain.Devices
	k := g.guest.Disks[0]
	zero, slot := uint(0), uint(0x1e) // The slot is coloSlot.
	disk := libvirtxml.DomainDisk{
		Device: "disk", Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: k.Format},
		Source:  &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: k.Image}},
		Target:  &libvirtxml.DomainDiskTarget{Dev: "vda", Bus: "virtio"},
		Address: &libvirtxml.DomainAddress{PCI: &libvirtxml.DomainAddressPCI{Domain: &zero, Bus: &zero, Slot: &slot, Function: &zero}},
	}
	if d.OS == nil || len(d.OS.BootDevices) == 0 { // Without <os><boot>, the boot order is set on each device.
		disk.Boot = &libvirtxml.DomainDeviceBoot{Order: 1}
	}
	devices.Disks = append([]libvirtxml.DomainDisk{disk}, devices.Disks...)
	devices.Interfaces = slices.Clone(devices.Interfaces)
	// Allow vhost.
	domainxml.SetVhost(devices.Interfaces, true)
	devices.MemBalloon = nil
	d.Devices = &devices
	return domainxml.Marshal(&d, g.doc)
}

// escapeCommas escapes a value for QEMU's comma-separated options.
func escapeCommas(s string) string { return strings.ReplaceAll(s, ",", ",,") }

// blockNode describes an image in the JSON format of QEMU's -blockdev option.
type blockNode struct {
	Driver   string    `json:"driver"`
	NodeName string    `json:"node-name"`
	File     blockFile `json:"file"`
}

type blockFile struct {
	Driver   string `json:"driver"`
	Filename string `json:"filename"`
}

// blockdevJSON returns the value of -blockdev for the guest's only disk.
func (g *Definition) blockdevJSON() string {
	k := g.guest.Disks[0]
	b, err := json.Marshal(blockNode{Driver: k.Format, NodeName: exportName, File: blockFile{Driver: "file", Filename: k.Image}})
	if err != nil {
		panic("virt: an image that is not JSON: " + err.Error()) // The value contains only strings.
	}
	return string(b)
}

// quorumArgs returns the QEMU arguments for a virtio disk that is backed by a quorum node with one child.
func (g *Definition) quorumArgs(child string) []string {
	bus := "pci.0"
	if g.domain.OS != nil && g.domain.OS.Type != nil && strings.Contains(g.domain.OS.Type.Machine, "q35") {
		bus = "pcie.0"
	}
	return []string{
		"-drive", "if=none,node-name=" + firstQuorum + ",driver=quorum,read-pattern=fifo,vote-threshold=1,children.0=" + child,
		"-device", "virtio-blk-pci,drive=" + firstQuorum + ",id=" + coloDevice + ",bus=" + bus + ",addr=" + coloSlot + ",bootindex=1",
	}
}

// removeOwnArguments removes ftagent's arguments from the definition's QEMU command line, and keeps all others. If the removed
// arguments define a disk, it is recorded as the guest's only disk.
func (g *Definition) removeOwnArguments() error {
	if g.domain.QEMUCommandline == nil {
		return nil
	}
	c := *g.domain.QEMUCommandline
	all := c.Args
	c.Args = nil
	for i := 0; i < len(all); i++ {
		value := ""
		if i+1 < len(all) {
			value = all[i+1].Value
		}
		if !isOwnArgument(all[i].Value, value) {
			c.Args = append(c.Args, all[i])
			continue
		}
		i++
		if all[i-1].Value != "-blockdev" {
			continue
		}
		var n blockNode
		if err := json.Unmarshal([]byte(value), &n); err != nil {
			return fmt.Errorf("its argument -blockdev %s: %w", value, err)
		}
		g.guest.Disks = []ft.DiskSpec{{Device: coloDevice, Image: n.File.Filename, Format: n.Driver}}
		g.diskInArguments = true
	}
	g.domain.QEMUCommandline = &c
	if len(c.Args)+len(c.Envs) == 0 {
		g.domain.QEMUCommandline = nil
	}
	return nil
}

// isOwnArgument reports whether a QEMU option with this value is one that ftagent adds.
func isOwnArgument(option, value string) bool {
	switch option {
	case "-blockdev":
		return strings.Contains(value, `"node-name":"`+exportName+`"`)
	case "-drive":
		return strings.Contains(value, "node-name="+coloOverlay+",") || strings.Contains(value, "node-name="+firstQuorum+",")
	case "-device":
		return strings.Contains(value, "drive="+firstQuorum+",")
	case "-chardev":
		return strings.HasPrefix(value, "socket,id=red0,") || strings.HasPrefix(value, "socket,id=red1,")
	case "-object":
		for _, id := range []string{"f1", "f2", coloRewriter} {
			if strings.HasPrefix(value, "filter-") && strings.Contains(value, ",id="+id+",") {
				return true
			}
		}
		return false
	case "-incoming":
		return value == "defer"
	}
	return false
}
