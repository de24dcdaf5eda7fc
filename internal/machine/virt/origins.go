package virt

import (
	"cmp"
	"encoding/xml"
	"maps"
	"path"
	"slices"

	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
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

// originsIn returns the origins that a definition records, by the current path of each image.
func originsIn(d *libvirtxml.Domain) map[string]ft.DiskOrigin {
	origins := map[string]ft.DiskOrigin{}
	if d.Metadata == nil {
		return origins
	}
	var x originsXML
	// A malformed element is ignored, because the images work without their origins.
	_ = eachElement(d.Metadata.XML, originsNamespace, func(decoder *xml.Decoder, e xml.StartElement) error { return decoder.DecodeElement(&x, &e) })
	for _, image := range x.Images {
		if path.IsAbs(image.Origin) {
			origins[image.Path] = ft.DiskOrigin{Path: path.Clean(image.Origin), Pool: image.Pool, Thin: image.Thin}
		}
	}
	return origins
}

// withOrigins returns a definition that records the origins of the given disks, for those whose paths it has. Its other disks
// keep their records. It returns doc unchanged if no record changes.
func (c *Client) withOrigins(doc string, disks []ft.DiskLocation) (string, error) {
	d, err := readDomain(doc)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	old := originsIn(d)
	origins := map[string]ft.DiskOrigin{}
	var x originsXML
	for _, disk := range hardDisks(d) {
		image := storage.file(disk)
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
	metadata, err := metadataWithout(d.Metadata, originsNamespace)
	if err != nil {
		return "", err
	}
	if len(x.Images) > 0 {
		element, err := xml.Marshal(x)
		if err != nil {
			return "", err
		}
		metadata += string(element)
	}
	d.Metadata = &libvirtxml.DomainMetadata{XML: metadata}
	return marshal(d, doc)
}

// useLocalPaths gives the disks in a restore point the paths that they have, or had, on the host of the guest. A restore point
// is read from a replica, so it names the paths on that replica's host. With those, a rollback would not notice that a disk was
// renamed or replaced, and could overwrite an unrelated image.
func (s storageInfo) useLocalPaths(point, guest *libvirtxml.Domain) {
	pointOrigins := originsIn(point)
	guestOrigins := originsIn(guest)
	for _, disk := range hardDisks(point) {
		image := s.file(disk)
		original := cmp.Or(pointOrigins[image].Path, image)
		if disk.Source != nil && disk.Source.Volume != nil {
			original = cmp.Or(originOfVolume(disk.Source.Volume, pointOrigins, guestOrigins), original)
		}
		if original == "" {
			continue
		}
		if local := s.localPath(original, guest, guestOrigins); local != image {
			disk.Source = sourceAt(disk.Source, local)
		}
	}
}

// originOfVolume returns the original path of a disk that a restore point names by its pool and volume. This host may have that
// pool in another directory, or not at all. The result is empty unless exactly one record fits.
func originOfVolume(volume *libvirtxml.DomainDiskSourceVolume, pointOrigins, guestOrigins map[string]ft.DiskOrigin) string {
	var candidates []string
	for image, origin := range pointOrigins { // The restore point was taken on a host where the disk had another path.
		if path.Base(image) == volume.Volume && origin.Pool == volume.Pool {
			candidates = append(candidates, origin.Path)
		}
	}
	for _, origin := range guestOrigins { // The disk has another path on this host.
		if path.Base(origin.Path) == volume.Volume && origin.Pool == volume.Pool {
			candidates = append(candidates, origin.Path)
		}
	}
	slices.Sort(candidates)
	if candidates = slices.Compact(candidates); len(candidates) != 1 {
		return ""
	}
	return candidates[0]
}

// localPath returns the path that a disk with the given original path has on a guest's host. For a disk that the guest no
// longer has, it assumes the directory in which the host keeps other disks of the same origin. It never returns the path of
// another of the guest's disks, which the rollback would then overwrite, and returns an empty string if no other path is left.
func (s storageInfo) localPath(original string, guest *libvirtxml.Domain, origins map[string]ft.DiskOrigin) string {
	isInUse := map[string]bool{}
	for _, disk := range hardDisks(guest) {
		image := s.file(disk)
		if cmp.Or(origins[image].Path, image) == original {
			return image
		}
		isInUse[image] = true
	}
	images := slices.Sorted(maps.Keys(origins))
	for _, image := range images {
		if origins[image].Path == original { // A snapshot has turned the image into a backing file.
			return image
		}
	}
	for _, image := range images {
		guess := path.Join(path.Dir(image), path.Base(original))
		if path.Dir(origins[image].Path) == path.Dir(original) && !isInUse[guess] {
			return guess
		}
	}
	if isInUse[original] {
		return ""
	}
	return original
}
