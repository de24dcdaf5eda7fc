package agent_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// seriesOfPairs returns what the leader says about web in the metrics that know of only one replica.
func (c *cluster) seriesOfPairs() series {
	elapse(30*time.Second, "a scrape may repeat an earlier evaluation")
	all := c.scrape(c.leader("a"))
	maps.DeleteFunc(all, func(name string, _ float64) bool {
		others := strings.Contains(name, `"vm-`) || strings.Contains(name, `"replicated"`)
		return others || !strings.HasPrefix(name, "ftagent_pair") || strings.HasPrefix(name, "ftagent_pair_replicas_")
	})
	return all
}

// Further replicas add no series and change no value, not even one that is in the guest's rack, or is lost.
func TestMetricsAndKeysOfAPairNameItsFirstReplica(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		want := c.seriesOfPairs()
		if _, has := want[`ftagent_pair_copy_lag_seconds{pair="web"}`]; !has {
			t.Fatalf("web is missing from %v", want)
		}
		firstIs := func(first ft.HostID, inSync int) {
			t.Helper()
			c.within(time.Minute, "the keys name "+string(first), func() error {
				p, err := c.pairStatus("a")
				if err == nil && (p.FirstSecondary().Host != first || p.Protection.Replicas[0].Host != first || ft.CountInSync(p.Protection.Replicas) != inSync) {
					err = fmt.Errorf("they name %s of %+v", p.FirstSecondary().Host, p.Protection.Replicas)
				}
				return err
			})
			if diff := cmp.Diff(want, c.seriesOfPairs()); diff != "" {
				t.Errorf("with %d replicas in sync (-with one +got):\n%s", inSync, diff)
			}
		}
		c.expects(t.Context(), "protect web --replicas 2 --to host-d --yes", 0, "")
		firstIs("host-b", 2)
		c.expects(t.Context(), "protect web --replicas 3 --to host-e --yes", 0, "")
		firstIs("host-b", 3)
		c.losePower("b")
		firstIs("host-d", 2)
	})
}
