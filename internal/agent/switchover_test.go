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

// A COLO guest is not switched while its application says that it leads, and the reason is in the answer.
func TestSwitchOfAnApplicationsLeader(t *testing.T) {
	dir := t.TempDir()
	leads := filepath.Join(dir, "leads")
	script := fmt.Sprintf("#!/bin/sh\n[ -e %s ] || exit 0\necho \"$FTAGENT_GUEST leads, not moved to $FTAGENT_TO\"\nexit 1\n", leads)
	if err := errors.Join(os.Chmod(dir, 0o755), os.WriteFile(filepath.Join(dir, "db"), []byte(script), 0o755), os.WriteFile(leads, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	withWebAnd(t, fmt.Sprintf("[group]\nprograms = %q\n", dir), func(t *testing.T, c *cluster) {
		c.bound() // until then the primary asks the leader, and pauses for any failover that it hears of
		cl := c.nodes["a"].client
		if err := cl.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: []string{"web", "vm-1p"}}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("a", func(s overview.Status) bool { return len(s.Groups) == 1 })
		change := func(want ft.FailoverPhase) (f *ft.Failover) {
			if _, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Switch: true, By: "ann"}); err != nil {
				t.Fatal(err)
			}
			c.within(20*time.Second, "the end of the switch", func() error {
				v, err := cl.FailoverStatus(t.Context(), "web")
				if f = v.Record.Failover; err == nil && (f == nil || f.Phase != want) {
					err = fmt.Errorf("%+v", f)
				}
				return err
			})
			return f
		}
		if f := change(ft.FailoverFailed); f.Refused != ft.RefusedMember || !strings.Contains(f.Detail, "web of group db stays on host-f for now: web leads, not moved to host-b") {
			t.Errorf("%+v", f)
		}
		if err := errors.Join(c.serves("f"), c.protection("a", ft.ProtectionProtected)); err != nil {
			t.Error(err)
		}
		if err := os.Remove(leads); err != nil {
			t.Fatal(err)
		}
		change(ft.FailoverDone)
		if err := c.serves("b"); err != nil {
			t.Error(err)
		}
	})
}
