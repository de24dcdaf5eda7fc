package diskxml

import (
	"encoding/xml"
	"fmt"
	"path"
	"slices"
	"strings"
)

// NamedFile is a file that a definition names.
type NamedFile struct {
	Path string
	// MayHaveBacking is true for a qcow2 image whose backing file only its header reveals.
	MayHaveBacking bool
}

// FilesIn returns the disks, media and backing files in a definition, and the paths in its QEMU arguments.
func (s Storage) FilesIn(doc string) (files []NamedFile, err error) {
	var x struct {
		Disks []diskFilesXML `xml:"devices>disk"`
		Args  []struct {
			Value string `xml:"value,attr"`
		} `xml:"commandline>arg"`
	}
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return nil, fmt.Errorf("domain xml: %w", err)
	}
	for i := range x.Disks {
		files = append(files, s.filesOfDisk(&x.Disks[i])...)
	}
	for _, arg := range x.Args {
		for _, word := range strings.FieldsFunc(arg.Value, func(r rune) bool { return strings.ContainsRune(`,="`, r) }) {
			if path.IsAbs(word) {
				files = append(files, NamedFile{Path: path.Clean(word)})
			}
		}
	}
	return files, nil
}

// diskFilesXML has the parts of a <disk> that name files. The elements <backingStore>, <mirror> and <dataStore> have the same form.
type diskFilesXML struct {
	Driver formatXML `xml:"driver"`
	Format formatXML `xml:"format"`
	Source struct {
		File      string        `xml:"file,attr"`
		Device    string        `xml:"dev,attr"`
		Pool      string        `xml:"pool,attr"`
		Volume    string        `xml:"volume,attr"`
		DataStore *diskFilesXML `xml:"dataStore"`
	} `xml:"source"`
	BackingStore *diskFilesXML `xml:"backingStore"`
	Mirror       *diskFilesXML `xml:"mirror"`
}

type formatXML struct {
	Type string `xml:"type,attr"`
}

// filesOfDisk returns the files of a disk, which may be nil. The header of a raw image is guest data, and must not be trusted.
func (s Storage) filesOfDisk(x *diskFilesXML) (files []NamedFile) {
	if x == nil {
		return nil
	}
	isQcow2 := x.Driver.Type == "qcow2" || x.Format.Type == "qcow2"
	for _, file := range []string{x.Source.File, x.Source.Device, s.VolumePath(x.Source.Pool, x.Source.Volume)} {
		if file != "" {
			files = append(files, NamedFile{Path: path.Clean(file), MayHaveBacking: isQcow2})
		}
	}
	return slices.Concat(files, s.filesOfDisk(x.BackingStore), s.filesOfDisk(x.Mirror), s.filesOfDisk(x.Source.DataStore))
}
