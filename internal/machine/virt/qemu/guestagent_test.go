package qemu

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/virt/daemon"
	. "ftagent/internal/machine/virt/virttest"
)

func TestAskGuestAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const procAgentCommand = ProcOfQEMU + 3
		var asked string
		d := Migrating(nil)
		d.Set(procAgentCommand, func(args []byte) Reply {
			asked = string(args)
			if strings.Contains(asked, "guest-exec-status") {
				return Reply{Code: 86, Message: "Guest agent is not responding: QEMU guest agent is not connected"}
			}
			return Reply{Payload: Str(U32(nil, 1), `{"return":{"pid":7}}`)}
		})
		c := start(t, d)
		var is struct{ PID int }
		if err := c.AskGuestAgent(t.Context(), UUIDN(1), "guest-exec", map[string]any{"path": "/bin/true"}, &is); err != nil || is.PID != 7 {
			t.Errorf("%+v, %v", is, err)
		}
		if want := `{"execute":"guest-exec","arguments":{"path":"/bin/true"}}`; !strings.Contains(asked, want) {
			t.Errorf("asked %q, want %s", asked, want)
		}
		no := new(daemon.Error)
		if err := c.AskGuestAgent(t.Context(), UUIDN(1), "guest-exec-status", nil, nil); !errors.As(err, &no) || !strings.Contains(err.Error(), "is not connected") {
			t.Errorf("%v: want libvirt's words", err)
		}
	})
}

func TestPingGuestAgent(t *testing.T) {
	for name, tt := range map[string]struct {
		is             Reply
		answers, fails bool
	}{
		"it answers":        {is: Reply{Payload: Str(U32(nil, 1), `{"return":{}}`)}, answers: true},
		"it is silent":      {is: Reply{Code: 86, Message: "Guest agent is not responding"}},
		"there is no agent": {is: Reply{Code: 74, Message: "QEMU guest agent is not configured"}, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := Migrating(nil)
			d.Set(ProcOfQEMU+3, func([]byte) Reply { return tt.is })
			if answers, err := start(t, d).PingGuestAgent(t.Context(), UUIDN(1)); answers != tt.answers || (err != nil) != tt.fails {
				t.Errorf("%s: got %v, %v", name, answers, err)
			}
		})
	}
}

// libvirt's wait for guest-sync is as long as the default limit of a call, whatever limit the command has.
func TestASilentGuestAgentIsNotTakenForASilentLibvirt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		d.Set(ProcOfQEMU+3, func([]byte) Reply {
			time.Sleep(10 * time.Second)
			return Reply{Code: 86, Message: "Guest agent is not responding: Guest agent not available for now"}
		})
		if answers, err := start(t, d).PingGuestAgent(t.Context(), UUIDN(1)); answers || err != nil {
			t.Errorf("got %v, %v; want a guest that is silent", answers, err)
		}
	})
}
