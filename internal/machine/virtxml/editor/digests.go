package editor

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/virtxml/metadata"
)

// digestedParts maps the XML elements of a definition to the parts that get separate digests. All other elements count as
// ft.PartOther.
var digestedParts = map[string]string{
	"name": ft.PartName, "tpm": ft.PartTPM, "nvram": ft.PartFirmware, "disk": ft.PartDisks, "interface": "network interfaces",
	"memory": ft.PartMemory, "currentMemory": ft.PartMemory, "maxMemory": ft.PartMemory, "vcpu": "CPUs", "cpu": "CPUs",
}

// digestAttributes adds the attributes of <domain> and <os> that a user can set to the digests.
func digestAttributes(digests ft.DefinitionDigests, element xml.StartElement) {
	for _, a := range element.Attr {
		switch a.Name.Local {
		case "firmware":
			digests.Add(ft.PartFirmware, a.Value)
		case "type":
			digests.Add(ft.PartOther, a.Value)
		}
	}
}

// DefinitionDigests returns a digest for each part of a definition, so that callers can tell which parts have changed. It
// ignores the pair metadata.
func (Editor) DefinitionDigests(doc string) (ft.DefinitionDigests, error) {
	digests := ft.DefinitionDigests{}
	for d := xml.NewDecoder(strings.NewReader(doc)); ; {
		begin := d.InputOffset()
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return digests, nil
		} else if err != nil {
			return nil, err
		}
		element, ok := token.(xml.StartElement)
		if !ok {
			continue
		}
		switch element.Name.Local {
		case "domain", "metadata", "os", "devices": // These containers are digested child by child.
			digestAttributes(digests, element)
			continue
		}
		if err := d.Skip(); err != nil {
			return nil, err
		}
		part, hasOwnDigest := digestedParts[element.Name.Local]
		if !hasOwnDigest || element.Name.Space != "" {
			part = ft.PartOther
		}
		if element.Name.Space != metadata.PairNamespace {
			digests.Add(part, doc[begin:d.InputOffset()])
		}
		if part == ft.PartDisks {
			if err := digestChain(digests, doc[begin:d.InputOffset()]); err != nil {
				return nil, err
			}
		}
	}
}

// digestChain adds a digest of the format and the backing files of a <disk> element.
func digestChain(digests ft.DefinitionDigests, doc string) error {
	var disk struct {
		Target struct {
			Name string `xml:"dev,attr"`
		} `xml:"target"`
		Driver struct {
			Format string `xml:"type,attr"`
		} `xml:"driver"`
		Backing []struct {
			Text string `xml:",innerxml"`
		} `xml:"backingStore"`
	}
	if err := xml.Unmarshal([]byte(doc), &disk); err != nil {
		return err
	}
	digests.Add(diskimage.ChainPart+disk.Target.Name, fmt.Sprint(disk.Driver.Format, disk.Backing))
	return nil
}
