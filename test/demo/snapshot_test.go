//go:build !race

package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestASnapshotHasTheGuestsOfItsCluster(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	o.await("a leader", settled)
	says := func(line string) string {
		said, code := o.run(line)
		if code != 0 {
			t.Fatalf("ftctl %s: exit code %d:\n%s", line, code, said)
		}
		return said
	}
	says("protect web-a --replicas 2 --yes")
	says("protect web-b --yes")
	says("stop web-b --yes")
	file := filepath.Join(t.TempDir(), "now.json")
	var live string
	for after := says("guests"); live != after; after = says("guests") { // until nothing has changed meanwhile
		live = after
		says("cluster dump " + file)
	}
	if saved := says("guests --from-dump " + file); saved != live || !strings.Contains(live, "OFF 1") {
		t.Errorf("the snapshot says\n%s\nand the cluster\n%s", saved, live)
	}
	for _, line := range []string{"status", "status web-a", "status web-b", "status web-c", "drill --all", "whatif --remove host-b", "rebalance --dry-run"} {
		says(line + " --from-dump " + file)
	}
}
