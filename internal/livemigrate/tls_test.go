package livemigrate

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func TestAnEncryptedMigrationKeepsItsMemoryOffTheMainConnection(t *testing.T) {
	for _, tt := range []struct {
		name         string
		wanted, want ft.Migration
		wantWarning  string
	}{
		{name: "the defaults", wanted: ft.Migration{TLS: true}, want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2}},
		{name: "more connections", wanted: ft.Migration{TLS: true, Connections: 4}, want: ft.Migration{TLS: true, TLSName: "dst", Connections: 4}},
		{
			name: "post-copy", wanted: ft.Migration{TLS: true, PostCopy: true},
			want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2}, wantWarning: "post-copy is not used",
		},
		{
			name: "copied storage rules post-copy out", wanted: ft.Migration{TLS: true, PostCopy: true, CopyStorage: true},
			want: ft.Migration{TLS: true, TLSName: "dst", Connections: 2, CopyStorage: true},
		},
		{name: "without TLS", wanted: ft.Migration{PostCopy: true}, want: ft.Migration{PostCopy: true}},
	} {
		if diff := cmp.Diff(withEncryption(tt.wanted, "dst"), tt.want); diff != "" {
			t.Errorf("%s (-got +want):\n%s", tt.name, diff)
		}
		c := &checks{}
		c.encryption(tt.wanted)
		if (len(c.list) > 0) != (tt.wantWarning != "") || len(c.list) > 0 && !strings.Contains(c.list[0].Text, tt.wantWarning) {
			t.Errorf("%s: the preflight says %+v, want %q", tt.name, c.list, tt.wantWarning)
		}
	}
}

func TestPostCopyDoesNotCostAMigrationItsEncryption(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.executor.o.Limits = Limits{Timeout: time.Minute}
		r.executor.o.Migration = ft.Migration{TLS: true, PostCopy: true}
		if s := r.take(t, order()); s.Phase != ft.OrderDone {
			t.Fatalf("status %+v, want done", s)
		}
		asked := r.hosts["src"].Asked()
		if last := asked[len(asked)-1]; !last.TLS || last.PostCopy || last.TLSName != "dst" {
			t.Errorf("got %+v, want TLS without post-copy", last)
		}
	})
}
