package ft

import (
	"errors"
	"fmt"
)

// SnapshotError is an error in a snapshot. Show it to whoever wrote the file.
type SnapshotError struct {
	Path string // such as hosts[3].free.cpu; empty: the whole file
	Text string // what is wrong
}

func (e *SnapshotError) Error() string {
	if e.Path == "" {
		return e.Text
	}
	return e.Path + ": " + e.Text
}

// SnapshotErrorf returns a SnapshotError with a path and a text.
func SnapshotErrorf(path, format string, args ...any) error {
	return &SnapshotError{Path: path, Text: fmt.Sprintf(format, args...)}
}

// WrongSnapshotVersion returns the error for a snapshot of a version that this program does not read.
func WrongSnapshotVersion(v int64) error {
	return SnapshotErrorf("version", "%d is not supported: want %d", v, SnapshotVersion)
}

// InList puts list[i] in front of an error's path.
func InList(err error, list string, i int) error {
	if f, ok := errors.AsType[*SnapshotError](err); ok {
		return SnapshotErrorf(fmt.Sprintf("%s[%d].%s", list, i, f.Path), "%s", f.Text)
	}
	return err
}
