package config

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// What one host sends to a new one arrives there, except for what depends on a host's own devices.
func TestSharedSettings(t *testing.T) {
	const doc = `
[host]
name = "host-a"
[policy]
separation = ["rack", "power"]
approach = "move"
mode = "auto"
attempts = 5
weights.cpu = 2.5
limits.cluster = 4
limits.domain_out = 2
[auto]
after = "90s"
windows = ["0 22 * * 1-5"]
even = 0.2
[failover]
mode = "confirm"
fence_after = "30s"
promote_after = "1m"
fence = true
watchdog = "/dev/watchdog0"
[verify]
windows = []
[protect]
kind = "colo"
after_delay = "7s"
after_timeout = "7m"
[promotion]
programs = "/srv/promote.d"
`
	from, err := Parse("a.toml", []byte(doc))
	if err != nil {
		t.Fatal(err)
	}
	packaged, err := os.ReadFile("../../packaging/ftagent.toml")
	if err != nil {
		t.Fatal(err)
	}
	all := from.Shared()
	if len(all) != 17 {
		t.Errorf("%d settings are shared: %v", len(all), all)
	}
	all["promotion.programs"], all["policy.newer"] = `"/tmp"`, "1" // not to be taken from others, and not known
	written, err := Write("b.toml", packaged, SharedEdits(all)...)
	if err != nil {
		t.Fatal(err)
	}
	to, err := Parse("b.toml", written)
	if err != nil {
		t.Fatal(err)
	}
	want := *from
	want.Failover.Fence, want.Failover.Watchdog = false, ""
	type shared struct {
		Policy   Policy
		Auto     Auto
		Failover Failover
	}
	if diff := cmp.Diff(shared{to.Policy, to.Auto, to.Failover}, shared{want.Policy, want.Auto, want.Failover}, cmp.Comparer(func(a, b ft.Window) bool { return a.String() == b.String() })); diff != "" {
		t.Errorf("on the new host (-got +want):\n%s", diff)
	}
	if to.Protect.Kind != "colo" || len(to.Verify.Windows) > 0 {
		t.Errorf("the new host has the kind %q and the windows %v, want colo and none", to.Protect.Kind, to.Verify.Windows)
	}
	if to.Host.Name != "" || to.Promotion.Programs != defaults().Promotion.Programs {
		t.Errorf("it took more: %+v %+v", to.Host, to.Promotion)
	}
	if all := defaults().Shared(); len(all) > 0 {
		t.Errorf("defaults are sent: %v", all)
	}
}
