package storage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// A medium is the image in a CD-ROM or floppy drive, or a read-only disk. The guest does not write to media, so they are not
// mirrored. Small ones are copied to the replica's host once, and larger ones must already exist there.

// markerSuffix is the suffix of a marker file that is stored next to each medium that ftagent has copied to this host. The
// marker contains the medium's digest. A medium without a marker is never deleted.
const markerSuffix = ".ftagent"

// ReadMedium returns a part of a read-only image.
func (st *Store) ReadMedium(ctx context.Context, file string, offset, length uint64) (part []byte, err error) {
	err = st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) (err error) {
		part, err = download(lv, v, offset, length)
		return err
	})
	return part, err
}

// knownSum is the cached digest of a file. It is valid while the file's fingerprint is unchanged.
type knownSum struct{ fingerprint, sum string }

// MediumSum returns the SHA-256 digest of a medium, for ft.MediumPart.Sum. It returns an empty string if the medium cannot be
// copied: it is a device, is missing, empty or larger than ft.MediumMax, or has a backing file. While its mount hangs, it returns the
// last digest, because another one would count as a change of the medium, for which the guest's replicas are restarted.
func (st *Store) MediumSum(ctx context.Context, file string) (string, error) {
	if strings.HasPrefix(file, "/dev/") {
		return "", nil
	}
	s, err := st.files.Stat(ctx, file)
	fingerprint := fmt.Sprint(s.Ino, s.Size, s.Ctim)
	last, isKnown := st.mediumSums.Load(file)
	switch {
	case isKnown && errors.Is(err, hostfs.ErrMountHangs):
		return last.(knownSum).sum, nil
	case hostfs.NeedsLibvirt(err): // Without stat, the digest is cached for at most a minute.
		fingerprint = time.Now().Truncate(time.Minute).String()
	case err != nil || s.Size > ft.MediumMax:
		return "", nil //nolint:nilerr // a medium that cannot be read has no sum, and its drive will be empty
	}
	if isKnown && last.(knownSum).fingerprint == fingerprint {
		return last.(knownSum).sum, nil
	}
	var data []byte
	err = st.onFile(ctx, file, func(lv driver.Link, v libvirt.StorageVol) error {
		// A byte beyond the limit means that the medium is too large.
		beyond, err := download(lv, v, ft.MediumMax, 1)
		if err == nil && len(beyond) == 0 {
			data, err = download(lv, v, 0, ft.MediumMax)
		}
		return err
	})
	if err != nil && !errors.Is(err, hostfs.ErrNoFile) {
		return "", err
	}
	known := knownSum{fingerprint: fingerprint}
	if len(data) > 0 && !hasBacking(data) {
		known.sum = sumOf(data)
	}
	st.mediumSums.Store(file, known)
	return known.sum, nil
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// hasBacking reports whether an image looks like qcow2 with a backing file.
func hasBacking(image []byte) bool {
	return len(image) >= sector && bytes.HasPrefix(image, qcow2Magic) && binary.BigEndian.Uint64(image[qcow2Backing:]) != 0
}

// StoreMedium returns the path of a local file that has the content of a guest's medium. file is the medium's path on the
// guest's host, and sum is its digest. If there is no such file, StoreMedium gets the data from the function content and stores
// a copy. The copy gets the original path if that is free and in a storage pool, and otherwise a name that contains the digest.
// StoreMedium never overwrites another medium, so a process that has a medium open under the right path has the right content.
func (st *Store) StoreMedium(ctx context.Context, file, sum string, content func() ([]byte, error)) (string, error) {
	dirHasPool, err := st.hasPool(ctx, path.Dir(file))
	if err != nil {
		return "", err
	}
	renamed := st.digestPath(file, sum, dirHasPool)
	for _, at := range slices.DeleteFunc([]string{renamed, file}, func(at string) bool { return at == "" }) {
		if has, err := st.MediumSum(ctx, at); err != nil || has == sum {
			return at, err
		}
	}
	pathIsTaken, err := st.HasFile(ctx, file)
	switch {
	case err != nil:
		return "", err
	case renamed == "":
		return "", noPool(path.Dir(file))
	case pathIsTaken || !dirHasPool:
		file = renamed
	}
	data, err := content()
	if err != nil {
		return "", err
	}
	if sumOf(data) != sum {
		return "", fmt.Errorf("%s changed while it was being copied", file)
	}
	defer st.mediumSums.Delete(file)
	return file, st.inDir(ctx, path.Dir(file), func(lv driver.Link, p libvirt.StoragePool) error {
		private := &libvirtxml.StorageVolumeTargetPermissions{Mode: "0600"} // A cloud-init seed may contain passwords. libvirt gives QEMU access.
		if err := writeVolume(lv, p, path.Base(file)+markerSuffix, private, []byte(sum)); err != nil {
			return err
		}
		return writeVolume(lv, p, path.Base(file), private, data)
	})
}

// digestPath returns a path for the copy of a medium that contains the medium's digest. The path is in the medium's directory
// if dirHasPool is true, and otherwise in diskxml.Storage.SpareDir. It is empty if there is no such directory.
func (st *Store) digestPath(file, sum string, dirHasPool bool) string {
	dir := path.Dir(file)
	if !dirHasPool {
		dir = st.Layout().SpareDir()
	}
	if dir == "" {
		return ""
	}
	return path.Join(dir, diskxml.NameOfCopy(file, sum))
}

// DeleteStoredMedium deletes a medium that StoreMedium has stored, unless its content has changed since or isUsed reports true.
func (st *Store) DeleteStoredMedium(ctx context.Context, file string, isUsed func() (bool, error)) error {
	if strings.HasPrefix(file, "/dev/") || st.IsOnSharedStorage(ctx, file) {
		return nil
	}
	if ours, err := st.HasFile(ctx, file+markerSuffix); err != nil || !ours {
		return err
	}
	stored, err := st.ReadMedium(ctx, file+markerSuffix, 0, 2*sha256.Size)
	if err != nil {
		return err
	}
	if sum, err := st.MediumSum(ctx, file); err != nil || sum != string(stored) {
		return err
	}
	if used, err := isUsed(); err != nil || used {
		return err
	}
	defer st.mediumSums.Delete(file)
	return st.inDir(ctx, path.Dir(file), func(lv driver.Link, p libvirt.StoragePool) error {
		if err := deleteVolume(lv, p, path.Base(file)); err != nil {
			return err
		}
		return deleteVolume(lv, p, path.Base(file)+markerSuffix)
	})
}
