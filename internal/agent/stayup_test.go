package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func (c *cluster) record(pair string) ft.FailoverRecord {
	c.t.Helper()
	v, err := c.nodes["a"].client.FailoverStatus(c.t.Context(), pair)
	if err != nil {
		c.t.Fatal(err)
	}
	return v.Record
}

func TestAKilledGuestIsRestartedAfterItsReplicaIsOutdated(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.nodes["f"].Kill(uuidOf("web"))
		c.catch(time.Minute, time.Millisecond, "web runs", func() bool { return c.serves("f") == nil })
		if w := c.record("web"); w.OutdatedUpTo < 1 {
			t.Errorf("web runs, and its replica could take over: %+v", w)
		}
		c.again("a", "f")
	})
}

// The starts that fail leave the replica current.
func TestAGuestThatCannotBeRestartedMovesToItsReplica(t *testing.T) {
	withWebOn(t, "abcf", autoFailover, func(t *testing.T, c *cluster) {
		c.nodes["f"].FailStarts(errors.New("cannot allocate memory"))
		c.nodes["f"].Kill(uuidOf("web"))
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		c.nodes["f"].FailStarts(nil)
		c.again("a", "b")
		c.nodes["b"].Kill(uuidOf("web")) // the failed restart has used up one of two tries
		c.within(time.Minute, "web is restarted on host-b", func() error { return c.serves("b") })
		c.again("a", "b")
		c.nodes["b"].Kill(uuidOf("web"))
		elapse(time.Minute, "another restart would be due")
		if crashes := c.record("web").LastKnown.Crashes; crashes.Remedy != ft.RemedyGivenUp || len(c.sim.Serving(uuidOf("web"))) > 0 {
			t.Errorf("%+v: want it to stay down", crashes)
		}
	})
}

func TestGuestsAreFailedOverInTheirOrder(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		db, ask := guest("db", ft.RolePrimary), c.nodes["a"].client
		db.Name, db.UUID, db.Pair = "db", uuidOf("db"), nil
		c.nodes["f"].Start(db)
		order := func(guest string, after ...string) error {
			after = append([]string{}, after...) // not null
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: guest, Kind: ft.MechanismMirror, OptionsChange: ft.OptionsChange{Start: ft.StartSpec{After: &after}}})
			return err
		}
		c.within(time.Minute, "db is a primary", func() error { return order("db", "web") })
		c.awaitNextReports()
		c.protect("db", ft.MechanismMirror, "host-c")
		for after, want := range map[string]string{"db": "web after db after web", "nobody": "no such protected guest"} {
			if err := order("web", after); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("web after %s: got %v, want %q", after, err, want)
			}
		}
		if err := errors.Join(order("db"), order("web", "db")); err != nil {
			t.Fatal(err)
		}
		s, err := ask.Status(t.Context())
		if got, want := fmt.Sprint(s.StartsAfterLossOf([]ft.HostID{"host-f"})), "[{db host-c 1 {0 []}} {web host-b 2 {0 [db]}}]"; err != nil || got != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		elapse(25*time.Second, "db is failed over, and protect.after_delay still runs")
		if at := c.sim.Serving(db.UUID); len(at) != 1 || c.serves("b") == nil {
			t.Errorf("db serves on %v, and web: %v: want web to wait for db to boot", at, c.serves("b"))
		}
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}
