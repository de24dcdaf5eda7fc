package metadata

import (
	"encoding/xml"
	"strings"
)

const (
	// ErrorPolicyNamespace is the XML namespace of the metadata element that lists the disks whose error policy ftagent has set.
	ErrorPolicyNamespace = "https://ftagent.org/xmlns/errorpolicy/1"
	// ErrorPolicyPrefix is the prefix that libvirt gives to that namespace.
	ErrorPolicyPrefix = "ftpolicy"
)

// errorPolicyXML is the metadata element that lists the disks whose error policy ftagent has set.
type errorPolicyXML struct {
	XMLName xml.Name `xml:"errorpolicy"`
	Disks   string   `xml:"disks,attr"` // Disks holds the disks' targets, separated by spaces.
}

// FormatErrorPolicies returns the element that lists the disks whose error policy ftagent has set, without its namespace.
func FormatErrorPolicies(targets []string) (string, error) {
	element, err := xml.Marshal(errorPolicyXML{Disks: strings.Join(targets, " ")})
	return string(element), err
}

// ListedErrorPolicies returns the targets of the disks whose error policy ftagent has set in a definition.
func ListedErrorPolicies(doc string) ([]string, error) {
	m, err := Read(doc)
	if err != nil || m == nil {
		return nil, err
	}
	var stored errorPolicyXML
	err = EachElement(m.XML, ErrorPolicyNamespace, func(d *xml.Decoder, e xml.StartElement) error { return d.DecodeElement(&stored, &e) })
	return strings.Fields(stored.Disks), err
}
