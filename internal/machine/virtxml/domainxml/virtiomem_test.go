package domainxml

import (
	"fmt"
	"testing"

	"ftagent/internal/machine/virtxml/diskxml"
)

// withMemoryDevice returns a guest with 128 MiB and a memory device of 32 GiB, as libvirt describes it.
func withMemoryDevice(model, target string) string {
	return fmt.Sprintf(`<domain type='kvm'><name>web</name><uuid>0b3c7a52-6d1e-4f7a-9c55-2a8e1d4b6f90</uuid>
<memory unit='KiB'>33685504</memory><vcpu>1</vcpu><os><type>hvm</type></os>
<devices><memory model='%s'><target><size unit='KiB'>33554432</size><node>0</node>%s</target></memory></devices></domain>`, model, target)
}

func TestVirtioMemCountsWithWhatTheGuestCanUse(t *testing.T) {
	tests := []struct {
		name, model, target string
		want                int64
	}{
		{name: "nothing requested", model: "virtio-mem", target: "<requested unit='KiB'>0</requested>", want: 128},
		{name: "growing", model: "virtio-mem", target: "<requested unit='GiB'>2</requested><current unit='KiB'>1048576</current>", want: 2176},
		{name: "not given back yet", model: "virtio-mem", target: "<requested unit='KiB'>0</requested><current unit='KiB'>1048576</current>", want: 1152},
		{name: "a DIMM", model: "dimm", want: 32896},
	}
	for _, test := range tests {
		definition := withMemoryDevice(test.model, test.target)
		d, err := Summarize(definition)
		if err != nil || d.MemoryMiB != test.want {
			t.Errorf("%s: the guest counts as %d MiB (%v), want %d", test.name, d.MemoryMiB, err, test.want)
		}
		needs, err := Needs(definition, diskxml.Storage{})
		if err != nil || needs.MemoryMiB != test.want {
			t.Errorf("%s: a move needs %d MiB (%v), want %d", test.name, needs.MemoryMiB, err, test.want)
		}
	}
}
