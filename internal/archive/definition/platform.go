package definition

import (
	"encoding/xml"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// A guest's libvirt definition names a versioned machine type and a firmware file. A machine that restores the guest often has
// neither, because it runs another distribution or another release of it. This file finds replacements.

// Platform describes the QEMU and the firmware of the machine that is to run a restored guest.
type Platform struct {
	hostArch string
	machines map[string][]string // by architecture
	root     fs.FS
}

// ReadPlatform builds a Platform from the capabilities XML of a machine's libvirt and the machine's root directory.
func ReadPlatform(capabilities string, root fs.FS) (Platform, error) {
	var caps struct {
		HostArch string `xml:"host>cpu>arch"`
		Archs    []struct {
			Name           string   `xml:"name,attr"`
			Machines       []string `xml:"machine"`
			DomainMachines []string `xml:"domain>machine"`
		} `xml:"guest>arch"`
	}
	if err := xml.Unmarshal([]byte(capabilities), &caps); err != nil {
		return Platform{}, fmt.Errorf("libvirt's capabilities cannot be read (%w)", err)
	}
	p := Platform{hostArch: caps.HostArch, machines: map[string][]string{}, root: root}
	for _, arch := range caps.Archs {
		p.machines[arch.Name] = slices.Concat(p.machines[arch.Name], arch.Machines, arch.DomainMachines)
	}
	return p, nil
}

// Adapted is a definition whose machine type and firmware were adapted to a platform.
type Adapted struct {
	Original
	// Notes has a sentence for each replacement.
	Notes []string
	// Missing names what the guest needs and the platform cannot replace, such as `the machine type "microvm"`. It is empty if
	// nothing is missing.
	Missing string
}

// AdaptTo replaces a machine type or a firmware that a platform does not have. variablesBytes is the size of the guest's UEFI variables,
// or 0. A platform without any QEMU changes nothing.
func (o Original) AdaptTo(p Platform, variablesBytes uint64) Adapted {
	if len(p.machines) == 0 {
		return Adapted{Original: o}
	}
	a := Adapted{Original: Original{root: o.root.clone()}}
	arch := o.root.child("os").child("type").attr("arch")
	if arch == "" {
		arch = p.hostArch
	}
	if len(p.machines[arch]) == 0 {
		a.Missing = fmt.Sprintf("the architecture %.40q", arch)
		return a
	}
	a.adaptMachine(p.machines[arch])
	a.adaptFirmware(p.root, arch, variablesBytes)
	return a
}

func (a *Adapted) adaptMachine(available []string) {
	system := a.root.child("os").child("type")
	machine := system.attr("machine")
	if machine == "" || slices.Contains(available, machine) {
		return
	}
	alias := machineFamily(machine)
	if !slices.Contains(available, alias) {
		a.Missing = fmt.Sprintf("the machine type %.80q", machine)
		return
	}
	system.set("machine", alias)
	a.Notes = append(a.Notes, fmt.Sprintf("its machine type was changed to %s, because this QEMU has no %.80q", alias, machine))
}

// machineFamily returns QEMU's alias for the newest version of a machine type. All versions of a family have the same buses, so the
// guest's devices keep their addresses.
func machineFamily(machine string) string {
	switch {
	case strings.Contains(machine, "q35"):
		return "q35"
	case strings.HasPrefix(machine, "pc-"), machine == "ubuntu":
		return "pc"
	case strings.HasPrefix(machine, "virt-"):
		return "virt"
	}
	return machine
}
