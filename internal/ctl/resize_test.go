package ctl

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// growing is a cluster that loses its answer whenever the disk has grown.
type growing struct {
	*fake
	bytes uint64
}

func (c *growing) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	is := wire.Resized{FromBytes: c.bytes, Bytes: max(c.bytes, r.Bytes)}
	if api.IsDryRun(ctx) || is.Bytes == c.bytes {
		return is, nil // the API answers a dry run like this
	}
	c.bytes = is.Bytes
	return wire.Resized{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}
}

func TestResize(t *testing.T) {
	for args, want := range map[string]struct {
		code int
		gib  uint64
	}{
		"web vda +10GiB --yes":    {gib: 30},
		"web vda 40G --yes":       {gib: 40},
		"web vda 20GiB":           {gib: 20},
		"web vda +1GiB --dry-run": {gib: 20},
		"web vda 40 --yes":        {exit.Usage, 20},
		"web vda +0GiB --yes":     {exit.Usage, 20},
		"web 40GiB --yes":         {exit.Usage, 20},
		"off vda 40GiB --yes":     {exit.Refused, 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &growing{mirroredWeb(ft.MechanismMirror), 20 << 30}
			c.Reported.Guests = []overview.GuestStatus{{Name: "web", Pair: "web", State: overview.ServiceRunning}, {Name: "off", State: overview.ServiceOff}}
			c.Reported.GuestCount = &overview.GuestCount{}
			if got := ftctl(t.Context(), c, strings.Fields("resize "+args)...); got.code != want.code || c.bytes != want.gib<<30 {
				t.Errorf("%s: %+v, and it has %d GiB: want %+v", args, got, c.bytes>>30, want)
			}
		})
	}
}
