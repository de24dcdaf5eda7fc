package qemusim

import (
	"fmt"
	"strconv"
	"strings"
)

// ports simulates the I/O ports through which the PCI configuration of a q35 machine is accessed. There is one device
// with one register.
type ports struct {
	chosen uint32
	rcba   uint32 // the root complex's registers: their memory address, and in bit 0 whether they are mapped
}

// command answers "i /xw PORT" and "o /w PORT VALUE".
func (p *ports) command(line string) string {
	f := strings.Fields(line)
	var n []uint32
	for _, text := range f[2:] {
		v, err := strconv.ParseUint(text, 0, 32)
		if err != nil {
			return "invalid char in expression\r\n"
		}
		n = append(n, uint32(v))
	}
	switch {
	case f[0] == "o" && n[0] == 0xcf8:
		p.chosen = n[1]
	case f[0] == "o" && p.chosen == 0x8000f8f0:
		p.rcba = n[1]
	case f[0] == "i":
		value := map[uint32]uint32{0x8000f800: 0x29188086, 0x8000f8f0: p.rcba}[p.chosen]
		if n[0] == 0xcf8 {
			value = p.chosen
		}
		return fmt.Sprintf("portl[%#04x] = %#010x\r\n", n[0], value)
	}
	return ""
}

// RootComplex reports whether the registers of the root complex are mapped, and whether the register that the guest had
// selected is still selected.
func (q *QEMU) RootComplex() (mapped, chosen bool) {
	return q.ports.rcba&1 != 0, q.ports.chosen == guestsChoice
}

// guestsChoice is a register that the guest has selected and is about to read.
const guestsChoice = 0x800400dc
