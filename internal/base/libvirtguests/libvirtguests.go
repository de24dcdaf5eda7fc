// Package libvirtguests reads the settings of libvirt-guests, the systemd service that saves or shuts down the guests when the
// host shuts down, and starts them again at boot.
package libvirtguests

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"strings"
)

// Unit is the name of the service.
const Unit = "libvirt-guests.service"

// scripts lists the paths at which distributions install the service's script.
var scripts = []string{
	"usr/libexec/libvirt-guests.sh", "usr/lib/libvirt/libvirt-guests.sh", "usr/lib64/libvirt/libvirt-guests.sh", "usr/local/libexec/libvirt-guests.sh",
}

var (
	// assignment matches a shell assignment of the form NAME=value. sourced matches the line in which the libvirt-guests script
	// sources its settings file.
	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?(\w+)=["']?([^"'\s;]*)`)
	sourced    = regexp.MustCompile(`(?m)(?:^|&&)[ \t]*\.[ \t]+(\S*/libvirt-guests)"?[ \t]*$`)
)

// Settings returns the path of the service's settings file, which need not exist, and the settings that are in effect. The
// defaults and the path differ between distributions, so both are read from the service's script. The path is empty if the
// service is not installed, or if its settings cannot be read.
func Settings(root fs.FS) (file string, settings map[string]string) {
	for _, name := range scripts {
		script, _ := fs.ReadFile(root, name) // most of these paths do not exist
		at := sourced.FindSubmatchIndex(script)
		if at == nil {
			continue
		}
		settings = assignments(script[:at[0]])
		file = os.Expand(strings.ReplaceAll(string(script[at[2]:at[3]]), `"`, ""), func(name string) string { return settings[name] })
		content, err := fs.ReadFile(root, strings.TrimPrefix(path.Clean(file), "/"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		maps.Copy(settings, assignments(content))
		return file, settings
	}
	return "", nil
}

// assignments returns the last value that a shell script assigns to each variable.
func assignments(script []byte) map[string]string {
	set := map[string]string{}
	for _, m := range assignment.FindAllSubmatch(script, -1) {
		set[string(m[1])] = string(m[2])
	}
	return set
}
