package agent_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withPromotion runs six machines with fence devices, and with this promotion program for all replicated pairs. The
// program has its own directory in $DIR.
func withPromotion(t *testing.T, script string, f func(t *testing.T, c *cluster, dir string)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		dir := t.TempDir()
		for _, d := range []string{filepath.Dir(dir), dir} { // independent of the umask
			if err := os.Chmod(d, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		text := fmt.Sprintf("#!/bin/sh\nDIR=%s\n%s\n", dir, script)
		if err := os.WriteFile(filepath.Join(dir, "default"), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		agent, err := filepath.Abs("../machine/fence/testdata/fence_file")
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range everyone {
			if err := os.WriteFile(filepath.Join(dir, string(hostOf(string(l)))), []byte("on\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c.policy += fmt.Sprintf("[failover]\nmode = \"auto\"\n[promotion]\nprograms = %q\n[[fence]]\nagent = %q\noptions = { power = %q }\n", dir, agent, filepath.Join(dir, "{host}"))
		c.start(everyone)
		c.settled("a", 6)
		f(t, c, dir)
	})
}

// primaryOf returns nil if a pair has its primary on a machine, and no secondary.
func (c *cluster) primaryOf(at, pair, letter string) error {
	s, err := c.nodes[at].client.Status(c.t.Context())
	if err != nil {
		return err
	}
	for _, p := range s.Pairs {
		if p.Name == pair && (p.Primary == nil || p.Primary.Host != hostOf(letter) || len(p.Secondaries) > 0) {
			return fmt.Errorf("%s: primary %+v, secondary %+v", pair, p.Primary, p.FirstSecondary())
		}
	}
	return nil
}

// The host of two primaries dies. Nothing happens until it is known to be off. Then each pair's promotion runs once, on
// its secondary's host, and a later leader knows the result.
func TestAReplicatedPairIsPromoted(t *testing.T) {
	withPromotion(t, `env | grep ^FTAGENT_ | sort >"$DIR/$FTAGENT_PAIR.$$"`, func(t *testing.T, c *cluster, dir string) {
		ran := func(pair string) []string {
			all, err := filepath.Glob(filepath.Join(dir, pair+".*"))
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		f, cl := c.nodes["f"], c.nodes["b"].client
		c.kill(f)
		f.Crash()
		c.within(time.Minute, "the operator is told what is waited for", func() error {
			s, err := cl.Status(t.Context())
			for _, a := range s.Alarms {
				if a.Pair == "vm-6" && strings.Contains(a.Text, "ftctl fence host-f") {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("alarms %+v", s.Alarms))
		})
		_, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "vm-6"})
		wantFault(t, "failover before host-f is known to be off", err, ft.FaultRefused, "is off. Check its power")
		if n := len(ran("vm-6")) + len(ran("vm-4")); n > 0 {
			t.Fatalf("%d promotions have run", n)
		}
		if _, err := cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f"}); err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "vm-6 is promoted", func() error { return c.primaryOf("b", "vm-6", "e") })
		c.within(time.Minute, "vm-4 is promoted", func() error { return c.primaryOf("b", "vm-4", "a") })
		c.kill(c.leader("b"))
		c.settledWith("b", func(overview.Status) bool { return true })
		c.throughout(time.Minute, func() {
			for _, pair := range []string{"vm-4", "vm-6"} {
				if got := ran(pair); len(got) != 1 {
					t.Errorf("the promotion of %s has run %d times", pair, len(got))
				}
			}
		})
		told, err := os.ReadFile(ran("vm-6")[0])
		if want := "FTAGENT_GUEST=vm-6s\nFTAGENT_HOST=host-e\nFTAGENT_LOST_HOST=host-f\nFTAGENT_PAIR=vm-6\nFTAGENT_REASON=host-f is lost\nFTAGENT_UUID=uuid-vm-6s\n"; err != nil || !strings.HasSuffix(string(told), want) {
			t.Errorf("%v: it was told\n%swant\n%s", err, told, want)
		}
		var events []string
		for e, err := range cl.Events(t.Context(), wire.EventFilter{Kinds: []ft.EventKind{ft.EventFailover}}) {
			if err != nil {
				t.Fatal(err)
			}
			if e.Pair == "vm-6" {
				events = append(events, e.Text)
			}
		}
		if got := strings.Join(events, "\n"); !strings.HasSuffix(got, "failover of vm-6 from host-f to host-e begins\nvm-6 serves on host-e after a failover from host-f") {
			t.Errorf("events:\n%s", got)
		}
	})
}

// A failed promotion reports the reason, and runs again only if an operator insists.
func TestAPromotionThatFails(t *testing.T) {
	const script = `echo >>"$DIR/ran"; [ -e "$DIR/ready" ] || { echo "it has not caught up yet"; exit 3; }`
	withPromotion(t, script, func(t *testing.T, c *cluster, dir string) {
		cl := c.nodes["b"].client
		c.awaitRecordedOn("vm-6", "f")
		c.nodes["f"].Remove(uuidOf("vm-6p")) // its guest has ended, but the host still runs
		view := func() wire.FailoverView {
			v, err := cl.FailoverStatus(t.Context(), "vm-6")
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		c.within(time.Minute, "the failover has failed", func() error {
			if f := view().Record.Failover; f == nil || f.Phase != ft.FailoverFailed {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		c.throughout(time.Minute, func() {
			if ran, err := os.ReadFile(filepath.Join(dir, "ran")); err != nil || len(ran) != 1 {
				t.Errorf("it has run %d times: %v", len(ran), err)
			}
		})
		_, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "vm-6"})
		wantFault(t, "failover again", err, ft.FaultRefused, "exit status 3: it has not caught up yet")
		if err := os.WriteFile(filepath.Join(dir, "ready"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "vm-6", Force: true}); err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "vm-6 is promoted", func() error { return c.primaryOf("b", "vm-6", "e") })
	})
}

// The old primary comes back, becomes the secondary, and is later promoted again.
func TestRolesChangeThereAndBack(t *testing.T) {
	withPromotion(t, "", func(t *testing.T, c *cluster, _ string) {
		f, e, cl := c.nodes["f"], c.nodes["e"], c.nodes["b"].client
		c.awaitRecordedOn("vm-6", "f")
		old, err := f.Guest(t.Context(), uuidOf("vm-6p"))
		if err != nil {
			t.Fatal(err)
		}
		f.Remove(old.UUID)
		c.within(time.Minute, "vm-6 is promoted", func() error { return c.primaryOf("b", "vm-6", "e") })
		f.Start(old)
		c.within(time.Minute, "the old primary is named", func() error {
			s, err := cl.Status(t.Context())
			for _, a := range s.Alarms {
				if a.Code == ft.AlarmStaleCopy && a.Host == "host-f" && strings.Contains(a.Text, "--primary host-e/vm-6s --secondary host-f/vm-6p") {
					return c.primaryOf("b", "vm-6", "e")
				}
			}
			return errors.Join(err, fmt.Errorf("alarms %+v", s.Alarms))
		})
		set := func(primary, secondary ft.Instance) {
			t.Helper()
			if err := cl.SetPair(t.Context(), wire.PairSet{Name: "vm-6", Primary: primary, Secondary: secondary}); err != nil {
				t.Fatal(err)
			}
		}
		onE, onF := ft.Instance{Host: "host-e", Domain: "vm-6s"}, ft.Instance{Host: "host-f", Domain: "vm-6p"}
		set(onE, onF)
		letLeaderLook()
		e.Remove(uuidOf("vm-6s"))
		c.within(time.Minute, "vm-6 is promoted back", func() error { return c.primaryOf("b", "vm-6", "f") })

		// An operator swaps the roles without a failover, and the ledger is updated.
		again := guest("vm-6", ft.RoleSecondary)
		again.Pair = nil
		e.Start(again)
		c.awaitNextReports()
		set(onE, onF)
		c.within(time.Minute, "vm-6 has the halves that it was given", func() error {
			s, err := cl.Status(t.Context())
			for _, p := range s.Pairs {
				if p.Name == "vm-6" && (p.Status == ft.PairConflict || p.Primary == nil || p.Primary.Host != "host-e" || len(p.Secondaries) == 0) {
					return fmt.Errorf("%+v", p)
				}
			}
			return err
		})
	})
}

// A request that is out of date, or not from the leader, runs nothing.
func TestPromotionsThatNobodyWants(t *testing.T) {
	withPromotion(t, `echo >"$DIR/ran"`, func(t *testing.T, c *cluster, dir string) {
		lead := c.leader("b")
		other := c.nodes["d"]
		v, err := c.nodes["b"].client.Leader(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		r := wire.SecondaryRef{Term: v.Term, Pair: "vm-6", UUID: uuidOf("vm-6s"), Generation: 1, Promotion: &ft.Promotion{ID: "vm-6/1@0"}}
		for _, tt := range []struct {
			as   *node
			want string
		}{{lead, "no failover of vm-6 to host-e"}, {other, "host-d is not the leader"}} {
			r.By = tt.as.name
			if err := c.pretend(tt.as, c.nodes["e"]).PromoteSecondary(t.Context(), r); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s asks: %v, want %q", tt.as.name, err, tt.want)
			}
		}
		if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
			t.Error("it has run")
		}
	})
}
