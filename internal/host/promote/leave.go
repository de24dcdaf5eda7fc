package promote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/program"
)

// MoveCheck runs the operator's program to ask a clustered application whether one of its guests may be moved. The guests of
// such an application form a "group". For example, the application's own leader should stay where it is, because a migration
// pauses it.
type MoveCheck struct {
	Host ft.HostID
	// Programs is the directory with the programs. Each is named after its group, and the one named default serves all other
	// groups.
	Programs string
	// InGuest is a program that the QEMU guest agent runs in the guest if Programs has none for the group. It may be empty. If
	// it is set, Guests is required.
	InGuest string
	Guests  GuestAgent
	Timeout time.Duration
}

// Check returns a *ft.Refusal if a guest must not be moved to the host to, which is the case if its program fails or cannot be
// run. A guest that is in no group, or whose group has no program, may always be moved.
func (l *MoveCheck) Check(ctx context.Context, g ft.Guest, to ft.HostID) error {
	if g.Group == nil {
		return nil
	}
	method, err := methodFor(g.Group.Name, l.Programs, l.InGuest, l.Guests)
	if err == nil && method == (Method{}) {
		return nil
	}
	output := ""
	if err == nil {
		runCtx, cancel := context.WithTimeout(ctx, l.Timeout)
		defer cancel()
		env := []string{"FTAGENT_GROUP=" + g.Group.Name, "FTAGENT_GUEST=" + g.Name, "FTAGENT_UUID=" + g.UUID, "FTAGENT_HOST=" + string(l.Host), "FTAGENT_TO=" + string(to)}
		output, err = command{method: method, env: env, guests: l.Guests, uuid: g.UUID}.run(runCtx)
		if errors.Is(runCtx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("no answer within %v (group.timeout)", l.Timeout)
		}
	}
	if err == nil {
		return nil
	}
	why := err.Error()
	if last := program.LastLine(output); last != "" {
		why = last
	}
	text := fmt.Sprintf("%s of group %s stays on %s for now: %s", g.Name, g.Group.Name, l.Host, why)
	if method != (Method{}) {
		text += fmt.Sprintf(" (%v)", method)
	}
	return &ft.Refusal{Code: ft.RefusedMember, Detail: text}
}

// All returns the names of the usable programs on this host, so that hosts can be compared, and an error text for each unusable
// one.
func (l *MoveCheck) All() (names, problems []string) { return programs(l.Programs, l.InGuest) }
