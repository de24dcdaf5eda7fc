package livemigrate

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

func TestTLSOnAQEMUThatCannotChangeItsKeySafely(t *testing.T) {
	const old, fixed = 10000003, 10001000
	for _, tt := range []struct {
		name         string
		qemu         uint64
		isExplicit   bool
		wanted, want ft.Migration
		wantWarning  string
	}{
		{name: "old", qemu: old, wanted: ft.Migration{TLS: true}, want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2}},
		{name: "more connections", qemu: old, wanted: ft.Migration{TLS: true, Connections: 4}, want: ft.Migration{TLS: true, TLSName: "dst", Connections: 4}},
		{name: "post-copy", qemu: old, wanted: ft.Migration{TLS: true, PostCopy: true}, want: ft.Migration{PostCopy: true}, wantWarning: "not encrypted"},
		{
			name: "post-copy with migration.tls", qemu: old, isExplicit: true, wanted: ft.Migration{TLS: true, PostCopy: true},
			want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2}, wantWarning: "post-copy is not used",
		},
		{
			name: "copied storage rules post-copy out", qemu: old, wanted: ft.Migration{TLS: true, PostCopy: true, CopyStorage: true},
			want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2, CopyStorage: true},
		},
		{name: "fixed", qemu: fixed, wanted: ft.Migration{TLS: true, PostCopy: true}, want: ft.Migration{TLS: true, TLSName: "dst", PostCopy: true}},
		{name: "without TLS", qemu: old, wanted: ft.Migration{PostCopy: true}, want: ft.Migration{PostCopy: true}},
	} {
		e, c := &Executor{o: Options{TLSIsDefault: !tt.isExplicit}}, &checks{}
		got := e.withEncryption(tt.wanted, "dst", tt.qemu)
		if diff := cmp.Diff(got, tt.want); diff != "" {
			t.Errorf("%s (-got +want):\n%s", tt.name, diff)
		}
		c.encryption(tt.wanted, got)
		if (len(c.list) > 0) != (tt.wantWarning != "") || len(c.list) > 0 && !strings.Contains(c.list[0].Text, tt.wantWarning) {
			t.Errorf("%s: the preflight says %+v, want %q", tt.name, c.list, tt.wantWarning)
		}
	}
}

// If the destination refuses post-copy, the migration has no reason left to be unencrypted.
func TestAMigrationWithoutItsPostCopyIsEncrypted(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.executor.o.Limits = Limits{Timeout: time.Minute}
		r.executor.o.Migration = ft.Migration{TLS: true, PostCopy: true}
		r.executor.o.TLSIsDefault = true
		r.hosts["dst"].Next(virtsim.Script{NoPostCopy: true})
		if s := r.take(t, order()); s.Phase != ft.OrderDone {
			t.Fatalf("status %+v, want done", s)
		}
		asked := r.hosts["src"].Asked()
		if last := asked[len(asked)-1]; !last.TLS || last.PostCopy || last.TLSName != "dst" {
			t.Errorf("got %+v, want TLS without post-copy", last)
		}
	})
}
