package rollback

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/machine/virt"
)

const (
	guestUUID   = "11111111-2222-4333-8444-555555555555"
	archiveName = "far"
	mainPool    = "/nonexistent/main"
	sparePool   = "/nonexistent/spare"
)

// world is a running, protected guest with its host's Restorer and an archive, in virtual time.
type world struct {
	*fakeHost
	archive  *fakeArchive
	restorer *Restorer
	changed  chan struct{}
	// overcommit is set in each request.
	overcommit bool
	stopAgent  func()
}

func inWorld(t *testing.T, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		client, err := virt.New(virt.Options{Socket: "/nonexistent/socket", Log: zerolog.Nop()})
		must(t, err)
		files := &statefile.Memory{}
		copyStates, err := copystate.Open(files, "host-a", zerolog.Nop())
		must(t, err)
		h := &fakeHost{Client: client, t: t, copyStates: copyStates, running: true, replicasAreCurrent: true, files: map[string]*file{}, pools: map[string]int{mainPool: 100}}
		w := &world{fakeHost: h, archive: &fakeArchive{host: h}, changed: make(chan struct{}, 1)}
		reverseConns := &stream.ReverseConns{}
		w.startAgent(Options{Host: "host-a", Libvirt: h, Open: h.open, Ownership: h, CopyStates: copyStates, Archives: reverseConns, Files: files, Changed: w.signal, Log: zerolog.Nop()})
		go w.archive.keepLines(t.Context(), reverseConns)
		test(w)
	})
}

func (w *world) startAgent(o Options) {
	restorer := New(o)
	w.restorer = restorer
	agent := clock.Start(w.t.Context(), func(ctx context.Context) { _ = restorer.Run(ctx) }) // It never fails.
	w.stopAgent = func() { agent.Stop() }
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (w *world) signal() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func imagePath(name string) string { return mainPool + "/" + name + ".qcow2" }

// diskXML returns a disk whose image has a name. An empty serial number is left out.
func diskXML(target, name, serial string) string {
	if serial != "" {
		serial = "<serial>" + serial + "</serial>"
	}
	return fmt.Sprintf(`<disk type="file" device="disk"><driver name="qemu" type="qcow2"/><source file="%s"/><target dev="%s" bus="virtio"/>%s</disk>`,
		imagePath(name), target, serial)
}

func (w *world) define(devices ...string) {
	w.definition = `<domain type="kvm"><name>db</name><uuid>` + guestUUID + `</uuid><os><type arch="x86_64" machine="pc-q35-7.2">hvm</type></os>` +
		`<devices>` + strings.Join(devices, "") + `</devices></domain>`
}

// write gives an image a new content, as its guest would.
func (w *world) write(name, letters string) {
	w.locked(func() {
		if w.files[imagePath(name)] == nil {
			w.files[imagePath(name)] = &file{content: contentOf("")}
		}
		f := w.files[imagePath(name)]
		for n, letter := range contentOf(letters) {
			if f.content[n] != letter {
				f.write(n, letter)
			}
		}
	})
}

// oneDisk gives the guest one disk, and returns a restore point of it.
func (w *world) oneDisk(letters string) (point int) {
	w.define(diskXML("vda", "root", ""))
	w.write("root", letters)
	return w.archive.takePoint()
}

func (w *world) request(do wire.RestoreAction, point int) wire.RestoreRequest {
	source := ft.RestoreSource{Archive: archiveName, UUID: guestUUID, Point: point}
	return wire.RestoreRequest{ID: rand.Text(), Do: do, Guest: "db", UUID: guestUUID, Host: "host-a", Source: source, ShutdownS: 1, Overcommit: w.overcommit}
}

// send returns when the host has done what a request asks for, or has given up.
func (w *world) send(do wire.RestoreAction, point int) ft.RestoreProgress {
	w.t.Helper()
	return w.submit(w.request(do, point))
}

func (w *world) submit(request wire.RestoreRequest) ft.RestoreProgress {
	w.t.Helper()
	must(w.t, w.restorer.Submit(w.t.Context(), request))
	for {
		if is := w.restorer.All()[0]; is.Halted || is.Stage == ft.RestoreReady || is.Stage == ft.RestoreDone {
			return is
		}
		<-w.changed
	}
}

func (w *world) mustSend(do wire.RestoreAction, point int) ft.RestoreProgress {
	w.t.Helper()
	return w.mustSubmit(w.request(do, point))
}

func (w *world) mustSubmit(request wire.RestoreRequest) ft.RestoreProgress {
	w.t.Helper()
	is := w.submit(request)
	if is.Halted {
		w.t.Fatalf("%s has failed: %s", request.Do, is.Error)
	}
	return is
}

func (w *world) rollBack(point int) ft.RestoreProgress {
	w.t.Helper()
	w.mustSend(wire.RestorePrepare, point)
	return w.mustSend(wire.RestoreFinish, point)
}

// preview returns the notes of a preview, and checks that it changes nothing.
func (w *world) preview(point int) (string, error) {
	w.t.Helper()
	state := func() string {
		_, points := w.archive.point(0)
		return fmt.Sprint(w.disks(), w.definition, slices.Sorted(maps.Keys(w.files)), points, w.stops, w.restorer.All())
	}
	before := state()
	preview, err := w.restorer.Preview(context.Background(), w.request(wire.RestorePrepare, point))
	if after := state(); after != before {
		w.t.Errorf("the preview has changed\n%s\nto\n%s", before, after)
	}
	return strings.Join(preview.Notes, "\n"), err
}

var serialElement = regexp.MustCompile(`(?s)<target dev="(\w+)"[^>]*>(?:</target>)?\s*<serial>(\w+)`)

// disks returns the name, the serial number and the content of each disk of the guest.
func (w *world) disks() string {
	serials := map[string]string{}
	for _, found := range serialElement.FindAllStringSubmatch(w.definition, -1) {
		serials[found[1]] = "/" + found[2]
	}
	var all []string
	for _, disk := range w.disksOf(w.definition) {
		all = append(all, fmt.Sprintf("%s%s=%v", disk.Target, serials[disk.Target], w.files[disk.Image].content))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// wantRunning checks that the guest runs with some disks.
func (w *world) wantRunning(disks string) {
	w.t.Helper()
	if got := w.disks(); got != disks || !w.running {
		w.t.Errorf("the guest has %s, want %s; it runs: %t", got, disks, w.running)
	}
}

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%q is missing from:\n%s", part, got)
		}
	}
}
