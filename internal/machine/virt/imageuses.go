package virt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// This file finds out which files the guests of this host depend on. The definition of a guest that is shut off usually names only
// the top of each backing chain, so the rest of the chain is read from the images.

// UsesByOtherGuests reports which of the images a guest other than uuid depends on, whether or not the guest runs and the image
// exists. It considers the running and the persistent definitions, backing chains, and links to the images.
func (c *Client) UsesByOtherGuests(ctx context.Context, uuid string, images []string) (ft.ImageUses, error) {
	others, err := c.otherGuests(ctx, uuid)
	if err != nil {
		return ft.ImageUses{}, err
	}
	slices.SortFunc(others, func(a, b *cachedGuest) int { return strings.Compare(a.dom.name, b.dom.name) })
	search := c.newUseSearch(ctx, images)
	for _, other := range others {
		files, err := c.filesOfGuest(ctx, other)
		if err == nil {
			err = search.addGuest(ctx, other.dom.name, files)
		}
		if err != nil {
			return ft.ImageUses{}, fmt.Errorf("the files of guest %s are not known: %w", other.dom.name, err)
		}
	}
	return search.uses, nil
}

// namedFile is a file that a definition names.
type namedFile struct {
	path string
	// mayHaveBacking is true for a qcow2 image whose backing file only its header reveals.
	mayHaveBacking bool
}

// filesOfGuest returns the files in the current and the persistent definition of a guest.
func (c *Client) filesOfGuest(ctx context.Context, g *cachedGuest) ([]namedFile, error) {
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	files, err := storage.filesIn(g.xml)
	// libvirt refuses to read the images of a new replica while it creates them.
	isNewReplica := g.isReplica() && g.dom.pairXML.pair.State() == ft.ReplicaSyncing
	if err != nil || g.id < 0 && !isNewReplica {
		return files, err
	}
	for i := range files { // The definition of a running guest has the complete chains.
		files[i].mayHaveBacking = false
	}
	if g.stale || g.isReplica() { // A job that blocks one guest's XML must not block the replicas of other guests.
		return files, nil
	}
	doc, err := c.DomainXML(ctx, g.dom.uuid)
	if errors.Is(err, ErrNoGuest) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	persistent, err := storage.filesIn(doc)
	for _, file := range persistent {
		if !slices.Contains(files, namedFile{path: file.path}) {
			files = append(files, file)
		}
	}
	return files, err
}

// filesIn returns the disks, media and backing files in a definition, and the paths in its QEMU arguments.
func (s storageInfo) filesIn(doc string) (files []namedFile, err error) {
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
				files = append(files, namedFile{path: path.Clean(word)})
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
func (s storageInfo) filesOfDisk(x *diskFilesXML) (files []namedFile) {
	if x == nil {
		return nil
	}
	isQcow2 := x.Driver.Type == "qcow2" || x.Format.Type == "qcow2"
	for _, file := range []string{x.Source.File, x.Source.Device, s.volumePath(x.Source.Pool, x.Source.Volume)} {
		if file != "" {
			files = append(files, namedFile{path: path.Clean(file), mayHaveBacking: isQcow2})
		}
	}
	return slices.Concat(files, s.filesOfDisk(x.BackingStore), s.filesOfDisk(x.Mirror), s.filesOfDisk(x.Source.DataStore))
}

// useSearch holds the state of one call of UsesByOtherGuests.
type useSearch struct {
	*Client
	images map[string]string // the images that are searched for, by their paths and by the results of keyOf
	hung   map[string]bool   // the directories whose file systems have not answered
	uses   ft.ImageUses
}

func (c *Client) newUseSearch(ctx context.Context, images []string) *useSearch {
	s := &useSearch{Client: c, images: map[string]string{}, hung: map[string]bool{}, uses: ft.ImageUses{Users: map[string]string{}}}
	for _, image := range images {
		s.images[path.Clean(image)] = image
		if key, _, err := s.keyOf(ctx, image); err == nil {
			s.images[key] = image
		}
	}
	return s
}

// keyOf returns a text that is the same for all paths of a file or a volume, and one that also changes with a file's content.
func (s *useSearch) keyOf(ctx context.Context, file string) (key, version string, err error) {
	if ft.IsDevicePath(file) {
		volume, err := s.FileIdentity(ctx, file)
		return volume.ID, "", err
	}
	if s.hung[path.Dir(file)] {
		return "", "", errMountHangs
	}
	stat, err := s.stat(ctx, file)
	s.hung[path.Dir(file)] = errors.Is(err, errMountHangs)
	if err != nil {
		return "", "", err
	}
	key = fmt.Sprint(stat.Dev, ":", stat.Ino)
	return key, fmt.Sprint(key, " ", stat.Size, " ", stat.Ctim.Nano()), nil
}

// addGuest records the uses of the images by the files of one guest, and by their backing files.
func (s *useSearch) addGuest(ctx context.Context, name string, files []namedFile) error {
	for _, file := range files {
		next := file.path
		for range maxChainLength {
			key, version, statErr := s.keyOf(ctx, next)
			for _, alias := range []string{next, key} {
				if image := s.images[alias]; image != "" && s.uses.Users[image] == "" {
					s.uses.Users[image] = name
				}
			}
			if !file.mayHaveBacking {
				break
			}
			var err error
			if next, err = s.backingOf(ctx, next, version, statErr); err != nil {
				return err
			}
			if next == "" {
				break
			}
		}
	}
	return nil
}

// knownBacking is the backing file that one version of an image has. file is empty if the image has none.
type knownBacking struct{ version, file string }

// backingOf returns the backing file of an image, or an empty string if it has none or cannot be read. version and statErr are
// the results of keyOf. It records an image that exists and cannot be read.
func (s *useSearch) backingOf(ctx context.Context, image, version string, statErr error) (string, error) {
	cached, _ := s.backingFiles.Load(image)
	known, isKnown := cached.(knownBacking)
	switch {
	case errors.Is(statErr, errNoFile):
		s.backingFiles.Delete(image)
		return "", nil
	case errors.Is(statErr, errMountHangs): // libvirt would hang too.
		if !isKnown {
			s.uses.Unreadable = image
		}
		return known.file, nil
	case isKnown && version != "" && known.version == version:
		return known.file, nil
	}
	backing, err := s.backingFile(ctx, image)
	_, isRefused := errors.AsType[*Error](err)
	switch {
	case err == nil:
		s.backingFiles.Store(image, knownBacking{version, backing})
	case errors.Is(err, errNoFile) && statErr != nil: // Neither the agent nor libvirt finds the image.
	case errors.Is(err, errNoFile), isRefused:
		s.uses.Unreadable = image
	default:
		return "", err
	}
	return backing, nil //nolint:nilerr // libvirt has answered for an image that the agent itself could not stat
}
