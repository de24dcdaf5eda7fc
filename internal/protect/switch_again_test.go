package protect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// lateOnce is a hypervisor whose QEMU does not answer one blockdev-del in time.
type lateOnce struct {
	Hypervisor
	done *bool
}

type lateSession struct {
	Session
	done *bool
}

func (h lateOnce) OpenSession(ctx context.Context, uuid string) (Session, error) {
	s, err := h.Hypervisor.OpenSession(ctx, uuid)
	return lateSession{s, h.done}, err
}

func (s lateSession) QMP(ctx context.Context, command string, in, out any) error {
	if command == "blockdev-del" && !*s.done {
		*s.done = true
		return errors.New("no answer within 5s")
	}
	return s.Session.QMP(ctx, command, in, out)
}

// The old host's agent is stopped just after the guest has continued on the new host. Asked again, it gets no answer to one
// command. It must not resume the old QEMU beside the new one.
func TestSwitchIsAskedAgainAndOneAnswerIsLate(t *testing.T) {
	for name, shape := range map[string]qemusim.Definition{"copied disks": mirrorShapes["by vhost, several disks"], "a shared disk": onShared(1)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, shape)
				w.Shared = map[string]bool{lunImage: true}
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				ctx, kill := context.WithCancel(t.Context())
				defer kill()
				r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation, To: "x"}
				first := w.engine(t, "p")
				receive := first.o.Receive
				first.o.Receive = func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
					there, err := receive(ctx, at, a)
					if a.Back != nil { // the guest runs there; this agent ends before it hears that
						kill()
						return wire.SwitchoverTarget{}, ctx.Err()
					}
					return there, err
				}
				if err := first.Switch(ctx, r); !errors.Is(err, context.Canceled) {
					t.Fatalf("first attempt: %v, want it interrupted", err)
				}

				e := w.engine(t, "p")
				e.o.Hypervisor = lateOnce{e.o.Hypervisor, new(bool)}
				if err := e.Switch(t.Context(), r); errors.As(err, new(*ft.Refusal)) {
					t.Errorf("second attempt: %v: a refusal says that the guest stays", err)
				}
				if runs := w.runs(); len(runs) != 1 || runs[0] != "x" {
					t.Errorf("the guest runs on %v, want x", runs)
				}
				if !w.hosts["x"].qemu().Replicated(w.hosts["p"].qemu()) {
					t.Error("the guest does not write to its old disks")
				}
			})
		})
	}
}
