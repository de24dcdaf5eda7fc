package protect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/qmp"
)

// Monitor is the QMP monitor of one QEMU, through libvirt (virDomainQemuMonitorCommand). args and reply may be nil. A
// *qmp.Error means that QEMU refused the command. After any other error it is unknown whether the command was carried
// out. libvirt carries out `cont` itself (virDomainResume), so the guest also gets its interfaces and its leases.
type Monitor interface {
	QMP(ctx context.Context, command string, args, reply any) error
}

// args are the arguments of a command.
type args map[string]any

// qemu is a monitor with some helpers.
type qemu struct{ m Monitor }

func (q qemu) do(ctx context.Context, command string, a args) error {
	return q.m.QMP(ctx, command, orNil(a), nil)
}

// may runs a command and ignores a refusal by QEMU. It is for removing things that may not exist.
func (q qemu) may(ctx context.Context, command string, a args) error {
	err := q.do(ctx, command, a)
	if no := new(qmp.Error); errors.As(err, &no) {
		return nil
	}
	return err
}

// once runs a command that an agent may already have sent before it was restarted.
func (q qemu) once(ctx context.Context, command string, a args) error {
	err := q.do(ctx, command, a)
	if isAgain(err) {
		return nil
	}
	return err
}

// isAgain reports whether QEMU refuses a command because it was already given.
func isAgain(err error) bool {
	no := new(qmp.Error)
	return errors.As(err, &no) && strings.Contains(no.Desc, "already")
}

// enable turns QEMU's next migration into COLO. QEMU 11.1 and later require a return path for that, and say so. In
// earlier versions a return path breaks COLO.
func (q qemu) enable(ctx context.Context) error {
	err := q.capabilities(ctx, true, false)
	if no := new(qmp.Error); errors.As(err, &no) && strings.Contains(no.Desc, "return-path") {
		return q.capabilities(ctx, true, true)
	}
	return err
}

// disable undoes enable. Otherwise an ordinary migration of the guest would become COLO later, and libvirt does not
// know about that.
func (q qemu) disable(ctx context.Context) error { return q.capabilities(ctx, false, false) }

func (q qemu) capabilities(ctx context.Context, colo, returnPath bool) error {
	return q.do(ctx, "migrate-set-capabilities", args{"capabilities": []args{
		{"capability": "x-colo", "state": colo}, {"capability": "return-path", "state": returnPath},
	}})
}

func orNil(a args) any {
	if a == nil {
		return nil
	}
	return a
}

// lookEvery is the polling interval for things that QEMU sends no events for. It is short, because a pair is
// unprotected meanwhile.
const lookEvery = 3 * time.Millisecond

// until polls until done returns true or an error, or ctx ends.
func until(ctx context.Context, what string, done func(context.Context) (bool, error)) error {
	for {
		ok, err := done(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if ok {
			return nil
		}
		if err := clock.Sleep(ctx, lookEvery); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

// State is what QEMU reports about itself.
type State struct {
	Run     string // query-status: running, paused, inmigrate, colo, ...
	Running bool
	Mode    string // query-colo-status: none, primary, secondary
	Migrate string // query-migrate: empty, setup, active, colo, completed, failed, ...
	Error   string // of the last outgoing migration
	// Generation is that of the copy that Mode is about. It is set for the primary of a mirrored guest only.
	Generation int
	// Joined is the newest copy that the primary of a mirrored guest writes to. The metadata may not name it yet.
	Joined int
}

// Ask queries QEMU's state. This takes three queries and a few milliseconds.
func Ask(ctx context.Context, m Monitor) (State, error) {
	var run struct {
		Status  string `json:"status"`
		Running bool   `json:"running"`
	}
	var colo struct {
		Mode string `json:"mode"`
	}
	var migrate struct {
		Status string `json:"status"`
		Error  string `json:"error-desc"`
	}
	for _, ask := range []struct {
		command string
		reply   any
	}{{"query-status", &run}, {"query-colo-status", &colo}, {"query-migrate", &migrate}} {
		switch err := m.QMP(ctx, ask.command, nil, ask.reply); {
		case ask.reply == &colo && isUnknownCommand(err): // this QEMU was built without COLO
			colo.Mode = "none"
		case err != nil:
			return State{}, err
		}
	}
	return State{Run: run.Status, Running: run.Running, Mode: colo.Mode, Migrate: migrate.Status, Error: migrate.Error}, nil
}
