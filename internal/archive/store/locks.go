package store

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// These are the names of the lock files, in the order in which they are acquired. They are file locks, because ftctl and the
// operator's scripts use them too. A numbered file is any file of a restore point, whose name begins with that restore point's
// number.
const (
	// holdLock is in a guest's directory. Readers of restore points lock it shared and Expire locks it exclusively, so no file
	// is deleted while it is in use.
	holdLock = "lock"
	// changeLock is in a guest's directory. It is locked exclusively to add, replace or remove a numbered file.
	changeLock = "change"
	// pauseLock is in the archive's top directory, and every change to numbered files locks it shared. The manual's procedure
	// for a second copy of the archive locks it exclusively to pause all changes.
	pauseLock = "pause"
)

// Hold prevents the guest's restore points and their files from being deleted until release is called. A merge may still
// replace an image, but that does not change the content of any chain.
func (g Guest) Hold() (release func(), err error) {
	release, err = lock(filepath.Join(g.Dir, holdLock), syscall.LOCK_SH)
	if errors.Is(err, syscall.EROFS) { // Nothing can be deleted on a read-only file system.
		return func() {}, nil
	}
	return release, err
}

// unlessHeld runs work, which may delete files, and keeps readers waiting meanwhile. It does nothing if a reader has called Hold, or
// if the guest has no directory.
func (g Guest) unlessHeld(work func() error) error {
	release, err := lock(filepath.Join(g.Dir, holdLock), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	} else if err != nil {
		return ignoreMissing(err)
	}
	defer release()
	return work()
}

// WhileUnchanged runs work, which must be short, while no image can be replaced. Starting a guest needs this: libvirt changes
// the owner of the images before it starts QEMU, and QEMU could not open an image that a merge replaced in between.
func (g Guest) WhileUnchanged(work func() error) error {
	return whileLocked(filepath.Join(g.Dir, changeLock), syscall.LOCK_EX, work)
}

// withChangeLock runs work, which must be short, with the locks that are needed to modify numbered files.
func (g Guest) withChangeLock(work func() error) error {
	if g.unwritten != nil { // The directory may be read-only.
		return work()
	}
	return g.WhileUnchanged(func() error { return whileLocked(filepath.Join(g.store.Dir, pauseLock), syscall.LOCK_SH, work) })
}

func whileLocked(file string, how int, work func() error) error {
	release, err := lock(file, how)
	if err != nil {
		return err
	}
	defer release()
	return work()
}

func lock(file string, how int) (release func(), err error) {
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() {
		// Close alone would not unlock while a process that is being forked shares the descriptor.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		_ = f.Close() // nothing was written
	}, nil
}
