// Package capsxml parses libvirt's descriptions of a host's capabilities.
package capsxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/xmltree"

	"libvirt.org/go/libvirtxml"
)

// Cells returns a host's NUMA cells, or nil if its capabilities list none.
func Cells(doc string) ([]libvirtxml.CapsHostNUMACell, error) {
	var caps libvirtxml.Caps
	if err := xml.Unmarshal([]byte(doc), &caps); err != nil {
		return nil, fmt.Errorf("capabilities xml: %w", err)
	}
	if caps.Host.NUMA == nil || caps.Host.NUMA.Cells == nil {
		return nil, nil
	}
	return caps.Host.NUMA.Cells.Cells, nil
}

// PageCell is a NUMA cell with huge pages.
type PageCell struct {
	ID    int32
	Pages []ft.HugePages
}

// Pages returns the cells with huge pages, and their page sizes. Pages of the machine's normal size, baseKiB, are
// not huge pages.
func Pages(doc string, baseKiB int) ([]PageCell, error) {
	all, err := Cells(doc)
	var cells []PageCell
	for _, x := range all {
		c := PageCell{ID: int32(x.ID)}
		for _, p := range x.PageInfo {
			if p.Size > baseKiB && p.Count > 0 {
				c.Pages = append(c.Pages, ft.HugePages{SizeKiB: int64(p.Size), Total: saturating.Int64(p.Count)})
			}
		}
		if len(c.Pages) > 0 {
			cells = append(cells, c)
		}
	}
	return cells, err
}

// Hardware returns a host's CPU, accelerator and security drivers.
func Hardware(capabilities string) (h wire.SelftestHardware, err error) {
	var caps libvirtxml.Caps
	if err := caps.Unmarshal(capabilities); err != nil {
		return h, fmt.Errorf("capabilities: %w", err)
	}
	if cpu := caps.Host.CPU; cpu != nil {
		h.CPU = strings.TrimSpace(cpu.Vendor + " " + cpu.Model)
	}
	for _, model := range caps.Host.SecModel {
		if model.Name != "none" {
			h.Security = append(h.Security, model.Name)
		}
	}
	for _, g := range caps.Guests {
		if g.Arch.Name != "x86_64" {
			continue
		}
		h.Accelerator = "qemu"
		if slices.ContainsFunc(g.Arch.Domains, func(d libvirtxml.CapsGuestDomain) bool { return d.Type == "kvm" }) {
			h.Accelerator = "kvm"
		}
	}
	return h, nil
}

// DefaultEmulator returns the path of libvirt's default QEMU for the host's architecture, or an empty string if there is none.
func DefaultEmulator(capabilities string) string {
	var caps libvirtxml.Caps
	if xml.Unmarshal([]byte(capabilities), &caps) != nil || caps.Host.CPU == nil {
		return ""
	}
	for _, g := range caps.Guests {
		if g.Arch.Name == caps.Host.CPU.Arch && slices.ContainsFunc(g.Arch.Domains, func(d libvirtxml.CapsGuestDomain) bool {
			return d.Type == "qemu" || d.Type == "kvm"
		}) {
			return g.Arch.Emulator
		}
	}
	return ""
}

// QEMUUser returns file permissions with the user and group that libvirt runs QEMU as. libvirt sets the owner only for the
// disks that it knows. The result is nil if QEMU runs as the same user as libvirt.
func QEMUUser(capabilities string) (*libvirtxml.StorageVolumeTargetPermissions, error) {
	var c libvirtxml.Caps
	if err := c.Unmarshal(capabilities); err != nil {
		return nil, fmt.Errorf("capabilities: %w", err)
	}
	for _, m := range c.Host.SecModel {
		if m.Name != "dac" || len(m.Labels) == 0 {
			continue
		}
		user, group, ok := strings.Cut(m.Labels[0].Value, ":")
		if !ok {
			return nil, fmt.Errorf("capabilities: %q: want +USER:+GROUP", m.Labels[0].Value)
		}
		return &libvirtxml.StorageVolumeTargetPermissions{Owner: strings.TrimPrefix(user, "+"), Group: strings.TrimPrefix(group, "+"), Mode: "0600"}, nil
	}
	return nil, nil
}

// HostModel returns the host-model CPU from domain capabilities XML as a <cpu> element, or an empty string if there is none.
func HostModel(capabilities string) string {
	root, err := xmltree.Parse(capabilities)
	if err != nil {
		return ""
	}
	modes := root.All("cpu/mode[name=host-model]")
	if len(modes) == 0 || modes[0].Get("model") == "" {
		return ""
	}
	return (&xmltree.Tag{Name: "cpu"}).CopyFields("model vendor feature", modes[0]).String()
}
