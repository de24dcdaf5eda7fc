package program

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"ftagent/internal/base/text"
)

// linksMax is how many symbolic links Linux follows in one path.
const linksMax = 40

// UnsafeError means that other users can change a program. Problem says how, and names the command that corrects it.
type UnsafeError struct{ Path, Problem string }

func (e *UnsafeError) Error() string { return e.Path + " was not run: " + e.Problem }

// checkOwnership returns an error unless only root and the calling user can change the file at path, or make path lead to another
// file. Otherwise another user could run arbitrary code with the caller's rights. It resolves the path as the kernel does, and checks
// every directory on the way, because the owner of a directory can replace any symbolic link in it.
func checkOwnership(path string) error {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	resolved := "/" // never contains a link
	remaining := strings.Split(absolute, "/")
	for links := 0; len(remaining) > 0; {
		next := filepath.Join(resolved, remaining[0])
		remaining = remaining[1:]
		problem, target, err := inspect(next)
		switch {
		case err != nil:
			return err
		case problem != "":
			return &UnsafeError{path, problem}
		case target == "":
			resolved = next
			continue
		case links == linksMax:
			return &fs.PathError{Op: "stat", Path: path, Err: syscall.ELOOP}
		case filepath.IsAbs(target):
			resolved = "/"
		}
		links++
		remaining = append(strings.Split(target, "/"), remaining...)
	}
	return nil
}

// inspect examines one element of a path, whose directory has been found safe. problem says how another user can change the
// element, and is empty if none can. target is empty unless the element is a symbolic link.
func inspect(path string) (problem, target string, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", "", err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		return inspectLink(path, info)
	}
	// In a sticky directory, such as /tmp, nobody can replace another user's files.
	isStickyDir := info.IsDir() && info.Mode()&fs.ModeSticky != 0
	switch {
	case belongsToAnotherUser(info):
		problem = fmt.Sprintf("%s belongs to another user; run chown root %s", path, text.Shell(path))
	case isWritableByOthers(info) && !isStickyDir:
		problem = fmt.Sprintf("%s is writable by other users; run chmod go-w %s", path, text.Shell(path))
	}
	return problem, "", nil
}

// inspectLink is inspect for a symbolic link. Its owner matters only in a sticky directory, where that user can replace it.
func inspectLink(path string, info fs.FileInfo) (problem, target string, err error) {
	dir, err := os.Lstat(filepath.Dir(path))
	if err != nil {
		return "", "", err
	}
	if belongsToAnotherUser(info) && isWritableByOthers(dir) {
		return fmt.Sprintf("%s belongs to another user; run chown -h root %s", path, text.Shell(path)), "", nil
	}
	target, err = os.Readlink(path)
	return "", target, err
}

func belongsToAnotherUser(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && st.Uid != 0 && int(st.Uid) != os.Geteuid()
}

func isWritableByOthers(info fs.FileInfo) bool { return info.Mode().Perm()&0o022 != 0 }
