//go:build lab

package lab

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// The voters change while secondaries migrate: the leader itself gives its vote to another host. The plan goes on to its
// end under the next leader.
func TestVotersChangeDuringAPlan(t *testing.T) {
	t.Cleanup(func() { lab(t, "configure") }) // without the setting below
	t.Setenv("FTLAB_BANDWIDTH", "8MiB/s")     // so that the plan takes longer than the change
	lab(t, "configure")
	before := placed(t, "swap")
	was := voters(t)
	i := slices.IndexFunc(before.Hosts, func(h overview.HostStatus) bool { return !slices.Contains(votes(was), h.Name) })
	maybePrimary := before.Hosts[i].Name
	must(t, "rebalance", "--approach", "swap", "--yes", "--wait=false")
	eventually(t, time.Minute, "a migration runs", migrates)
	t.Logf("\n%s", must(t, "voters", "replace", string(was.Leader), string(maybePrimary)))
	t.Cleanup(func() { must(t, "voters", "replace", string(maybePrimary), string(was.Leader)) })
	if err := migrates(); err != nil {
		t.Errorf("the voters have changed, and the plan had ended before: %v", err)
	}
	is := voters(t)
	if got := votes(is); !is.Settled || len(got) != len(votes(was)) || !slices.Contains(got, maybePrimary) || slices.Contains(got, was.Leader) {
		t.Errorf("voters %v, settled %v: want %s in the place of %s", got, is.Settled, maybePrimary, was.Leader)
	}
	if rv := planEnded(t); rv.Run.Outcome != ft.RunDone {
		t.Errorf("the plan has ended as %v: %+v", rv.Run.Outcome, rv.Run.Moves)
	}
	after(t, before, guestHosts{"vm-1s": "host-c", "vm-5s": "host-b", "vm-6s": "host-d", "vm-2s": "host-e", "vm-3s": "host-e", "vm-4s": "host-a"})
}

// migrates returns an error unless a move of the plan is under way.
func migrates() error {
	rv, err := runOf("host-b")
	if err == nil && !slices.ContainsFunc(rv.Run.Moves, func(m ft.MoveRun) bool { return m.Phase == ft.MoveIntent }) {
		err = fmt.Errorf("no move is under way: %+v", rv.Run.Moves)
	}
	return err
}

func voters(t *testing.T) (v wire.Voters) {
	t.Helper()
	if err := json.Unmarshal([]byte(must(t, "voters", "-o", "json")), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func votes(v wire.Voters) (out []ft.HostID) {
	for _, x := range v.Voters {
		if x.Votes {
			out = append(out, x.Host)
		}
	}
	return out
}
