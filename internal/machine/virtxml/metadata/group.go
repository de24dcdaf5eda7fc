package metadata

import (
	"encoding/xml"
	"fmt"
	"strings"

	"ftagent/internal/ft"
)

const (
	// GroupNamespace is the XML namespace of a group's metadata. It differs from the namespace of pairs, because agents that do not
	// know groups would mistake the element for a malformed pair.
	GroupNamespace = "https://ftagent.org/xmlns/group/1"
	// GroupPrefix is the prefix that libvirt gives to that namespace.
	GroupPrefix = "ftgroup"
)

// groupXML is the metadata of a group. Additions of newer versions are ignored.
type groupXML struct {
	XMLName xml.Name    `xml:"group"`
	Name    string      `xml:"name,attr"`
	Keep    int         `xml:"keep,attr"`
	Version int         `xml:"version,attr"`
	By      string      `xml:"separate-by,attr,omitempty"`
	Members []memberXML `xml:"member"`
}

type memberXML struct {
	UUID   string `xml:"uuid,attr"`
	Pinned bool   `xml:"pinned,attr,omitempty"`
	Name   string `xml:",chardata"`
}

// ParseGroup parses the group element in the content of a domain's <metadata>. It returns nil if there is none.
func ParseGroup(metadata string) (m *ft.GroupMetadata, err error) {
	if !strings.Contains(metadata, GroupNamespace) {
		return nil, nil
	}
	err = EachElement(metadata, GroupNamespace, func(d *xml.Decoder, e xml.StartElement) error {
		if m != nil || e.Name.Local != "group" {
			return d.Skip()
		}
		var x groupXML
		if err := d.DecodeElement(&x, &e); err != nil {
			return fmt.Errorf("group: %w", err)
		}
		m = &ft.GroupMetadata{Name: x.Name, Keep: x.Keep, Version: x.Version}
		if x.By != "" {
			m.SeparateBy = strings.Fields(x.By)
		}
		for _, g := range x.Members {
			m.Members = append(m.Members, ft.GroupGuest{UUID: g.UUID, Name: g.Name, Pinned: g.Pinned})
		}
		if err := m.Check(); err != nil {
			return fmt.Errorf("group: %w", err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

// FormatGroup returns the group element without its namespace, which libvirt adds.
func FormatGroup(m *ft.GroupMetadata) (string, error) {
	if err := m.Check(); err != nil {
		return "", fmt.Errorf("group: %w", err)
	}
	x := groupXML{Name: m.Name, Keep: m.Keep, Version: m.Version, By: m.SeparateBy.String()}
	for _, g := range m.Members {
		x.Members = append(x.Members, memberXML{UUID: g.UUID, Name: g.Name, Pinned: g.Pinned})
	}
	b, err := xml.Marshal(x)
	return string(b), err
}
