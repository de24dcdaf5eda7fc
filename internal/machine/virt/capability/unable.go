package capability

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virtxml/capsxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// This file finds out which kinds of protection (disk mirroring and COLO) a host cannot run. The result is an ft.Unable, which
// holds a reason for each unsupported kind, and is zero if the host supports both.
//
// QEMU's features depend on how it was built. For example, RHEL's QEMU contains the quorum block driver, but does not allow its
// use. libvirt's capabilities do not show this, and a host may have no guest whose monitor could be queried. The agent
// therefore runs the QEMU binary and parses its help output.

// minLibvirtVersion is the oldest libvirt version that supports mirrored guests and COLO pairs.
const minLibvirtVersion = 9000000

const (
	// helpTimeout is the time after which a QEMU that does not print its help is killed.
	helpTimeout = time.Minute
	// reportWaitTimeout is how long a host report waits for QEMU's help output. If QEMU is slower, a later report has the result.
	reportWaitTimeout = 250 * time.Millisecond
)

// emulators caches which kinds of protection the QEMU binaries of this host do not support.
type emulators struct {
	mu     sync.Mutex
	byPath map[string]*emulator // byPath holds the latest probe of each binary.
	// last is the latest result of Prober.unsupportedProtection.
	last ft.Unable
}

// emulator is the result of probing one version of a QEMU binary.
type emulator struct {
	file          os.FileInfo
	startedAt     time.Time
	done          chan struct{} // done is closed when the fields below are set.
	unable        ft.Unable
	hasUsableHelp bool // hasUsableHelp means that QEMU has printed usable help output.
}

// unsupportedProtection returns the kinds of protection that this host cannot run, given libvirt's version and capabilities. If the default
// QEMU is restricted, a QEMU that one of the host's guests uses counts instead, provided that it supports mirroring.
func (pr *Prober) unsupportedProtection(ctx context.Context, libVersion uint64, capabilities string, guests func() map[string]inventory.Entry) (u ft.Unable) {
	if libVersion < minLibvirtVersion {
		u = tooOld(libVersion)
	} else if u = pr.emulators.probe(ctx, capsxml.DefaultEmulator(capabilities), reportWaitTimeout); u != (ft.Unable{}) {
		for _, path := range guestEmulators(guests()) {
			if other := pr.emulators.probe(ctx, path, reportWaitTimeout); other.Mirror == "" && u != (ft.Unable{}) {
				u = other
			}
		}
	}
	pr.emulators.mu.Lock()
	defer pr.emulators.mu.Unlock()
	pr.emulators.last = u
	return u
}

func tooOld(lib uint64) ft.Unable {
	return ft.Unable{Mirror: fmt.Sprintf("its libvirt is %s, and %s or newer is needed", formatVersion(lib), formatVersion(minLibvirtVersion))}
}

// UnableFor returns the kinds of protection that this host cannot run with the QEMU binary of a guest. It reports no
// restriction if libvirt does not answer.
func (pr *Prober) UnableFor(ctx context.Context, uuid string) ft.Unable {
	var libVersion uint64
	var doc string
	err := pr.daemon.OnGuest(ctx, uuid, "QEMU of guest", pr.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) (err error) {
		if libVersion, err = lv.ConnectGetLibVersion(); err == nil {
			doc, err = lv.DomainGetXMLDesc(dom, 0)
		}
		return err
	})
	switch {
	case err != nil:
		return ft.Unable{}
	case libVersion < minLibvirtVersion:
		return tooOld(libVersion)
	}
	return pr.emulators.probe(ctx, domainxml.EmulatorOf(doc), pr.daemon.CallTimeout())
}

// lastUnable returns the last result of unsupportedProtection.
func (pr *Prober) lastUnable() ft.Unable {
	pr.emulators.mu.Lock()
	defer pr.emulators.mu.Unlock()
	return pr.emulators.last
}

// guestEmulators returns the QEMU binaries that some guests use.
func guestEmulators(guests map[string]inventory.Entry) (paths []string) {
	for _, known := range guests {
		if path := domainxml.EmulatorOf(known.XML); path != "" {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// probe returns the kinds of protection that a QEMU binary does not support, and reports no restriction while that is unknown.
// The binary runs in the background, and probe waits for it until maxWait has passed since its start. The result is cached
// until the file changes. A binary without usable output is tried again after helpTimeout.
func (all *emulators) probe(ctx context.Context, path string, maxWait time.Duration) ft.Unable {
	file, err := os.Stat(path)
	if err != nil {
		return ft.Unable{}
	}
	all.mu.Lock()
	e := all.byPath[path]
	if e == nil || e.isStale(file) {
		e = &emulator{file: file, startedAt: time.Now(), done: make(chan struct{})}
		if all.byPath == nil {
			all.byPath = map[string]*emulator{}
		}
		all.byPath[path] = e
		go e.run(context.WithoutCancel(ctx), path)
	}
	all.mu.Unlock()
	select {
	case <-e.done:
	case <-ctx.Done():
	case <-time.After(time.Until(e.startedAt.Add(maxWait))):
	}
	if !e.isDone() {
		return ft.Unable{}
	}
	return e.unable
}

func (e *emulator) isDone() bool {
	select {
	case <-e.done:
		return true
	default:
		return false
	}
}

// isStale reports whether the binary must be probed again. current describes its file.
func (e *emulator) isStale(current os.FileInfo) bool {
	if !e.isDone() {
		return false
	}
	changed := !os.SameFile(e.file, current) || !e.file.ModTime().Equal(current.ModTime())
	retryDue := !e.hasUsableHelp && time.Since(e.startedAt) > helpTimeout
	return changed || retryDue
}

func (e *emulator) run(ctx context.Context, path string) {
	defer close(e.done)
	ctx, cancel := context.WithTimeout(ctx, helpTimeout)
	defer cancel()
	help := func(about ...string) string {
		c := exec.CommandContext(ctx, path, append([]string{"-no-user-config", "-nodefaults", "-machine", "none", "-display", "none"}, about...)...)
		c.Env = []string{"PATH=/usr/bin:/bin", "LC_ALL=C"}
		c.Dir = "/"
		c.WaitDelay = time.Second
		out, _ := c.Output() // After printing its help, QEMU may exit with any status.
		return string(out)
	}
	e.unable, e.hasUsableHelp = parseHelp(path, help("-drive", "format=help"), help("-object", "help"))
}

// parseHelp evaluates QEMU's help output for block drivers and for objects. known is false if the output does not contain these
// lists.
func parseHelp(path, drivers, objects string) (u ft.Unable, known bool) {
	_, drivers, known = strings.Cut(drivers, "Supported formats:")
	if !known || !strings.Contains(objects, "iothread") {
		return u, false
	}
	drivers, _, _ = strings.Cut(drivers, "\n") // The next line lists the read-only drivers.
	writable := strings.Fields(drivers)
	for _, name := range []string{"nbd", "null-co"} {
		if !slices.Contains(writable, name) {
			return ft.Unable{Mirror: fmt.Sprintf("its QEMU (%s) does not allow the block driver %s", path, name)}, true
		}
	}
	// Mirroring runs qemu-io through the human monitor. Every QEMU that can be built without it lists its monitors as objects.
	if kinds := strings.Fields(objects); slices.Contains(kinds, "monitor-qmp") && !slices.Contains(kinds, "monitor-hmp") {
		return ft.Unable{Mirror: fmt.Sprintf("its QEMU (%s) was built without the human monitor", path)}, true
	}
	switch {
	case !slices.Contains(writable, "quorum"):
		u.COLO = fmt.Sprintf("its QEMU (%s) does not allow the block driver quorum", path)
	case !slices.Contains(writable, "replication"):
		u.COLO = fmt.Sprintf("its QEMU (%s) does not allow the block driver replication", path)
	case !slices.Contains(strings.Fields(objects), "colo-compare"):
		u.COLO = fmt.Sprintf("its QEMU (%s) was built without colo-compare", path)
	}
	return u, true
}
