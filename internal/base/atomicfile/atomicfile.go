// Package atomicfile replaces files atomically. After a crash, the path has either the complete old file or the complete new
// one.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"ftagent/internal/base/diskspace"
)

// Suffix ends the name of each temporary file that Write creates. A crash can leave such files behind, and they can be ignored.
const Suffix = ".new"

// Write creates or replaces a file by writing a temporary file and renaming it. When Write returns nil, the new file is durable
// under its name. If a step up to the rename fails, the old file is unchanged. The prepare functions run on the temporary file
// before the rename, for example to change its group.
//
// On a full disk, Write uses the directory's reserve if it has one. See Reserve.
func Write(path string, data []byte, mode fs.FileMode, prepare ...func(*os.File) error) error {
	chmod := func(f *os.File) error { return f.Chmod(mode) }
	steps := append(prepare, chmod, (*os.File).Sync)
	err := writeNew(path, data, steps)
	if diskspace.IsFull(err) && writeFromReserve(path, data, steps) {
		return nil
	}
	return err
}

// step does something to a file after its content has been written.
type step = func(*os.File) error

// writeNew replaces the file at path with a newly created one.
func writeNew(path string, data []byte, steps []step) error {
	if err := diskspace.CheckAllocation(path); err != nil {
		return err
	}
	// A rename is atomic only within a file system, so the temporary file is created in the target's directory.
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*"+Suffix)
	if err != nil {
		return err
	}
	if err = fill(f, data, steps); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncDir(filepath.Dir(path))
}

// fill writes data to f, takes the steps and closes f.
func fill(f *os.File, data []byte, steps []step) error {
	_, err := f.Write(data)
	for _, step := range steps {
		if err == nil {
			err = step(f)
		}
	}
	return errors.Join(err, f.Close())
}

// syncDir flushes a directory's entries to disk, so that a rename in it survives a power failure.
func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
