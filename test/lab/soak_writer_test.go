//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A soakGuest runs guest/writer.s, with what it has printed on all hosts. After a lost write, or on two hosts at once, it
// uses a number again. So no number may be acknowledged twice.
type soakGuest struct {
	*row

	mu       sync.Mutex
	consoles map[ft.HostID]*console
	acked    map[uint64]ft.HostID // where each record was acknowledged
	boots    int
	twice    int // in how many looks in a row it has run on several hosts
	wrong    error
}

// A console is the serial port of a guest on one host.
type console struct {
	read  int64
	rest  []byte // a line that has not ended yet
	acked int
}

func consoleOf(guest string) string { return "/var/log/libvirt/qemu/" + guest + ".console" }

// assembleWriter returns the path of the boot sector, which it makes in a directory.
func assembleWriter(dir string) (string, error) {
	object, sector := filepath.Join(dir, "writer.o"), filepath.Join(dir, "writer")
	if _, err := outputOf("as", "--32", "-o", object, "guest/writer.s"); err != nil {
		return "", err
	}
	_, err := outputOf("ld", "-m", "elf_i386", "-Ttext", "0x7c00", "--oformat", "binary", "-o", sector, object)
	return sector, err
}

// newSoakGuest starts one on a host, and has it start with that host.
func newSoakGuest(name string, at ft.HostID, bootSector string) (*soakGuest, error) {
	return newSoakGuestWith(name, at, bootSector, vda("qcow2"), "")
}

// newSoakGuestWith is newSoakGuest for any disk, and with more devices.
func newSoakGuestWith(name string, at ft.HostID, bootSector string, disk drive, devices string) (*soakGuest, error) {
	r := &row{name: name, host: at, disks: []*model{{drive: disk}}, shape: &shape{
		drives: []drive{disk}, devices: devices + "<serial type='file'><source path='" + consoleOf(name) + "' append='on'/></serial>",
	}}
	w := &soakGuest{row: r, consoles: map[ft.HostID]*console{}, acked: map[uint64]ft.HostID{}}
	for _, h := range hosts {
		w.consoles[h] = &console{}
	}
	image := outside(at, r.image(disk, disk.format))
	if _, err := outputOf("qemu-img", "convert", "-f", "raw", "-O", disk.format, bootSector, image); err != nil {
		return nil, err
	}
	if _, err := outputOf("qemu-img", "resize", image, "8M"); err != nil {
		return nil, err
	}
	if err := disk.encrypt(image); err != nil {
		return nil, err
	}
	doc, _ := plainXML(r) // it has no error
	// With the default policy it would get the first error of a disk that fails.
	doc = strings.Replace(doc, "<driver ", "<driver error_policy='stop' ", 1)
	return w, errors.Join(r.define(doc), r.do([]string{"autostart", name}, []string{"start", name}))
}

// watch looks until the test ends. A later look returns what it has found.
func (w *soakGuest) watch(t *testing.T) {
	var watcher sync.WaitGroup
	t.Cleanup(watcher.Wait)
	watcher.Go(func() {
		for ; t.Context().Err() == nil; <-time.After(200 * time.Millisecond) {
			_ = w.look()
		}
	})
}

// look reads what the guest has printed since the last look. It returns the first thing that was ever wrong.
func (w *soakGuest) look() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var runs []ft.HostID
	for _, h := range hosts {
		if news := w.consoles[h].news(outside(h, consoleOf(w.name))); len(news) > 0 {
			runs = append(runs, h)
			w.take(h, news)
		}
	}
	if w.twice++; len(runs) < 2 {
		w.twice = 0
	}
	if w.twice > 1 { // once is a change of hosts between two looks
		w.fail("it runs on %v at the same time", runs)
	}
	return w.wrong
}

// news returns what was added to the file.
func (c *console) news(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil // the guest was never there
	}
	defer f.Close()
	news, _ := io.ReadAll(io.NewSectionReader(f, c.read, 1<<20)) // the next look gets the rest
	c.read += int64(len(news))
	return news
}

var writerLine = regexp.MustCompile(`([BWLE])([0-9a-f]{8})\n`)

func (w *soakGuest) take(h ft.HostID, news []byte) {
	c := w.consoles[h]
	text := append(c.rest, bytes.ReplaceAll(news, []byte("."), nil)...)
	c.rest = text[bytes.LastIndexByte(text, '\n')+1:]
	for _, m := range writerLine.FindAllSubmatch(text, -1) {
		n, _ := strconv.ParseUint(string(m[2]), 16, 32) // eight digits
		switch m[1][0] {
		case 'B':
			w.boots++
		case 'W':
			if before, used := w.acked[n]; used {
				w.fail("write %d was acknowledged on %s, and again on %s: it was lost, or the guest ran twice", n, before, h)
			}
			w.acked[n] = h
			c.acked++
		case 'L':
			w.fail("on %s its disk lacks write %d, which was acknowledged", h, n)
		case 'E':
			w.fail("on %s it got an I/O error for write %d", h, n)
		}
	}
}

func (w *soakGuest) fail(format string, args ...any) {
	if w.wrong == nil {
		w.wrong = fmt.Errorf(w.name+": "+format, args...)
	}
}

// writes returns how many writes were acknowledged on a host.
func (w *soakGuest) writes(h ft.HostID) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.consoles[h].acked
}

// totals returns how many writes were acknowledged in all, and how often the guest has booted.
func (w *soakGuest) totals() (writes, boots int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked), w.boots
}
