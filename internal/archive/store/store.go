// Package store keeps an archive's restore points in a directory, with one subdirectory for each guest. A restore point
// consists of a JSON manifest, the guest's definition, and one qcow2 image for each disk, whose backing file belongs to an
// earlier restore point.
//
// Invariant: the image of restore point N always reads as the disk did at restore point N. Backups write only to a separate
// Draft, merges replace an image with an equivalent one by an atomic rename, and expiry deletes only files that no unexpired or
// pinned image needs. A crash at any moment therefore leaves every unexpired restore point usable.
//
// docs/archive.md describes the files, and ../DESIGN.md the design.
package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/rs/zerolog"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

const (
	// version is the version of the directory's format. In version 1, each restore point was backed by its predecessor. Such a
	// chain is also a valid tree in version 2.
	version    = 2
	formatFile = "format.json"
	// dirMode lets a restored guest's QEMU traverse the directories, to reach the images that libvirt has given it access to.
	dirMode = 0o711
)

type format struct {
	Version int `json:"version"`
}

// Store is the directory of an archive. Only one process writes to it, and any number may read.
type Store struct {
	Dir string
	// Passphrase is the path of the file with the passphrase for all encrypted disks and TPM states.
	Passphrase string
	// KeepFree is the number of bytes that backups must leave free on the file system.
	KeepFree uint64
	// Log receives a message for each restore point or draft that is deleted.
	Log zerolog.Logger
	// Template speeds up the creation of encrypted images. It may be nil.
	Template *Template
}

// ErrFull means that a backup has stopped because the free space has reached KeepFree. No restore point is expired to free
// space.
var ErrFull = errors.New("the directory is full, so no new restore point is taken")

// Create initialises the directory as an archive. If it already is one, Create only checks its format.
func (s Store) Create() error {
	if _, err := os.Stat(filepath.Join(s.Dir, formatFile)); err == nil {
		return s.CheckFormat()
	}
	if err := MakeDir(s.Dir); err != nil {
		return err
	}
	return writeJSON(filepath.Join(s.Dir, formatFile), format{version})
}

// CheckFormat returns an error unless the directory is an archive that this program understands.
func (s Store) CheckFormat() error {
	var stored format
	err := readJSON(filepath.Join(s.Dir, formatFile), &stored)
	if errors.Is(err, fs.ErrNotExist) && ft.IsUUID(filepath.Base(s.Dir)) {
		return fmt.Errorf("%s has no format.json; if it is the directory of a single guest, specify its parent directory", s.Dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is not an archive, because it has no format.json; mount its file system, or set one up with ftctl archive join", s.Dir)
	}
	if err == nil && (stored.Version < 1 || stored.Version > version) {
		return fmt.Errorf("the archive in %s has version %d, and this program reads %d; upgrade it", s.Dir, stored.Version, version)
	}
	return err
}

// Own makes this process the only writer of the directory until release is called. It removes the unfinished merges of the
// previous writer, and upgrades the format version.
func (s Store) Own() (release func(), err error) {
	if err := s.CheckFormat(); err != nil {
		return nil, err
	}
	release, err = lock(filepath.Join(s.Dir, "lock"), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("another ftagent archive is using %s", s.Dir)
	} else if err != nil {
		return nil, err
	}
	if err := errors.Join(s.removeUnfinishedMerges(), s.raiseVersion()); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// raiseVersion upgrades the directory's format version. That locks out any program that knows only linear chains, which would
// delete files that a tree needs.
func (s Store) raiseVersion() error {
	var stored format
	if err := readJSON(filepath.Join(s.Dir, formatFile), &stored); err != nil || stored.Version == version {
		return err
	}
	return writeJSON(filepath.Join(s.Dir, formatFile), format{version})
}

// IsOwned reports whether an archive service is running on the directory.
func (s Store) IsOwned() bool {
	release, err := lock(filepath.Join(s.Dir, "lock"), syscall.LOCK_SH|syscall.LOCK_NB)
	if err == nil {
		release()
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// Space returns the file system's free space in bytes, minus KeepFree, or 0 if less is free.
func (s Store) Space() (uint64, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(s.Dir, &stat); err != nil {
		return 0, err
	}
	return max(stat.Bavail*uint64(stat.Bsize), s.KeepFree) - s.KeepFree, nil
}

// CheckSpace returns ErrFull if no more than KeepFree is free.
func (s Store) CheckSpace() error {
	space, err := s.Space()
	if err == nil && space == 0 {
		return ErrFull
	}
	return err
}

// Guest returns the directory for a guest's restore points, which need not exist yet. It rejects anything other than a UUID, so
// that a host cannot choose a path.
func (s Store) Guest(uuid string) (Guest, error) {
	if !ft.IsUUID(uuid) {
		return Guest{}, fmt.Errorf("%.50q is not a UUID", uuid)
	}
	return Guest{store: s, UUID: uuid, Dir: filepath.Join(s.Dir, uuid)}, nil
}

// Guests returns all guests that have a directory in the archive.
func (s Store) Guests() (all []Guest, err error) {
	entries, err := os.ReadDir(s.Dir)
	for _, e := range entries {
		if g, err := s.Guest(e.Name()); err == nil {
			all = append(all, g)
		}
	}
	return all, err
}

// MakeDir creates a directory and any missing parents durably. It ignores the umask, so that QEMU can traverse them.
func MakeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := MakeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	return MakeNewDir(dir)
}

// MakeNewDir creates one directory durably, with the same mode as MakeDir. It fails if the directory exists.
func MakeNewDir(dir string) error {
	if err := os.Mkdir(dir, dirMode); err != nil {
		return err
	}
	return errors.Join(os.Chmod(dir, dirMode), syncPath(filepath.Dir(dir)))
}

func readJSON(file string, v any) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(content, v); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

func writeJSON(file string, v any) error {
	content, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(file, append(content, '\n'), 0o600)
}

// rename renames a file durably.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncPath(filepath.Dir(to))
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
