package editor

import (
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
)

// NVRAMFile returns the file with the UEFI variables of a definition. Its Image is empty if the guest has no such file.
func (ed Editor) NVRAMFile(doc string) (ft.DiskSpec, error) {
	d, err := domainxml.Read(doc)
	if err != nil || domainxml.NVRAMOf(d) == "" {
		return ft.DiskSpec{}, err
	}
	file := ft.DiskSpec{Image: domainxml.NVRAMOf(d), Format: "raw"}
	if named := d.OS.NVRam; named != nil && named.Format != "" {
		file.Format = named.Format
	}
	return file, nil
}

// WithNameOf returns doc with the name in another definition of the same guest. libvirt refuses to define a guest under a name that
// it had before a rename.
func WithNameOf(doc, current string) (string, error) {
	named, err := domainxml.Read(current)
	if err != nil {
		return "", err
	}
	d, err := domainxml.Read(doc)
	if err != nil || d.Name == named.Name {
		return doc, err
	}
	domainxml.NameNVRAM(d)
	d.Name = named.Name
	return domainxml.Marshal(d, doc)
}
