package storage

import (
	"encoding/binary"
	"testing"
)

func TestOnlyAHeaderThatQEMURefusesIsDamaged(t *testing.T) {
	header := func(version, features byte) []byte {
		h := make([]byte, sector)
		copy(h, qcow2Magic)
		h[7], h[79] = version, features
		return h
	}
	for name, tt := range map[string]struct {
		header  []byte
		damaged bool
	}{
		"sound":                     {header(3, 0), false},
		"not closed cleanly":        {header(3, 1), false},
		"version 2 has no features": {header(2, 2), false},
		"marked as corrupt":         {header(3, 2), true},
		"zeroes":                    {make([]byte, sector), true},
		"empty":                     {nil, true},
	} {
		if got := isDamagedHeader(tt.header); got != tt.damaged {
			t.Errorf("%s: damaged is %t", name, got)
		}
	}
}

func TestOnlyAPlainImageIsUpgraded(t *testing.T) {
	header := func(offset int, value uint32) []byte {
		first := append([]byte("QFI\xfb\x00\x00\x00\x02"), make([]byte, sector-8)...)
		binary.BigEndian.PutUint32(first[offset:], value)
		return first
	}
	if got := upgradedHeader(header(20, 16)); got == nil || got[7] != 3 || got[23] != 16 || got[99] != 4 || got[103] != 104 {
		t.Errorf("a plain image: %x", got)
	}
	for name, first := range map[string][]byte{
		"version 3": header(4, 3), "a backing file": header(12, 96), "encrypted": header(32, 1), "a snapshot": header(60, 1),
		"a header extension": header(72, 0xe2792aca), "not qcow2": header(0, 0), "cut short": header(20, 16)[:100],
	} {
		if upgradedHeader(first) != nil {
			t.Errorf("%s: upgraded", name)
		}
	}
}
