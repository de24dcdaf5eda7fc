package address

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"ftagent/internal/base/text"
)

// Directory is a directory of address hooks. Each hook is named after its guest, and the one named default serves all other guests.
type Directory string

// InstalledHooks is the directory of a host's address hooks. It is not a setting, so that only root decides what runs as root.
const InstalledHooks Directory = "/etc/ftagent/address.d"

// Find returns the hook for a guest, or the zero Hook if there is none. It does not check whether the hook can be run, because the
// agent's sandbox may hide the target of a symbolic link. A guest whose own hook is unusable does not fall back to the default
// one, which might configure a different address.
func (d Directory) Find(guest string) Hook {
	names := []string{"default"}
	isFileName := filepath.IsLocal(guest) && guest == filepath.Base(guest) && guest != "."
	if isFileName { // This includes names that the helper refuses, so that their hooks fail visibly.
		names = []string{guest, "default"}
	}
	for _, name := range names {
		path := filepath.Join(string(d), name)
		info, err := os.Lstat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENAMETOOLONG):
			continue
		case errors.Is(err, fs.ErrPermission):
			return Hook{Program: string(d), LookupError: fmt.Sprintf("the agent cannot search the hooks' directory; run chmod 755 %s", text.Shell(string(d)))}
		case err != nil:
			return Hook{Program: string(d), LookupError: err.Error()}
		}
		if target, err := os.Stat(path); err == nil {
			info = target
		}
		version := fmt.Sprint(info.ModTime().UnixNano(), info.Size(), info.Mode())
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			version += fmt.Sprint(" ", st.Ino, st.Uid)
		}
		return Hook{Program: path, Version: version}
	}
	return Hook{}
}
