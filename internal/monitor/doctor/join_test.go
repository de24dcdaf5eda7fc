package doctor_test

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
)

func TestAfterJoinOnlyWhatNeedsAttentionRemains(t *testing.T) {
	incomplete := six()
	for _, h := range incomplete.Hosts {
		h.Checkup.Voters = []ft.HostID{"host-a"}
		h.Checkup.Unable.COLO = "only a note"
	}
	incomplete.Hosts[1].Checkup.Probes[0].Libvirt.Error = "connection refused"
	for _, tt := range []struct {
		name          string
		round         wire.Round
		moreHostsJoin bool
		want          []string
	}{
		{name: "a healthy cluster", round: six()},
		{name: "no gossip", round: one(), moreHostsJoin: true, want: []string{"error members host-a"}},
		{name: "the last host", round: incomplete, want: []string{"error reach-libvirt host-b", "warning voters-one"}},
		{name: "more hosts join", round: incomplete, moreHostsJoin: true, want: []string{"error reach-libvirt host-b"}},
	} {
		found := doctor.AfterJoin(tt.round, tt.moreHostsJoin)
		if got := bad(found); !slices.Equal(got, tt.want) || len(found) != len(tt.want) {
			t.Errorf("%s: got %q among %d findings, want %q", tt.name, got, len(found), tt.want)
		}
	}
}
