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

// Args are the arguments of a command.
type Args map[string]any

// QEMU is a monitor with some helpers.
type QEMU struct{ Monitor Monitor }

func (q QEMU) Do(ctx context.Context, command string, a Args) error {
	return q.Monitor.QMP(ctx, command, orNil(a), nil)
}

// May runs a command and ignores a refusal by QEMU. It is for removing things that may not exist.
func (q QEMU) May(ctx context.Context, command string, a Args) error {
	err := q.Do(ctx, command, a)
	if no := new(qmp.Error); errors.As(err, &no) {
		return nil
	}
	return err
}

// Once runs a command that an agent may already have sent before it was restarted.
func (q QEMU) Once(ctx context.Context, command string, a Args) error {
	err := q.Do(ctx, command, a)
	if IsAgain(err) {
		return nil
	}
	return err
}

// IsAgain reports whether QEMU refuses a command because it was already given.
func IsAgain(err error) bool {
	no := new(qmp.Error)
	return errors.As(err, &no) && strings.Contains(no.Desc, "already")
}

func orNil(a Args) any {
	if a == nil {
		return nil
	}
	return a
}

// lookEvery is the polling interval for things that QEMU sends no events for. It is short, because a pair is
// unprotected meanwhile.
const lookEvery = 3 * time.Millisecond

// Until polls until done returns true or an error, or ctx ends.
func Until(ctx context.Context, what string, done func(context.Context) (bool, error)) error {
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
		case ask.reply == &colo && IsUnknownCommand(err): // this QEMU was built without COLO
			colo.Mode = "none"
		case err != nil:
			return State{}, err
		}
	}
	return State{Run: run.Status, Running: run.Running, Mode: colo.Mode, Migrate: migrate.Status, Error: migrate.Error}, nil
}
