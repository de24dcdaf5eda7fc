package editor

import (
	"encoding/xml"
	"maps"
	"path"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// If a replica's image gets another path than the guest's, the replica's definition records the original path, its "origin".
// The record stays in the guest's definition when the guest takes over the image. A later replica can therefore get the
// original path back, and a rollback can recognize a disk in a restore point that was taken on another host.
//
// Each record names the path that it describes. It no longer applies once the disk has another image, for example after a
// snapshot.

// originsNamespace is the XML namespace of the metadata element with the origins.
const originsNamespace = "https://ftagent.org/xmlns/origins/1"

type originsXML struct {
	XMLName xml.Name    `xml:"https://ftagent.org/xmlns/origins/1 origins"`
	Images  []originXML `xml:"image"`
}

type originXML struct {
	Path   string `xml:"path,attr"`
	Origin string `xml:"origin,attr"`
	Pool   string `xml:"pool,attr,omitempty"`
	Thin   bool   `xml:"thin,attr,omitempty"`
}

// OriginsIn returns the origins that a definition records, by the current path of each image.
func OriginsIn(d *libvirtxml.Domain) map[string]ft.DiskOrigin {
	origins := map[string]ft.DiskOrigin{}
	if d.Metadata == nil {
		return origins
	}
	var x originsXML
	// A malformed element is ignored, because the images work without their origins.
	_ = metadata.EachElement(d.Metadata.XML, originsNamespace, func(decoder *xml.Decoder, e xml.StartElement) error { return decoder.DecodeElement(&x, &e) })
	for _, image := range x.Images {
		if path.IsAbs(image.Origin) {
			origins[image.Path] = ft.DiskOrigin{Path: path.Clean(image.Origin), Pool: image.Pool, Thin: image.Thin}
		}
	}
	return origins
}

// withOrigins returns a definition that records the origins of the given disks, for those whose paths it has. Its other disks
// keep their records. It returns doc unchanged if no record changes.
func (ed Editor) withOrigins(doc string, disks []ft.DiskLocation) (string, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return "", err
	}
	storage := ed.storage()
	old := OriginsIn(d)
	origins := map[string]ft.DiskOrigin{}
	var x originsXML
	for _, disk := range diskxml.HardDisks(d) {
		image := storage.File(disk)
		origin := old[image]
		if i := slices.IndexFunc(disks, func(location ft.DiskLocation) bool { return location.Path == image }); i >= 0 {
			origin = disks[i].Origin
		}
		if origin.Path != "" {
			origins[image] = origin
			x.Images = append(x.Images, originXML{Path: image, Origin: origin.Path, Pool: origin.Pool, Thin: origin.Thin})
		}
	}
	if maps.Equal(old, origins) {
		return doc, nil
	}
	elements, err := metadata.Without(d.Metadata, originsNamespace)
	if err != nil {
		return "", err
	}
	if len(x.Images) > 0 {
		element, err := xml.Marshal(x)
		if err != nil {
			return "", err
		}
		elements += string(element)
	}
	d.Metadata = &libvirtxml.DomainMetadata{XML: elements}
	return domainxml.Marshal(d, doc)
}
