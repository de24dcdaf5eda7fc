package storage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"syscall"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"
	"libvirt.org/go/libvirtxml"
)

// The keys of an emulated TPM are in a small state file that only swtpm and libvirt may read. swtpm replaces the file at each
// change. A guest needs these keys after a failover, so the file is read on the guest's host, stored on the host of its
// replica, and installed there before the guest starts. The replica's own swtpm does not touch the file while its QEMU waits
// for a migration.

const (
	// tpmFailoverFile is the file in which a replica keeps the TPM state for a failover. It starts with the state's SHA-256 digest, so
	// that an incomplete file is detected and ignored.
	tpmFailoverFile = "ftagent.state"
	// tpmMax limits the size of a TPM state. swtpm's states are smaller than 200 KiB.
	tpmMax = 512 << 10
)

// tpmStamp returns a text that changes with a TPM's state file. It is the time of the directory, in which swtpm replaces the file.
func tpmStamp(file string) (string, error) {
	dir, err := os.Stat(path.Dir(file))
	if err != nil {
		return "", err
	}
	return strconv.FormatInt(dir.ModTime().UnixNano(), 10), nil
}

// TPMStamp returns the stamp that ReadTPM would return for a guest, without calling libvirt. It returns an empty string if the
// guest has no TPM.
func TPMStamp(uuid string) string {
	stamp, err := tpmStamp(domainxml.TPMFile(uuid, "2.0"))
	if err != nil {
		stamp, _ = tpmStamp(domainxml.TPMFile(uuid, "1.2"))
	}
	return stamp
}

// ReadTPM returns the state of a guest's TPM, and a stamp that changes with the state. If the stamp still equals lastStamp, it
// returns a nil state without calling libvirt. Otherwise it also removes the file that KeepTPM has stored, because the guest
// runs on this host now.
func (st *Store) ReadTPM(ctx context.Context, uuid, version, lastStamp string) (state []byte, stamp string, err error) {
	file := domainxml.TPMFile(uuid, version)
	stamp, statErr := tpmStamp(file)
	if stamp != "" && stamp == lastStamp {
		return nil, stamp, nil
	}
	err = st.inTPM(ctx, uuid, version, func(lv driver.Link, p libvirt.StoragePool) (err error) {
		if err := deleteVolume(lv, p, tpmFailoverFile); err != nil {
			return err
		}
		state, err = readVolume(lv, p, path.Base(file))
		return err
	})
	noDir := daemon.IsCode(err, libvirt.ErrNoStoragePool) && errors.Is(statErr, os.ErrNotExist)
	if noDir || err == nil && len(state) == 0 {
		err = fmt.Errorf("%w in %s", ft.ErrNoTPMState, file)
	}
	return state, stamp, err
}

// KeepTPM stores the state of a guest's TPM on its replica's host, for a failover.
func (st *Store) KeepTPM(ctx context.Context, uuid, version string, state []byte) error {
	if st.IsOnSharedStorage(ctx, domainxml.TPMFile(uuid, version)) {
		return nil // On shared storage, the file is the one that the running guest uses.
	}
	sum := sha256.Sum256(state)
	return st.inTPM(ctx, uuid, version, func(lv driver.Link, p libvirt.StoragePool) error {
		if err := writeVolume(lv, p, tpmFailoverFile, tpmOwner(uuid, version), append(sum[:], state...)); err != nil {
			return err
		}
		// Also write swtpm's own file, so that a complete state exists even if the next KeepTPM is interrupted.
		return writeVolume(lv, p, path.Base(domainxml.TPMFile(uuid, version)), tpmOwner(uuid, version), state)
	})
}

// UseTPM installs the state that KeepTPM has stored, for the guest's next start. The guest must not be running. It is safe to
// call UseTPM again.
func (st *Store) UseTPM(ctx context.Context, uuid, version string) error {
	return st.inTPM(ctx, uuid, version, func(lv driver.Link, p libvirt.StoragePool) error {
		kept, err := readVolume(lv, p, tpmFailoverFile)
		if err != nil {
			return err
		}
		if len(kept) > sha256.Size {
			sum, state := kept[:sha256.Size], kept[sha256.Size:]
			if actual := sha256.Sum256(state); bytes.Equal(actual[:], sum) {
				if err := writeVolume(lv, p, path.Base(domainxml.TPMFile(uuid, version)), tpmOwner(uuid, version), state); err != nil {
					return err
				}
			}
		}
		return deleteVolume(lv, p, tpmFailoverFile)
	})
}

// inTPM calls do with a storage pool for the directory of a guest's TPM state.
func (st *Store) inTPM(ctx context.Context, uuid, version string, do func(driver.Link, libvirt.StoragePool) error) error {
	return st.inDir(ctx, path.Dir(domainxml.TPMFile(uuid, version)), do)
}

// readVolume returns the content of a small file, or nil if the file does not exist.
func readVolume(lv driver.Link, p libvirt.StoragePool, name string) ([]byte, error) {
	v, err := lv.StorageVolLookupByName(p, name)
	if err != nil {
		return nil, ignoreNoVolume(err)
	}
	var content limitedBuffer
	err = lv.StorageVolDownload(v, &content, 0, 0, 0)
	return content.Bytes(), err
}

// tpmOwner returns the permissions for a TPM state file, which gets the owner of its directory.
func tpmOwner(uuid, version string) *libvirtxml.StorageVolumeTargetPermissions {
	p := &libvirtxml.StorageVolumeTargetPermissions{Mode: "0600"}
	if dir, err := os.Stat(path.Dir(domainxml.TPMFile(uuid, version))); err == nil {
		if s, ok := dir.Sys().(*syscall.Stat_t); ok {
			p.Owner, p.Group = strconv.Itoa(int(s.Uid)), strconv.Itoa(int(s.Gid))
		}
	}
	return p
}

// limitedBuffer is a buffer for at most tpmMax bytes.
type limitedBuffer struct{ bytes.Buffer }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.Len()+len(p) > tpmMax {
		return 0, fmt.Errorf("the state of a TPM has more than %d bytes: %w", tpmMax, io.ErrShortWrite)
	}
	return b.Buffer.Write(p)
}

// PutTPM writes the TPM state of a guest that is shut off, even if the guest has never been started. It then syncs the entire
// file system, because libvirt does not sync an upload and the agent cannot open the file.
func (st *Store) PutTPM(ctx context.Context, uuid, version string, state []byte) error {
	if err := st.uploadTPM(ctx, uuid, version, state); err != nil {
		return err
	}
	dir, err := os.Open(path.Dir(domainxml.TPMStateDir))
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// uploadTPM writes a guest's TPM state, and creates its directories if they are missing.
func (st *Store) uploadTPM(ctx context.Context, uuid, version string, state []byte) error {
	file := domainxml.TPMFile(uuid, version)
	put := func(lv driver.Link, p libvirt.StoragePool) error {
		return writeVolume(lv, p, path.Base(file), tpmOwner(uuid, version), state)
	}
	if err := st.inTPM(ctx, uuid, version, put); !daemon.IsCode(err, libvirt.ErrNoStoragePool) {
		return err
	}
	for _, dir := range []struct{ path, mode string }{{path.Dir(path.Dir(file)), "0711"}, {path.Dir(file), "0700"}} {
		if err := st.makeDir(ctx, dir.path, dir.mode); err != nil {
			return err
		}
	}
	return st.inTPM(ctx, uuid, version, put)
}

// CopyTPM copies the TPM state of the guest from to the guest to. Both guests are on this host, and are given by UUID.
func (st *Store) CopyTPM(ctx context.Context, from, to, version string) error {
	state, err := st.TPMState(ctx, from, version)
	if err != nil {
		return err
	}
	return st.inTPM(ctx, to, version, func(lv driver.Link, p libvirt.StoragePool) error {
		return writeVolume(lv, p, path.Base(domainxml.TPMFile(to, version)), tpmOwner(to, version), state)
	})
}

// TPMState returns the state of the TPM of a guest or a replica, and changes nothing.
func (st *Store) TPMState(ctx context.Context, uuid, version string) (state []byte, err error) {
	file := domainxml.TPMFile(uuid, version)
	err = st.inTPM(ctx, uuid, version, func(lv driver.Link, p libvirt.StoragePool) (err error) {
		state, err = readVolume(lv, p, path.Base(file))
		return err
	})
	if err == nil && len(state) == 0 {
		err = fmt.Errorf("%s: no such file, or empty", file)
	}
	return state, err
}
