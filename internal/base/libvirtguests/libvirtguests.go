// Package libvirtguests reads the settings of libvirt-guests, the systemd service that saves or shuts down the guests when the
// host shuts down, and starts them again at boot.
package libvirtguests

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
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
	assignment = regexp.MustCompile(`(?:^|[\s;])(\w+)=["']?([^"'\s;]*)`)
	sourced    = regexp.MustCompile(`(?m)(?:^|&&)[ \t]*\.[ \t]+(\S*/libvirt-guests)"?[ \t]*$`)
	comment    = regexp.MustCompile(`(?m)(?:^|[ \t])#.*`)
	// plainLine matches a line that only assigns constants. assigningLine matches a line that is empty or begins with an assignment.
	plainLine     = regexp.MustCompile(`^(?:\s*(?:export\s+)?\w+=(?:"[^"$\x60\\]*"|'[^']*'|[\w./:,+-]*)(?:\s*;|\s|$))+\s*$`)
	assigningLine = regexp.MustCompile(`^\s*(?:$|(?:export\s+)?\w+=)`)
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

// IsSurelySet reports whether a setting has the given value. It returns false if only a shell could tell, for example because the
// settings file has a condition or reads another file after it has set the value.
func IsSurelySet(root fs.FS, key, value string) bool {
	file, settings := Settings(root)
	if file == "" || settings[key] != value {
		return false
	}
	content, _ := fs.ReadFile(root, strings.TrimPrefix(path.Clean(file), "/")) // Without the file, the defaults apply.
	for _, line := range slices.Backward(strings.Split(string(comment.ReplaceAll(content, nil)), "\n")) {
		if strings.Contains(line, key) {
			return plainLine.MatchString(line)
		}
		if !assigningLine.MatchString(line) {
			return false
		}
	}
	return true
}

// Stopping returns the UUIDs of the guests that the service is shutting down or saving. The service writes them to a list before
// it stops the first one. A list from before the given time is ignored.
func Stopping(root fs.FS, since time.Time) (uuids []string) {
	_, settings := Settings(root)
	file := path.Join(".", cmp.Or(settings["localstatedir"], "/var"), "lib/libvirt/libvirt-guests")
	info, err := fs.Stat(root, file)
	if err != nil || info.ModTime().Before(since.Truncate(time.Second)) {
		return nil
	}
	list, _ := fs.ReadFile(root, file) // If the list cannot be read, no guest is known to be stopping.
	for line := range strings.Lines(string(list)) {
		_, guests, _ := strings.Cut(line, " ") // Each line begins with a URI.
		uuids = append(uuids, strings.Fields(guests)...)
	}
	return uuids
}

// assignments returns the last value that a shell script assigns to each variable.
func assignments(script []byte) map[string]string {
	set := map[string]string{}
	for _, m := range assignment.FindAllSubmatch(comment.ReplaceAll(script, nil), -1) {
		set[string(m[1])] = string(m[2])
	}
	return set
}
