// Package domainxml parses a guest's definition, which is libvirt's <domain> element.
package domainxml

import (
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltree"

	"libvirt.org/go/libvirtxml"
)

// Read parses a definition so that it can be written again. Its Devices are never nil.
func Read(doc string) (d *libvirtxml.Domain, err error) {
	d = new(libvirtxml.Domain)
	if err := d.Unmarshal(doc); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	if d.Devices == nil {
		d.Devices = &libvirtxml.DomainDeviceList{}
	}
	d.Metadata, err = metadata.Read(doc)
	return d, err
}

// Marshal returns the XML of a definition that was parsed from doc and may have been changed since. libvirt can be newer than
// libvirtxml, which drops the elements and attributes that it does not know. marshal restores them from doc, unless their
// parent element was removed.
func Marshal(d *libvirtxml.Domain, doc string) (string, error) {
	changed, err := d.Marshal()
	if err != nil || doc == "" {
		return changed, err
	}
	var unchanged libvirtxml.Domain
	if err := unchanged.Unmarshal(doc); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	known, err := unchanged.Marshal()
	if err != nil {
		return "", err
	}
	return xmltree.KeepUnknown(doc, known, changed)
}

// MarshalDevice is like marshal, for one device of doc. name is "disk" or "interface", and id is the device's target or MAC
// address. known is the device as it was parsed from doc.
func MarshalDevice(changed, known interface{ Marshal() (string, error) }, doc, name, id string) (string, error) {
	changedXML, err1 := changed.Marshal()
	knownXML, err2 := known.Marshal()
	root, err3 := xmltree.ParseNodes(doc)
	if err := errors.Join(err1, err2, err3); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	if devices := root.Child("devices", ""); devices != nil && devices.Child(name, id) != nil {
		return xmltree.KeepUnknown(devices.Child(name, id).Text, knownXML, changedXML)
	}
	return changedXML, nil
}

// AddArguments adds arguments to a definition's command line.
func AddArguments(d *libvirtxml.Domain, arguments []string) {
	c := libvirtxml.DomainQEMUCommandline{}
	if d.QEMUCommandline != nil {
		c = *d.QEMUCommandline
	}
	c.Args = slices.Clone(c.Args)
	for _, a := range arguments {
		c.Args = append(c.Args, libvirtxml.DomainQEMUCommandlineArg{Value: a})
	}
	d.QEMUCommandline = &c
}
