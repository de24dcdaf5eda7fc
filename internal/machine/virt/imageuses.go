package virt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/diskxml"
)

// This file finds out which files the guests of this host depend on. The definition of a guest that is shut off usually names only
// the top of each backing chain, so the rest of the chain is read from the images.

// UsesByOtherGuests reports which of the images a guest other than uuid depends on, whether or not the guest runs and the image
// exists. It considers the running and the persistent definitions, backing chains, and links to the images.
func (c *Client) UsesByOtherGuests(ctx context.Context, uuid string, images []string) (ft.ImageUses, error) {
	others, err := c.OtherGuests(ctx, uuid)
	if err != nil {
		return ft.ImageUses{}, err
	}
	slices.SortFunc(others, func(a, b *inventory.Entry) int { return strings.Compare(a.Summary.Name, b.Summary.Name) })
	search := c.newUseSearch(ctx, images)
	for _, other := range others {
		files, err := c.filesOfGuest(ctx, other)
		if err == nil {
			err = search.addGuest(ctx, other.Summary.Name, files)
		}
		if err != nil {
			return ft.ImageUses{}, fmt.Errorf("the files of guest %s are not known: %w", other.Summary.Name, err)
		}
	}
	return search.uses, nil
}

// filesOfGuest returns the files in the current and the persistent definition of a guest.
func (c *Client) filesOfGuest(ctx context.Context, g *inventory.Entry) ([]diskxml.NamedFile, error) {
	storage := c.Layout()
	files, err := storage.FilesIn(g.XML)
	// libvirt refuses to read the images of a new replica while it creates them.
	isNewReplica := g.IsReplica() && g.Summary.Pair.Metadata.State() == ft.ReplicaSyncing
	if err != nil || g.ID < 0 && !isNewReplica {
		return files, err
	}
	for i := range files { // The definition of a running guest has the complete chains.
		files[i].MayHaveBacking = false
	}
	if g.Stale || g.IsReplica() { // A job that blocks one guest's XML must not block the replicas of other guests.
		return files, nil
	}
	doc, err := c.DomainXML(ctx, g.Summary.UUID)
	if errors.Is(err, daemon.ErrNoGuest) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	persistent, err := storage.FilesIn(doc)
	for _, file := range persistent {
		if !slices.Contains(files, diskxml.NamedFile{Path: file.Path}) {
			files = append(files, file)
		}
	}
	return files, err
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
		return "", "", hostfs.ErrMountHangs
	}
	stat, err := s.Stat(ctx, file)
	s.hung[path.Dir(file)] = errors.Is(err, hostfs.ErrMountHangs)
	if err != nil {
		return "", "", err
	}
	key = fmt.Sprint(stat.Dev, ":", stat.Ino)
	return key, fmt.Sprint(key, " ", stat.Size, " ", stat.Ctim.Nano()), nil
}

// addGuest records the uses of the images by the files of one guest, and by their backing files.
func (s *useSearch) addGuest(ctx context.Context, name string, files []diskxml.NamedFile) error {
	for _, file := range files {
		next := file.Path
		for range storage.MaxChainLength {
			key, version, statErr := s.keyOf(ctx, next)
			for _, alias := range []string{next, key} {
				if image := s.images[alias]; image != "" && s.uses.Users[image] == "" {
					s.uses.Users[image] = name
				}
			}
			if !file.MayHaveBacking {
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
	case errors.Is(statErr, hostfs.ErrNoFile):
		s.backingFiles.Delete(image)
		return "", nil
	case errors.Is(statErr, hostfs.ErrMountHangs): // libvirt would hang too.
		if !isKnown {
			s.uses.Unreadable = image
		}
		return known.file, nil
	case isKnown && version != "" && known.version == version:
		return known.file, nil
	}
	backing, err := s.BackingFile(ctx, image)
	_, isRefused := errors.AsType[*daemon.Error](err)
	switch {
	case err == nil:
		s.backingFiles.Store(image, knownBacking{version, backing})
	case errors.Is(err, hostfs.ErrNoFile) && statErr != nil: // Neither the agent nor libvirt finds the image.
	case errors.Is(err, hostfs.ErrNoFile), isRefused:
		s.uses.Unreadable = image
	default:
		return "", err
	}
	return backing, nil //nolint:nilerr // libvirt has answered for an image that the agent itself could not stat
}
