package protect

import (
	"errors"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// A secondary that clients can hear becomes a primary without the leader, so that the guard halts it. No other secondary does.
func TestAnInterruptedPromotionIsFinished(t *testing.T) {
	for call, want := range map[string]ft.Role{
		"connect": ft.RoleSecondary, "x-colo-lost-heartbeat": ft.RolePrimary, "define": ft.RolePrimary, "set-pair": ft.RolePrimary,
	} {
		t.Run(call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
				if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				x := w.hosts["x"]
				x.Fail[call], x.qemu().Fail[call] = errors.New("libvirtd restarts"), "not now"
				r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: x.mark().Replication.Generation}
				if err := x.halves.Promote(t.Context(), r); err == nil {
					t.Fatal("the promotion was not interrupted")
				}
				clear(x.Fail)
				clear(x.qemu().Fail)
				if err := x.halves.Finish(t.Context(), guestUUID); err != nil || x.mark().Role != want {
					t.Errorf("it is a %v (%v), want a %v", x.mark().Role, err, want)
				}
			})
		})
	}
}
