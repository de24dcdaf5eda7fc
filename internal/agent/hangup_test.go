package agent_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// writerFunc is an output that a test controls.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// switchByWayOfHostB moves web within its rack. Once it has reached the host of its replica, each write to stdout returns what there does.
func (c *cluster) switchByWayOfHostB(ctx context.Context, there func() error) (code int, said string) {
	var errs lines
	arrived := false
	out := writerFunc(func(b []byte) (int, error) {
		if arrived = arrived || bytes.Contains(b, []byte("is running on host-b")); arrived {
			return len(b), there()
		}
		return len(b), nil
	})
	code = ctl.Run(ctx, ctl.Options{
		Args: strings.Fields("switch web --to host-e --yes"), Stdout: out, Stderr: &errs,
		Connect: func(ctl.Target) (ctl.Cluster, error) { return c.nodes["b"].client, nil },
	})
	return code, errs.String()
}

func TestASwitchOutlastsItsOutput(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		code, said := c.switchByWayOfHostB(t.Context(), func() error { return syscall.EPIPE })
		if at := c.sim.Serving(uuidOf("web")); code != 0 || !slices.Equal(at, []ft.HostID{"host-e"}) {
			t.Errorf("exit %d, and web serves on %v: %s", code, at, said)
		}
	})
}

func TestAnInterruptedSwitchSaysWhereTheGuestIs(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		code, said := c.switchByWayOfHostB(ctx, func() error { interrupt(); return nil })
		if code != exit.Interrupted {
			t.Errorf("exit %d", code)
		}
		c.wantOnce(said, "web was last seen on host-b, while moving from host-f to host-e")
		c.wantOnce(said, "ftctl switch web --to host-e continues")
		letLeaderLook()
		c.wantSaid("switch web --to host-e --yes", 0, "web is running on host-e")
	})
}
