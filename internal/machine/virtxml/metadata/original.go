package metadata

import (
	"encoding/xml"
	"fmt"
	"strings"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/credentials"

	"libvirt.org/go/libvirtxml"
)

// A secondary is the standby domain of a protected guest on another host. Its definition is modified so that its QEMU only waits.
// The secondary therefore keeps the guest's original definition in its metadata, and gets that definition when it is promoted.

// OriginalNamespace is the XML namespace of the metadata element in which a secondary keeps the guest's original definition.
const OriginalNamespace = "https://ftagent.org/xmlns/home/1"

// originalXML is the metadata element with the guest's original definition, which a secondary gets when it is promoted.
type originalXML struct {
	XMLName    xml.Name `xml:"https://ftagent.org/xmlns/home/1 home"`
	Transient  bool     `xml:"transient,attr,omitempty"`
	Autostart  bool     `xml:"autostart,attr,omitempty"`
	Definition string   `xml:",chardata"`
}

// FormatOriginal returns the element that stores an original definition, without its console passwords.
func FormatOriginal(h wire.OriginalDomain) (string, error) {
	b, err := xml.Marshal(originalXML{Transient: h.Transient, Autostart: h.Autostart, Definition: credentials.WithoutPasswords(h.Definition)})
	return string(b), err
}

// ReadOriginal returns the original definition from a domain's metadata, or nil if there is none.
func ReadOriginal(m *libvirtxml.DomainMetadata) (*wire.OriginalDomain, error) {
	if m == nil || !strings.Contains(m.XML, OriginalNamespace) {
		return nil, nil
	}
	var all struct {
		Original *originalXML `xml:"https://ftagent.org/xmlns/home/1 home"`
	}
	if err := xml.Unmarshal([]byte("<metadata>"+m.XML+"</metadata>"), &all); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	if all.Original == nil {
		return nil, nil
	}
	return &wire.OriginalDomain{Definition: all.Original.Definition, Transient: all.Original.Transient, Autostart: all.Original.Autostart}, nil
}
