package editor

import (
	"testing"

	"ftagent/internal/ft"
)

func TestTheSizeOfADefinition(t *testing.T) {
	const start = `<domain><name>web</name><uuid>u</uuid><memory unit="GiB">3</memory><vcpu current="2">8</vcpu>`
	for rest, want := range map[string]ft.Compute{
		`<currentMemory unit="GiB">1</currentMemory></domain>`: {CPU: 2, MemoryMiB: 3072},
		`<memoryBacking><hugepages/></memoryBacking></domain>`: {CPU: 2},
	} {
		if got, err := plainEditor.SizeOf(start + rest); err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", rest, got, err, want)
		}
	}
}
