package doctor_test

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
)

func TestWhatQEMUsKeyOpens(t *testing.T) {
	for _, tt := range []struct {
		name       string
		keys       *wire.KeyFacts
		code, says string
	}{
		{name: "its own", keys: &wire.KeyFacts{}},
		{name: "the host's", keys: &wire.KeyFacts{Exposed: []string{"/etc/pki/qemu/client-key.pem"}}, code: "qemu-key", says: "on host-b: /etc/pki/qemu/client-key.pem run ftctl ca rotate"},
		{name: "the old one is still valid", keys: &wire.KeyFacts{Replacing: "it still trusts the old CA"}, code: "old-keys", says: "host-b: it still trusts the old CA"},
	} {
		r := six()
		c := r.Hosts[1].Checkup
		c.Keys, c.Files = tt.keys, append(c.Files, wire.FileFact{Kind: "qemu", Path: "/etc/pki/qemu/client-cert.pem"})
		got := slices.DeleteFunc(doctor.Examine(r), func(f doctor.Finding) bool { return f.Severity < doctor.Warning })
		if len(got) != min(len(tt.code), 1) || len(got) == 1 && (got[0].Code != tt.code || !strings.Contains(got[0].What+" "+got[0].Do, tt.says)) {
			t.Errorf("%s: got %+v, want %s: %q", tt.name, got, tt.code, tt.says)
		}
	}
}
