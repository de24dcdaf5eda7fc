package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"ftagent/internal/base/atomicfile"
)

// These steps of a preparation change the settings files of libvirt.

// workers is the max_workers that a prepared libvirt has at least. A host that is cut off needs a worker thread for each mirrored
// guest that it pauses. libvirt creates a thread only when all others are busy, so a high limit costs nothing.
const workers = 512

// maxWorkers matches that setting. libvirt uses the first of several.
var maxWorkers = regexp.MustCompile(`(?m)^[ \t]*max_workers[ \t]*=[ \t]*(\d+)`)

// planWorkers raises max_workers in the file, and in the running daemon, which therefore needs no restart.
func (p *preparation) planWorkers(context.Context) error {
	daemon := p.kind.guestDaemon()
	file := "/etc/libvirt/" + daemon + ".conf"
	content, err := os.ReadFile(filepath.Join(p.root(), file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if match := maxWorkers.FindSubmatch(content); match != nil {
		if current, _ := strconv.Atoi(string(match[1])); current >= workers {
			return nil
		}
	}
	limit := strconv.Itoa(workers)
	raise := func(ctx context.Context) error {
		service, err := p.unit(ctx, daemon+".service")
		if err == nil && service.isActive {
			_, err = p.Run(ctx, "virt-admin", "--connect", daemon+":///system", "server-threadpool-set", daemon, "--max-workers", limit)
		}
		if err != nil {
			return err
		}
		return p.setLines(file, "max_workers = "+limit)
	}
	p.add(raise, "set max_workers = %d in %s, so that all mirrored guests can be paused at once", workers, file)
	return nil
}

// setLines writes lines of the form KEY = VALUE to one of libvirt's .conf files, which keeps its other lines.
func (p *preparation) setLines(file string, lines ...string) error {
	return p.editFile(file, func(content []byte) []byte {
		for _, line := range lines {
			content = withLine(content, line)
		}
		return content
	})
}

// editFile replaces the content of a file with the result of edit. The file keeps its mode, and a symbolic link to it stays a link.
func (p *preparation) editFile(file string, edit func(content []byte) []byte) error {
	path := filepath.Join(p.root(), file)
	target, _ := filepath.EvalSymlinks(path) // A file that does not exist is created.
	path = cmp.Or(target, path)
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	return atomicfile.Write(path, edit(content), mode)
}

// withLine replaces every assignment to the key of a line with that line, or appends the line if there is none.
func withLine(content []byte, line string) []byte {
	key, _, _ := strings.Cut(line, "=")
	assignment := regexp.MustCompile(`(?m)^[ \t]*` + strings.TrimSpace(key) + `[ \t]*=[ \t]*[^\s;#]*`)
	if assignment.Match(content) {
		return assignment.ReplaceAllLiteral(content, []byte(line))
	}
	if len(content) > 0 && !bytes.HasSuffix(content, []byte("\n")) {
		content = append(content, '\n')
	}
	return append(content, line+"\n"...)
}
