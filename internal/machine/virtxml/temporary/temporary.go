// Package temporary builds the definitions of the guests that the agent starts for its own purposes.
package temporary

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// temporaryUUIDPrefix is the UUID prefix of the agent's own temporary guests. Guest lists omit them.
const temporaryUUIDPrefix = "f7a6e017-5ec2-4e70-8000-"

// IsUUID reports whether a UUID is that of one of the agent's temporary guests.
func IsUUID(uuid string) bool { return strings.HasPrefix(uuid, temporaryUUIDPrefix) }

// disklessDomain returns a minimal guest without disks or interfaces, which uses the emulator of another guest.
func disklessDomain(guest *libvirtxml.Domain, namePrefix, id string) *libvirtxml.Domain {
	return &libvirtxml.Domain{
		Type: guest.Type, Name: namePrefix + id, UUID: temporaryUUIDPrefix + id,
		Memory: &libvirtxml.DomainMemory{Unit: "MiB", Value: 16}, OS: &libvirtxml.DomainOS{Type: guest.OS.Type},
		Devices: &libvirtxml.DomainDeviceList{
			Emulator: guest.Devices.Emulator, MemBalloon: &libvirtxml.DomainMemBalloon{Model: "none"},
			Controllers: []libvirtxml.DomainController{{Type: "usb", Model: "none"}, {Type: "scsi", Model: "virtio-scsi"}},
		},
	}
}

// Empty returns the definition of the smallest guest that a host can start.
func Empty(capabilities, name, uuid string) (string, error) {
	var caps libvirtxml.Caps
	if err := caps.Unmarshal(capabilities); err != nil {
		return "", fmt.Errorf("capabilities: %w", err)
	}
	native := slices.IndexFunc(caps.Guests, func(g libvirtxml.CapsGuest) bool {
		return caps.Host.CPU != nil && g.Arch.Name == caps.Host.CPU.Arch && len(g.Arch.Domains) > 0
	})
	if native < 0 {
		return "", errors.New("libvirt has no QEMU for this host's architecture")
	}
	arch := caps.Guests[native].Arch
	system := &libvirtxml.DomainOSType{Type: "hvm", Arch: arch.Name}
	if arch.Name == "aarch64" { // The default machine on ARM is a development board.
		system.Machine = "virt"
	}
	domain := libvirtxml.Domain{
		Type: arch.Domains[0].Type, Name: name, UUID: uuid,
		Memory: &libvirtxml.DomainMemory{Unit: "MiB", Value: 16}, OS: &libvirtxml.DomainOS{Type: system},
		Devices: &libvirtxml.DomainDeviceList{
			MemBalloon:  &libvirtxml.DomainMemBalloon{Model: "none"},
			Controllers: []libvirtxml.DomainController{{Type: "usb", Model: "none"}},
		},
	}
	return domain.Marshal()
}

// DefinitionTrial returns a definition as that of a temporary guest, together with the UUID of that guest.
func DefinitionTrial(doc string) (uuid, trial string, err error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return "", "", err
	}
	if IsUUID(d.UUID) || ft.IsSelftest(d.UUID) {
		return "", "", fmt.Errorf("the UUID %s is reserved for ftagent's own guests", d.UUID)
	}
	// The ID is deterministic, so the next attempt removes a guest that a killed agent has left.
	id := fmt.Sprintf("%.6x", sha256.Sum256([]byte(d.UUID)))
	trial = strings.ReplaceAll(doc, d.UUID, temporaryUUIDPrefix+id) // The UUID also occurs in the SMBIOS entries.
	if d, err = domainxml.Read(trial); err != nil {
		return "", "", err
	}
	d.Name, d.Metadata = "ftagent-trial-"+id, nil
	trial, err = d.Marshal()
	return d.UUID, trial, err
}
