package libvirt

import (
	"os"
	"testing"

	"ftagent/internal/host/lease"
)

func TestTheHookEmptiesRunRecordsWithoutAnAgent(t *testing.T) {
	boot, err := lease.BootID()
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		record, operation, phase string
		isKept                   bool
	}{
		"a stop":                             {boot + " running\n", "release", "end", false},
		"a start with consent":               {boot + " running\n", "started", "begin", true},
		"a refused start after a boot":       {"earlier running\n", "release", "end", true},
		"a failed start after a power cut":   {boot + " interrupted\n", "release", "end", true},
		"a start that succeeds after a boot": {"earlier running\n", "started", "begin", false},
	} {
		h := newHost(t)
		own, other := h.root+"/var/lib/ftagent/"+lease.RunRecord("u-1"), h.root+"/var/lib/ftagent/"+lease.RunRecord("u-2")
		h.must(os.WriteFile(own, []byte(tt.record), 0o600), os.WriteFile(other, []byte(tt.record), 0o600))
		if text, code := h.call(domain(primaryTag), tt.operation, tt.phase); code != 0 {
			t.Fatalf("%s: exit %d: %s", name, code, text)
		}
		for file, isKept := range map[string]bool{own: tt.isKept, other: true} {
			if got, err := os.ReadFile(file); err != nil || (len(got) > 0) != isKept {
				t.Errorf("%s: %s has %q, %v; want it kept: %v", name, file, got, err, isKept)
			}
		}
	}
}
