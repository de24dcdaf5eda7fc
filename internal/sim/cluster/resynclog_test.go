package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft/resync"
)

func TestAResyncLogsWhatItRestsOn(t *testing.T) {
	tier.Check(t)
	sized := regexp.MustCompile(`sent_bytes\W+[1-9]`)
	for scenario, basis := range map[string]resync.Basis{
		"restored":                      resync.NewImages,
		"replication-network-cut":       resync.Bitmap,
		"clean-end-without-the-replica": resync.ShutdownRecord,
		"failback":                      resync.Failback,
		"log-after-a-failover":          resync.ActivityLog,
		"log-with-two-replicas":         resync.Sibling,
	} {
		r := runScene(readScene(t, "testdata/scenarios/"+scenario+".txt"), Options{Trace: true})
		lines := slices.DeleteFunc(r.Trace, func(line string) bool { return !sized.MatchString(line) })
		if got := strings.Join(lines, "\n"); !strings.Contains(got, string(basis)) {
			t.Errorf("%s: got these resyncs, want one that rests on %s:\n%s", scenario, basis, got)
		}
	}
}
