package virt

import (
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltest"
)

func TestSetGroup(t *testing.T) {
	const procIsActive, procSetMetadata, both = 150, 264, 3
	noJob := Reply{Payload: U32(U32(nil, 0), 0)}
	for _, tt := range []struct {
		name string
		mark *ft.GroupMetadata
		job  Reply
		want string // the error
	}{
		{"set", xmltest.GroupMark, noJob, ""},
		{"removed", nil, noJob, ""},
		{"leaves", xmltest.GroupMark, Reply{Payload: IntParam(U32(U32(nil, 2), 1), "operation", 5)}, ErrMoving.Error()},
		{"no group", &ft.GroupMetadata{Name: "db", Keep: 1}, noJob, "0 members"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
				d.Set(ProcIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
				d.Set(ProcGetJobStats, func([]byte) Reply { return tt.job })
				var args []byte
				d.Set(procSetMetadata, func(a []byte) Reply { args = a; return Reply{} })
				err := start(t, d).SetGroup(t.Context(), UUIDN(1), tt.mark)
				synctest.Wait() // the fake may still be working
				if tt.want != "" {
					if err == nil || !strings.Contains(err.Error(), tt.want) || args != nil {
						t.Errorf("got %v, want %q; metadata set: %v", err, tt.want, args != nil)
					}
					return
				}
				if err != nil || args == nil || args[len(args)-1] != both || !strings.Contains(string(args), metadata.GroupNamespace) {
					t.Fatalf("got %v, set %q", err, args)
				}
				if wrote := strings.Contains(string(args), `<member uuid="u3">pg-3</member>`); wrote != (tt.mark != nil) {
					t.Errorf("wrote the group: %v", wrote)
				}
			})
		})
	}
}
