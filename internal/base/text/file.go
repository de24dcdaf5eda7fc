package text

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// FileMax is the size limit for files that a user specifies, such as a configuration, keys or an inventory. It is enough for an
// inventory of 100,000 machines with 300 bytes each.
const FileMax = 32 << 20

// ErrTooLong reports a file of more than FileMax bytes, such as /dev/zero.
var ErrTooLong = fmt.Errorf("it is larger than %d MiB", FileMax>>20)

// WithoutPath unwraps an *fs.PathError, for use in a message that already names the file. It returns other errors unchanged.
func WithoutPath(err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err
	}
	return err
}

// ReadFile returns the text of a file that a user specifies, as Read does.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, name, Read)
}

// ReadFileIn works like ReadFile, but opens the file in root.
func ReadFileIn(root fs.FS, name string) ([]byte, error) {
	f, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, name, Read)
}

// ReadBinaryFile works like ReadFile, but returns the bytes of the file unchanged.
func ReadBinaryFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, name, readLimited)
}

// Read returns all text from r, as Decode converts it. It fails with ErrTooLong after FileMax bytes, because a user may name an
// endless file.
func Read(r io.Reader) ([]byte, error) {
	b, err := readLimited(r)
	if err != nil {
		return nil, err
	}
	return Decode(b)
}

func readLimited(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, FileMax+1))
	if len(b) > FileMax {
		return nil, ErrTooLong
	}
	return b, err
}

// readAndClose reads an open file with read. An error is an *fs.PathError with the file's name.
func readAndClose(f fs.File, name string, read func(io.Reader) ([]byte, error)) ([]byte, error) {
	defer func() { _ = f.Close() }() // read-only
	b, err := read(f)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: name, Err: WithoutPath(err)}
	}
	return b, nil
}
