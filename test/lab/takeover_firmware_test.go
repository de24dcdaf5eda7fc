//go:build lab

package lab

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The UEFI guests of the takeover test have a firmware of their own, which libvirt selects and QEMU maps like OVMF: one
// flash chip for the code, one for the variables. OVMF would compute for seconds at each boot, and change its variables
// in ways that the test cannot predict. This one programs one more byte at each boot, and halts.

// flashSize is that of each chip. So both lie in the code segment that a processor starts with, the variables at its start.
const flashSize = 32 << 10

const firmwareCode = "\x31\xdb" + //  xor bx, bx
	"\x2e\x80\x3f\xff" + // next: cmp byte [cs:bx], 0xff
	"\x74\x03" + //               je free
	"\x43" + //                   inc bx
	"\xeb\xf7" + //               jmp next
	"\x2e\xc6\x07\x10" + // free: mov byte [cs:bx], 0x10 ; the chip's command to program a byte
	"\x2e\xc6\x07\x42" + //       mov byte [cs:bx], 0x42
	"\x2e\xc6\x07\xff" + //       mov byte [cs:bx], 0xff ; its command to be readable again
	"\xf4\xeb\xfd" //       halt: hlt; jmp halt

const firmwareDescriptor = `{
  "description": "counts its boots", "interface-types": ["uefi"], "features": [], "tags": [],
  "targets": [{"architecture": "x86_64", "machines": ["pc-i440fx-*"]}],
  "mapping": {
    "device": "flash",
    "executable": {"filename": "/etc/qemu/counter-code.fd", "format": "raw"},
    "nvram-template": {"filename": "/etc/qemu/counter-vars.fd", "format": "raw"}
  }
}`

// installFirmware makes it the first choice of every host.
func installFirmware(t testing.TB) {
	t.Helper()
	erased := bytes.Repeat([]byte{0xff}, flashSize)
	code := bytes.Clone(erased)
	copy(code[flashSize-64:], firmwareCode)
	copy(code[flashSize-16:], "\xeb\xce") // the processor starts here: jump 48 bytes back
	from := filepath.Join(dir, "shared/qemu")
	if err := os.MkdirAll(from+"/firmware", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"counter-code.fd": code, "counter-vars.fd": erased, "firmware/00-counter.json": []byte(firmwareDescriptor)} {
		if err := os.WriteFile(filepath.Join(from, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range hosts {
		lab(t, "exec", string(h), "cp", "-r", "/run/lab/shared/qemu", "/etc")
	}
}

// changeVariables reboots a UEFI guest in the QEMU that it has.
func (r *row) changeVariables() error {
	if !r.shape.uefi {
		return nil
	}
	r.boots++
	if _, err := r.virsh("reset", r.name); err != nil {
		return err
	}
	return r.hasVariables()
}

// hasVariables waits until a UEFI guest sees a byte for each of its boots, on whichever host they were.
func (r *row) hasVariables() error {
	if !r.shape.uefi {
		return nil
	}
	return soon(func() error {
		out, err := r.virsh("qemu-monitor-command", r.name, "--hmp", "xp /32bx 0xffff0000")
		if err == nil && (strings.Count(out, " 0x42") != r.boots || strings.Count(out, " 0xff") != 32-r.boots) {
			err = fmt.Errorf("want the variables of %d boots on %s:\n%s", r.boots, r.host, out)
		}
		return err
	})
}
