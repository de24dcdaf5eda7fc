package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestAResyncByTheLogIsVerifiedWithoutASchedule(t *testing.T) {
	w := requiredWorld(t)
	w.with.Verify.Every = 0
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, func(g *ft.Guest) { g.Pair.Replication.LogResync = w.now.Unix() })
	w.want()
	w.after(logResyncVerifyDelay)
	w.want("verify web at host-e")
	w.verifies(&ft.Verification{Began: w.now, Ended: w.now.Add(time.Second), Replica: "host-b"})
	w.want()
	w.after(week)
	w.want()
}
