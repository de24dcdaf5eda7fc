// Package metadata is the codec of the elements that ftagent stores in a guest's <metadata>.
package metadata

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"libvirt.org/go/libvirtxml"
)

// Element is a domain's <metadata> element. Its children may use namespaces that are declared on it, because libvirt moves
// declarations there from outer elements.
type Element struct {
	Attrs []xml.Attr `xml:",any,attr"`
	XML   string     `xml:",innerxml"`
}

// Read returns the metadata of a domain, or nil if it has none. Each element gets the namespace declarations that it
// uses, so that it can be parsed alone and copied to another document.
func Read(doc string) (*libvirtxml.DomainMetadata, error) {
	var x struct {
		Attrs    []xml.Attr `xml:",any,attr"`
		Metadata *Element   `xml:"metadata"`
	}
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	if x.Metadata == nil {
		return nil, nil
	}
	text, err := x.Metadata.Elements(x.Attrs)
	return &libvirtxml.DomainMetadata{XML: text}, err
}

// EachElement calls read for each element of a namespace in the content of a domain's <metadata>. read must read the
// element to its end.
func EachElement(metadata, space string, read func(*xml.Decoder, xml.StartElement) error) error {
	d := xml.NewDecoder(strings.NewReader(metadata))
	for {
		t, err := d.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if e, ok := t.(xml.StartElement); ok && e.Name.Space == space {
			err = read(d, e)
		} else if ok {
			err = d.Skip()
		}
		if err != nil {
			return fmt.Errorf("metadata: %w", err)
		}
	}
}

// Elements returns the content of the metadata. Each element gets those namespace declarations of <metadata> and of the
// enclosing <domain> that it uses. domain holds the attributes of <domain>.
func (m *Element) Elements(domain []xml.Attr) (string, error) {
	outer := slices.DeleteFunc(slices.Concat(m.Attrs, domain), func(a xml.Attr) bool { return !isNamespaceDeclaration(a) })
	if len(outer) == 0 {
		return m.XML, nil
	}
	var out strings.Builder
	d := xml.NewDecoder(strings.NewReader(m.XML))
	for {
		begin := d.InputOffset()
		t, err := d.Token()
		if t == nil {
			return out.String(), nil
		}
		if err != nil {
			return "", fmt.Errorf("metadata: %w", err)
		}
		e, ok := t.(xml.StartElement)
		if !ok {
			out.WriteString(m.XML[begin:d.InputOffset()])
			continue
		}
		if err := d.Skip(); err != nil {
			return "", fmt.Errorf("metadata: %w", err)
		}
		element := m.XML[begin:d.InputOffset()]
		nameEnd := strings.IndexAny(element, " \t\r\n/>")
		out.WriteString(element[:nameEnd])
		known := slices.Clone(e.Attr)
		for _, a := range outer { // The innermost declaration comes first, and wins.
			same := func(k xml.Attr) bool { return k.Name == a.Name }
			unused := a.Name.Space != "" && !strings.Contains(element, a.Name.Local+":")
			if unused || slices.ContainsFunc(known, same) {
				continue
			}
			known = append(known, a)
			out.WriteString(Declaration(a))
		}
		out.WriteString(element[nameEnd:])
	}
}

// isNamespaceDeclaration reports whether an attribute is xmlns="…" or xmlns:prefix="…".
func isNamespaceDeclaration(a xml.Attr) bool {
	return a.Name.Space == "xmlns" || a.Name.Space == "" && a.Name.Local == "xmlns"
}

// Declaration formats a namespace declaration as an attribute, with a leading space.
func Declaration(a xml.Attr) string {
	var value strings.Builder
	_ = xml.EscapeText(&value, []byte(a.Value)) // a Builder never fails
	name := a.Name.Local
	if a.Name.Space != "" {
		name = "xmlns:" + name
	}
	return " " + name + `="` + value.String() + `"`
}

// Without returns a domain's metadata without the elements of the given namespaces.
func Without(m *libvirtxml.DomainMetadata, spaces ...string) (string, error) {
	if m == nil {
		return "", nil
	}
	var kept strings.Builder
	d := xml.NewDecoder(strings.NewReader(m.XML))
	for {
		begin := d.InputOffset()
		t, err := d.Token()
		if t == nil {
			break
		}
		if err != nil {
			return "", fmt.Errorf("metadata: %w", err)
		}
		if e, ok := t.(xml.StartElement); ok {
			if err := d.Skip(); err != nil {
				return "", fmt.Errorf("metadata: %w", err)
			}
			if !slices.Contains(spaces, e.Name.Space) {
				kept.WriteString(m.XML[begin:d.InputOffset()])
			}
		}
	}
	return kept.String(), nil
}
