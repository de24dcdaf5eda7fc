// Package files extracts files from a restore point. A compromised guest may have crafted its file systems, so they are mounted
// only inside the libguestfs virtual machine, which runs without privileges.
package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
)

// Path is a file or directory in a guest.
type Path struct {
	// Device selects a file system, such as /dev/sdb1, or a Windows drive, such as D. If it is empty, the file systems are
	// mounted as the guest's operating system mounts them.
	Device string
	Name   string
}

var pathForm = regexp.MustCompile(`(?s)^(?:([A-Za-z]|/dev/[^:]+):)?([/\\].*)$`)

// ParsePath reads a path such as /etc/fstab, C:\Users or /dev/sdb1:/data.
func ParsePath(typed string) (Path, error) {
	parts := pathForm.FindStringSubmatch(typed)
	if parts == nil {
		return Path{}, fmt.Errorf("%q: want an absolute path, such as /etc/fstab, C:/Users or /dev/sdb1:/data", typed)
	}
	// A drive letter or a leading backslash indicates a Windows path.
	if len(parts[1]) == 1 || parts[2][0] != '/' {
		parts[1] = strings.ToUpper(parts[1])
		parts[2] = strings.ReplaceAll(parts[2], `\`, "/")
	}
	return Path{Device: parts[1], Name: path.Clean(parts[2])}, nil
}

// List calls show with the output of ls -la for a path in a restore point. The warnings name the file systems below the path
// that cannot be mounted. show may be called before the checksums are verified, and List then returns store.ErrDamaged if one is
// wrong. The caller must have called store.Guest.Hold.
func List(ctx context.Context, g store.Guest, point store.Point, p Path, show func(lines, warnings []string) error) error {
	return whileVerifying(ctx, g, point, func(ctx context.Context) error {
		return withGuestfish(ctx, g, point, nil, func(fish *guestfish) error {
			name, warnings, err := fish.locate(p)
			if err != nil {
				return err
			}
			lines, err := fish.run("ll", name)
			if err != nil {
				return err
			}
			for i := range lines {
				lines[i] = strings.Replace(lines[i], " /sysroot/", " /", 1)
			}
			return show(lines, warnings)
		})
	})
}

// Get copies a file from a restore point into dir. A directory is written as a tar file, which is not unpacked. Get returns the
// new file's path, and warnings about file systems below the path that cannot be mounted. The file gets its name only
// after the restore point's checksums are verified. The caller must have called store.Guest.Hold.
func Get(ctx context.Context, g store.Guest, point store.Point, p Path, dir string) (file string, warnings []string, err error) {
	if err := store.MakeDir(dir); err != nil {
		return "", nil, err
	}
	out, err := os.CreateTemp(dir, ".ftctl-restore-")
	if err != nil {
		return "", nil, err
	}
	// On success, the file has already been synced and renamed.
	defer func() { _, _ = out.Close(), os.Remove(out.Name()) }()
	pipe, drain, err := pipeTo(out)
	if err != nil {
		return "", nil, err
	}
	extract := func(fish *guestfish) error {
		name, unmounted, err := fish.locate(p)
		if err != nil {
			return err
		}
		warnings = unmounted
		file = filepath.Join(dir, strings.Replace(path.Base(p.Name), "/", "root", 1))
		command := []string{"download", name, outputFile}
		if fish.isTrue("is-dir", name) {
			file += ".tar"
			command = []string{"tar-out", name, outputFile, "numericowner:true", "xattrs:true", "acls:true"}
		} else if !fish.isTrue("is-file", name) {
			return fmt.Errorf("%s is neither a file nor a directory", text.Line(p.Name))
		}
		if err = restore.CheckUnused(file); err == nil {
			_, err = fish.run(command...)
		}
		return err
	}
	err = whileVerifying(ctx, g, point, func(ctx context.Context) error {
		err := withGuestfish(ctx, g, point, pipe, extract)
		return cmp.Or(drain(), err, out.Sync())
	})
	if err == nil { // The check may have taken long, and the rename would replace a file that was created meanwhile.
		err = restore.CheckUnused(file)
	}
	if err != nil {
		return "", nil, err
	}
	return file, warnings, os.Rename(out.Name(), file)
}

// pipeTo returns a pipe that writes to out, and a function that closes the pipe and waits until all data are copied. The pipe
// is needed because guestfish opens its output by name, as a user who must not be able to open out.
func pipeTo(out io.Writer) (pipe *os.File, drain func() error, err error) {
	from, pipe, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	if err := pipe.Chmod(0o622); err != nil {
		return nil, nil, errors.Join(err, from.Close(), pipe.Close())
	}
	copied := make(chan error, 1)
	go func() {
		_, err := io.Copy(out, from)
		copied <- cmp.Or(err, from.Close())
	}()
	return pipe, func() error { return cmp.Or(pipe.Close(), <-copied) }, nil
}

// locate mounts the file systems that a path needs, and returns the path with links resolved and in the file system's spelling.
// The warnings name the file systems below the path that cannot be mounted.
func (f *guestfish) locate(p Path) (name string, warnings []string, err error) {
	mounts, isWindows, err := f.mount(p.Device)
	if err != nil {
		return "", nil, err
	}
	if err := mounts.check(p.Name); err != nil {
		return "", nil, err
	}
	name, err = f.realName(p.Name, isWindows)
	if err != nil {
		return "", nil, err
	}
	if name == "" { // a link may lead into a file system that is not mounted
		reasons := append([]string{"the restore point has no " + text.Line(p.Name)}, mounts.warningsBelow("/")...)
		return "", nil, errors.New(strings.Join(reasons, "; "))
	}
	return name, mounts.warningsBelow(name), mounts.check(name)
}

// realName resolves the links in a path and, on Windows, its letter case. It returns an empty name if the path does not exist.
func (f *guestfish) realName(name string, isWindows bool) (_ string, err error) {
	lines := []string{name}
	if isWindows {
		lines, err = f.run("-case-sensitive-path", name)
	}
	if err == nil && len(lines) > 0 {
		lines, err = f.run("-realpath", strings.Join(lines, "\n"))
	}
	return strings.Join(lines, "\n"), err
}
