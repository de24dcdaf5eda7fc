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
	"ftagent/internal/base/libvirtguests"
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

// autoShutdown matches a setting in qemu.conf with which libvirt itself shuts the guests down. libvirt does not allow
// libvirt-guests to be enabled as well.
var autoShutdown = regexp.MustCompile(`(?m)^\s*auto_shutdown_(try_save|try_shutdown|poweroff)\s*=\s*["'](all|persistent|transient)`)

// planGuestsService makes libvirt-guests shut the guests down one by one, and start none of them at boot. The service reads its
// settings each time it acts. It must never be restarted, because stopping it shuts down all guests.
func (p *preparation) planGuestsService(ctx context.Context) error {
	service, err := p.unit(ctx, libvirtguests.Unit)
	file, current := libvirtguests.Settings(os.DirFS(p.root()))
	if err != nil || !service.isUsable || file == "" {
		return err
	}
	var lines []string
	for _, line := range []string{"ON_BOOT=ignore", "ON_SHUTDOWN=shutdown", "PARALLEL_SHUTDOWN=0"} {
		if key, value, _ := strings.Cut(line, "="); current[key] != value {
			lines = append(lines, line)
		}
	}
	if len(lines) > 0 {
		p.add(func(context.Context) error { return p.setLines(file, lines...) },
			"set %s in %s, so that guests shut down with the host, and only those with autostart boot with it", strings.Join(lines, " "), file)
	}
	qemuSettings, _ := os.ReadFile(filepath.Join(p.root(), "etc/libvirt/qemu.conf")) // Without the file, the feature is off.
	if !service.isOn() && !autoShutdown.Match(qemuSettings) {
		p.add(func(ctx context.Context) error { return p.systemctl(ctx, "enable", "--now", libvirtguests.Unit) },
			"enable %s, which shuts the guests down before the host", libvirtguests.Unit)
	}
	return nil
}

// setLines writes lines of the form KEY=VALUE to a settings file. The file keeps its other lines and its mode, and a symbolic link
// to it stays a link.
func (p *preparation) setLines(file string, lines ...string) error {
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
	for _, line := range lines {
		content = withLine(content, line)
	}
	return atomicfile.Write(path, content, mode)
}

// withLine replaces every assignment to the key of a line with that line, or appends the line if there is none.
func withLine(content []byte, line string) []byte {
	key, _, _ := strings.Cut(line, "=")
	assignment := regexp.MustCompile(`(?m)^[ \t]*(export[ \t]+)?` + strings.TrimSpace(key) + `[ \t]*=[ \t]*[^\s;#]*`)
	if assignment.Match(content) {
		return assignment.ReplaceAllLiteral(content, []byte(line))
	}
	if len(content) > 0 && !bytes.HasSuffix(content, []byte("\n")) {
		content = append(content, '\n')
	}
	return append(content, line+"\n"...)
}
