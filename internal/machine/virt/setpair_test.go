package virt

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/metadata"
)

func TestSetPair(t *testing.T) {
	const (
		procIsActive, procIsPersistent, procSetMetadata = 150, 151, 264
		live, config                                    = 1, 2
	)
	colo := `<domain><name>g</name><uuid>x</uuid><metadata><p:pair xmlns:p='` + metadata.PairNamespace + `' name='p' role='primary' mechanism='colo' generation='3'/></metadata></domain>`
	noJob := Reply{Payload: U32(U32(nil, 0), 0)}
	pair := &ft.PairMetadata{Name: "p", Role: ft.RoleSecondary}
	tests := []struct {
		name               string
		doc                string
		active, persistent uint32
		job, answer        Reply
		pair               *ft.PairMetadata
		flags              byte
		err                error
		text               string
	}{
		{name: "active", active: 1, persistent: 1, job: noJob, pair: pair, flags: live | config},
		{name: "shut off", persistent: 1, job: Reply{Code: 55}, pair: pair, flags: config},
		{name: "transient", active: 1, job: noJob, pair: pair, flags: live},
		{name: "removed", active: 1, persistent: 1, job: noJob, flags: live | config},
		{name: "nothing to remove", persistent: 1, job: noJob, answer: Reply{Code: 80}, flags: config},
		{name: "leaves", active: 1, job: Reply{Payload: IntParam(U32(U32(nil, 2), 1), "operation", 5)}, pair: pair, err: ErrMoving},
		{name: "comes", active: 1, job: Reply{Code: 84}, pair: pair, err: ErrMoving},
		{name: "colo", doc: colo, persistent: 1, job: noJob, pair: pair, text: "the state of its protection"},
		{name: "no answer", persistent: 1, job: noJob, answer: Reply{Hang: true}, pair: pair, flags: config, err: driver.ErrNoAnswer, text: "did not answer within 5s: set the metadata"},
		{name: "not a pair", job: noJob, pair: &ft.PairMetadata{Name: "p"}, text: "is not a valid role"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := Migrating(nil)
				doc := tt.doc
				if doc == "" {
					doc = SmallGuest("g", 1)
				}
				d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
				d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, tt.active)} })
				d.Set(procIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, tt.persistent)} })
				d.Set(ProcGetJobStats, func([]byte) Reply { return tt.job })
				var args []byte
				d.Set(procSetMetadata, func(a []byte) Reply { args = a; return tt.answer })
				c := start(t, d)
				err := c.SetPair(t.Context(), UUIDN(1), tt.pair)
				if tt.err == nil && tt.text == "" {
					if err != nil {
						t.Fatal(err)
					}
				} else if err == nil || (tt.err != nil && !errors.Is(err, tt.err)) || !strings.Contains(err.Error(), tt.text) {
					t.Errorf("got %v; want %v, %q", err, tt.err, tt.text)
				}
				synctest.Wait() // the fake may still be working
				if (args == nil) != (tt.flags == 0) {
					t.Fatalf("metadata set: %v", args != nil)
				}
				if args != nil && args[len(args)-1] != tt.flags {
					t.Errorf("flags: got %d, want %d", args[len(args)-1], tt.flags)
				}
				if wrote := strings.Contains(string(args), `role="secondary"`); args != nil && wrote != (tt.pair != nil) {
					t.Errorf("wrote the pair: %v", wrote)
				}
			})
		})
	}
}
