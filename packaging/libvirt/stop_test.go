package libvirt

import (
	"os"
	"testing"

	"ftagent/internal/host/lease"
)

func TestTheHookRecordsAStopWithoutAnAgent(t *testing.T) {
	h := newHost(t)
	own, other := h.root+"/var/lib/ftagent/"+lease.RunRecord("u-1"), h.root+"/var/lib/ftagent/"+lease.RunRecord("u-2")
	h.must(os.WriteFile(own, []byte("1 running\n"), 0o600), os.WriteFile(other, []byte("1 running\n"), 0o600))
	if text, code := h.call(domain(primaryTag), "release", "end"); code != 0 {
		t.Fatalf("exit %d: %s", code, text)
	}
	for file, want := range map[string]string{own: "", other: "1 running\n"} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v; want %q", file, got, err, want)
		}
	}
}
