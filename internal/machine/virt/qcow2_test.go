package virt

import "testing"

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
