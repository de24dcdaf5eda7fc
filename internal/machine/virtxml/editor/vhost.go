package editor

import (
	"encoding/xml"
	"fmt"
	"strings"

	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// With vhost, the kernel handles a virtio interface's packets, and QEMU never sees them. COLO (running a guest in lockstep on two
// hosts) must compare the packets in QEMU. This file turns vhost off in a definition, and later restores the user's settings.

// driversXML is the metadata element that keeps the user's choice of interface drivers while vhost is turned off. Names has one
// word per interface, and "-" means that no driver was set.
type driversXML struct {
	XMLName xml.Name `xml:"https://ftagent.org/xmlns/drivers/1 drivers"`
	Names   string   `xml:"names,attr"`
}

const driversSpace = "https://ftagent.org/xmlns/drivers/1"

// SetVhost returns a definition with vhost turned off or on for its virtio interfaces. Turning it off saves the user's drivers
// in the metadata, and turning it on restores them.
func (Editor) SetVhost(doc string, on bool) (string, error) {
	if on {
		return editDomain(doc, allowVhost)
	}
	return editDomain(doc, forbidVhost)
}

func forbidVhost(d *libvirtxml.Domain) error {
	all := d.Devices.Interfaces
	// The user's drivers are already saved.
	if names, err := readDrivers(d.Metadata); err != nil || names != nil {
		domainxml.SetVhost(all, false)
		return err
	}
	names := make([]string, len(all))
	for i, x := range all {
		names[i] = "-"
		if x.Driver != nil && x.Driver.Name != "" {
			names[i] = x.Driver.Name
		}
	}
	element, err := xml.Marshal(driversXML{Names: strings.Join(names, " ")})
	if err != nil {
		return err
	}
	if d.Metadata == nil {
		d.Metadata = &libvirtxml.DomainMetadata{}
	}
	d.Metadata.XML += string(element)
	domainxml.SetVhost(all, false)
	return nil
}

func allowVhost(d *libvirtxml.Domain) error {
	all := d.Devices.Interfaces
	names, err := readDrivers(d.Metadata)
	domainxml.SetVhost(all, true)
	if err != nil || names == nil {
		return err
	}
	if len(names) == len(all) { // no interface was added or removed since
		for i := range all {
			domainxml.SetDriver(&all[i], strings.TrimPrefix(names[i], "-"))
		}
	}
	d.Metadata.XML, err = metadata.Without(d.Metadata, driversSpace)
	if strings.TrimSpace(d.Metadata.XML) == "" {
		d.Metadata = nil
	}
	return err
}

// WithoutVhostForMigration returns the definition of a running guest for a new QEMU process that handles the packets itself. In a
// migration libvirt allows changing an interface's driver, but not adding one.
func WithoutVhostForMigration(doc string) (string, error) {
	return editDomain(doc, func(d *libvirtxml.Domain) error {
		all := d.Devices.Interfaces
		for i := range all {
			x := &all[i]
			switch {
			case x.Model == nil || !strings.HasPrefix(x.Model.Type, "virtio"):
			case x.Driver != nil:
				domainxml.SetDriver(x, domainxml.DriverQEMU)
			default:
				backend := libvirtxml.DomainInterfaceBackend{}
				if x.Backend != nil {
					backend = *x.Backend
				}
				backend.VHost = domainxml.NoVhost
				x.Backend = &backend
			}
		}
		return nil
	})
}

// editDomain parses a definition, applies change if the definition has devices, and returns the resulting XML.
func editDomain(doc string, change func(*libvirtxml.Domain) error) (string, error) {
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	var err error
	if d.Metadata, err = metadata.Read(doc); err != nil {
		return "", err
	}
	if d.Devices != nil {
		if err := change(&d); err != nil {
			return "", err
		}
	}
	return domainxml.Marshal(&d, doc)
}

// readDrivers returns the driver names that are saved in the metadata, or nil if there are none.
func readDrivers(m *libvirtxml.DomainMetadata) ([]string, error) {
	if m == nil || !strings.Contains(m.XML, driversSpace) {
		return nil, nil
	}
	var all struct {
		Drivers *driversXML `xml:"https://ftagent.org/xmlns/drivers/1 drivers"`
	}
	if err := xml.Unmarshal([]byte("<metadata>"+m.XML+"</metadata>"), &all); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	if all.Drivers == nil {
		return nil, nil
	}
	return strings.Fields(all.Drivers.Names), nil
}
