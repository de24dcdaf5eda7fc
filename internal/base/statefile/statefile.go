// Package statefile stores the small files in which an agent keeps state across restarts.
package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/diskspace"
)

// Store holds files by name.
type Store interface {
	// Names returns the names of the files, sorted.
	Names() ([]string, error)
	// Read fails with fs.ErrNotExist if there is no such file.
	Read(name string) ([]byte, error)
	// Write replaces a file atomically, and returns only when the new content would survive a power failure.
	Write(name string, data []byte) error
	// Overwrite replaces the content of an existing file in place. Unlike Write, it needs no free space while the content fits into the
	// blocks that the file has. It is not atomic, and a power failure may undo it.
	Overwrite(name string, data []byte) error
	// Remove deletes a file. It is not an error if the file does not exist.
	Remove(name string) error
}

// Load decodes a JSON file. It returns the zero value and no error if the file does not exist, and the zero value with any
// other error.
func Load[T any](s Store, name string) (T, error) {
	var v, zero T
	text, err := s.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return zero, nil
	}
	if err != nil {
		return zero, err
	}
	if err := json.Unmarshal(text, &v); err != nil {
		return zero, fmt.Errorf("state file %s: %w", name, err)
	}
	return v, nil
}

// Save replaces a file with v as JSON.
func Save(s Store, name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.Write(name, text)
}

// Dir is a Store in an existing directory. Its files are readable only by their owner. A file name may start with one
// subdirectory, which Write creates.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Names implements Store.
func (d Dir) Names() (all []string, err error) {
	files, err := os.ReadDir(string(d))
	for _, f := range files {
		all = append(all, f.Name())
	}
	return all, err
}

// Read implements Store.
func (d Dir) Read(name string) ([]byte, error) { return os.ReadFile(d.path(name)) }

// Write implements Store.
func (d Dir) Write(name string, data []byte) error {
	if sub := filepath.Dir(name); sub != "." {
		if err := d.makeDir(sub); err != nil {
			return err
		}
	}
	return atomicfile.Write(d.path(name), data, 0o600)
}

// makeDir creates a subdirectory unless it exists.
func (d Dir) makeDir(name string) error {
	if _, err := os.Stat(d.path(name)); err == nil {
		return nil
	}
	if err := diskspace.CheckAllocation(d.path(name)); err != nil {
		return err
	}
	return os.MkdirAll(d.path(name), 0o700)
}

// Overwrite implements Store.
func (d Dir) Overwrite(name string, data []byte) error {
	f, err := os.OpenFile(d.path(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = f.Truncate(int64(len(data)))
	}
	return errors.Join(err, f.Close())
}

// Remove implements Store.
func (d Dir) Remove(name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
