package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A guest is paused for a moment while its old pair or a backup ends. Protect waits for that, and refuses a guest that
// stays paused.
func TestAGuestThatPausesForAMomentIsProtected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(everyone)
		c.settled("a", 6)
		shop := ft.Guest{Name: "shop", UUID: uuidOf("shop"), State: ft.GuestPaused}
		host, ask := c.nodes["b"], c.nodes["a"].client
		host.Start(shop)
		c.awaitReported("shop")
		protect := func() error {
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: ft.MechanismCOLO})
			return err
		}
		if err := protect(); err == nil || !strings.Contains(err.Error(), "is paused") {
			t.Errorf("it stays paused: %v", err)
		}
		time.AfterFunc(time.Second, func() {
			shop.State = ft.GuestRunning
			host.Start(shop)
		})
		if err := protect(); err != nil {
			t.Errorf("it runs again after a second: %v", err)
		}
	})
}

// unprotectedDB returns the guest db without protection, in the given state.
func unprotectedDB(state ft.GuestState) ft.Guest {
	db := guest("db", ft.RolePrimary)
	db.Name, db.UUID = "db", uuidOf("db")
	db.Pair = nil
	db.State = state
	return db
}

// A script creates a guest and protects it. The leader hears of the guest after the request.
func TestAGuestThatHasJustStartedIsProtected(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		time.AfterFunc(500*time.Millisecond, func() { c.nodes["f"].Start(unprotectedDB(ft.GuestRunning)) })
		c.expects(t.Context(), "protect db --kind mirror --yes", 0, "db is protected")
	})
}

// libvirt takes seconds to start a large guest, which is incoming meanwhile.
func TestAGuestThatStartsSlowlyIsProtected(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.nodes["f"].Start(unprotectedDB(ft.GuestIncoming))
		time.AfterFunc(5*time.Second, func() { c.nodes["f"].Start(unprotectedDB(ft.GuestRunning)) })
		c.expects(t.Context(), "protect db --kind mirror --yes", 0, "db is protected")
	})
}

// ftctl protect --all also waits for a guest that is starting. If that takes too long, it says what to do.
func TestProtectAllWaitsForAGuestThatIsStarting(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.nodes["f"].Start(unprotectedDB(ft.GuestIncoming))
		c.awaitReported("db")
		c.expects(t.Context(), "protect --all host-f --kind mirror --dry-run", 0, "it is still starting")
		time.AfterFunc(5*time.Second, func() { c.nodes["f"].Start(unprotectedDB(ft.GuestRunning)) })
		c.expects(t.Context(), "protect --all host-f --kind mirror --yes", 0, "db is protected")
	})
}
