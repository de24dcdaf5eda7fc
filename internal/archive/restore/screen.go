package restore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"ftagent/internal/base/opensslenc"
	"ftagent/internal/monitor/bootlog"
)

// screenshot returns the guest's screen as PNG. If the guest has an encrypted disk, the PNG is encrypted with the same
// passphrase, and the screen's content is never written to an unencrypted file.
func (g Restored) screenshot(ctx context.Context) ([]byte, error) {
	if g.passphrase == "" {
		return g.screenThroughFile(ctx)
	}
	passphrase, err := os.ReadFile(g.passphrase)
	if err != nil {
		return nil, err
	}
	screen, err := g.screenThroughMemory(ctx)
	if err != nil {
		return nil, err
	}
	return opensslenc.Encrypt(screen, passphrase)
}

func (g Restored) screenThroughFile(ctx context.Context) ([]byte, error) {
	file := g.file("screen")
	if _, err := virsh(ctx, "screenshot", g.UUID, file); err != nil {
		return nil, err
	}
	screen, err := os.ReadFile(file)
	if err != nil || bytes.HasPrefix(screen, []byte("\x89PNG")) {
		return screen, err
	}
	return bootlog.ToPNG(screen)
}

// screenThroughMemory makes QEMU write the screenshot to a file in memory, because virsh screenshot uses a temporary file on
// disk. A pipe does not work, because QEMU truncates the file.
func (g Restored) screenThroughMemory(ctx context.Context) ([]byte, error) {
	fd, err := unix.MemfdCreate("screen", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("in-memory file: %w", err)
	}
	memory := os.NewFile(uintptr(fd), "screen")
	defer func() { _ = memory.Close() }() // only frees memory
	// QEMU accepts a descriptor only if it was opened in the mode that QEMU would have used.
	writeOnly, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", fd), os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = writeOnly.Close() }() // only frees memory

	const set = 1000 // libvirt numbers its own sets from 0
	add := fmt.Sprintf(`{"execute":"add-fd","arguments":{"fdset-id":%d}}`, set)
	if _, err := virshWithFiles(ctx, []*os.File{writeOnly}, "qemu-monitor-command", g.UUID, "--pass-fds", "3", "--return-value", add); err != nil {
		return nil, err
	}
	dump := fmt.Sprintf(`{"execute":"screendump","arguments":{"filename":"/dev/fdset/%d"}}`, set)
	if _, err := virsh(ctx, "qemu-monitor-command", g.UUID, "--return-value", dump); err != nil {
		return nil, err
	}
	ppm, err := io.ReadAll(io.LimitReader(memory, bootlog.ScreenBytes))
	if err != nil {
		return nil, err
	}
	return bootlog.ToPNG(ppm)
}
