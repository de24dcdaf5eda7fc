package metrics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/relay"
)

// full returns a sample for which every metric has a value.
func full(context.Context) Sample {
	return Sample{
		Version: "1.2", Leads: true, Term: 3, Voter: &Voter{true, 2}, LibvirtUp: true,
		Pools: []ft.PoolUse{{Pool: ft.Pool{Name: "default"}}}, Domains: []ft.Guest{{Name: "db", Thin: []ft.ThinDisk{{Target: "vda"}}}},
		Guests:       map[ft.Role]int{},
		Certificates: map[string]time.Time{"host": time.Unix(1e9, 0)},
		Relay: &Relay{Up: true, Guests: []relay.Guest{
			{Attachment: relay.Attachment{Pair: "p"}, Counters: relay.Counters{Writes: 4, Bytes: 512, Latency: time.Millisecond, Held: 3 * time.Second}},
			{Attachment: relay.Attachment{Pair: "p"}, Replicas: []relay.Replica{{StalledFor: 2 * time.Second}, {StalledFor: time.Second}}},
		}},
		Cluster: &Cluster{
			Status: overview.Status{
				Level: ft.LevelRack, Matrix: overview.StatusMatrix{Cells: [][]int{{1}}}, Keys: []overview.KeyStatus{{Key: "power", Shared: 1}},
				Hosts: []overview.HostStatus{{
					Host: ft.Host{Name: "h1", Labels: ft.Labels{Rack: "r1"}, Free: ft.Resources{CPU: 1, MemoryMiB: 2, DiskGiB: 3, NICMbps: 4}}, FaultDomain: "r1",
					Usage: &overview.HostUsage{Used: ft.Compute{MemoryMiB: 5}, Reserved: ft.Compute{MemoryMiB: 1}, Free: ft.Compute{CPU: 1, MemoryMiB: 2}},
				}},
				Headroom: &ft.Compute{MemoryMiB: 1},
				Pairs: []overview.PairStatus{
					{Name: "a\"b\n\xff", Status: ft.PairCompliant, Protection: &ft.PairProtection{State: ft.ProtectionSeeding, Verified: &ft.Verification{Began: time.Unix(2e9, 0), Ended: time.Unix(3e9, 0), DifferentBytes: 512}}},
					{Name: "p", Mechanism: ft.MechanismCOLO, Primary: &overview.InstanceStatus{}, Secondaries: []overview.InstanceStatus{{}}, Protection: &ft.PairProtection{}},
					{Name: "gone", Lost: overview.LostBoth},
					{Name: "backup", Mechanism: ft.MechanismMirror, Primary: &overview.InstanceStatus{}, Status: ft.PairUnprotected, Protection: &ft.PairProtection{Suspended: &ft.Suspension{}}},
				},
				Guests: []overview.GuestStatus{{Name: "a\"b\n\xff", State: overview.ServiceDown}, {Name: "twice"}, {Name: "twice", Pair: "p", LagS: 1, Archived: []ft.Archived{{Archive: "far", Last: time.Unix(1, 0), AgeS: 70}}, Copies: []ft.HostID{"a"}, Rule: &overview.RuleProgress{Stage: ft.RuleCopying}}}, GuestCount: &overview.GuestCount{Guests: 3, Down: 1},
				Alarms: []ft.Alarm{{Code: ft.AlarmRule}},
				Groups: []overview.GroupStatus{{Name: "db", Running: 2, Status: ft.PairNonCompliant}},
			},
			Exposures: []ft.PairExposure{{Pair: "p", UnprotectedS: 2, MovesUnprotectedMS: 500}},
			NPlusOne:  map[string]bool{"rack=r1": true},
		},
	}
}

func textOf(t *testing.T, m *Metrics) string {
	t.Helper()
	text, err := m.Text(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func newMetrics(t *testing.T, look func(context.Context) Sample) *Metrics {
	t.Helper()
	m, err := New(look)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestUnits(t *testing.T) {
	m := newMetrics(t, full)
	m.Moved(ft.MoveDone, 3*time.Second)
	m.Moved(ft.MoveSkipped, 0)
	text := textOf(t, m)
	for _, want := range []string{
		`ftagent_fault_domain_free_memory_bytes{fault_domain="rack=r1"} 2.097152e+06`,
		`ftagent_fault_domain_free_disk_bytes{fault_domain="rack=r1"} 3.221225472e+09`,
		`ftagent_fault_domain_free_network_bytes_per_second{fault_domain="rack=r1"} 500000`,
		`ftagent_host_memory_bytes{host="h1",state="used"} 5.24288e+06`,
		`ftagent_host_memory_bytes{host="h1",state="reserved"} 1.048576e+06`,
		`ftagent_headroom_memory_bytes 1.048576e+06`,
		`ftagent_pair_unprotected_seconds_total{pair="p"} 2.5`,
		`ftagent_pairs_in_one_domain{by="power"} 1`,
		`ftagent_pairs{mechanism="colo",status="unprotected"} 0`,
		`ftagent_pair_status{pair="a\"b\n` + "\uFFFD" + `",status="compliant"} 1`,
		`ftagent_pair_exposed{pair="a\"b\n` + "\uFFFD" + `"} 1`,
		`ftagent_pair_exposed{pair="gone"} 0`,
		`ftagent_pair_verified_timestamp_seconds{pair="a\"b\n` + "\uFFFD" + `"} 2e+09`,
		`ftagent_pair_verified_different_bytes{pair="a\"b\n` + "\uFFFD" + `"} 512`,
		`ftagent_guest_restore_point_age_seconds{archive="far",guest="twice",pair="p"} 70`,
		`ftagent_pair_lost{half="both",pair="gone"} 1`,
		`ftagent_pair_suspended{pair="backup"} 1`,
		`ftagent_pair_suspended{pair="gone"} 0`,
		`ftagent_group_status{group="db",status="non-compliant"} 1`,
		`ftagent_group_members{group="db"} 2`,
		`ftagent_relay_write_seconds_total{pair="p"} 0.001`,
		`ftagent_relay_written_bytes_total{pair="p"} 512`,
		`ftagent_relay_held_seconds_total{pair="p"} 3`,
		`ftagent_relay_waiting_seconds{pair="p"} 2`,
		`ftagent_moves_total{outcome="done"} 1`,
		`ftagent_moves_total{outcome="skipped"} 1`,
		`ftagent_move_duration_seconds_sum 3`,
		`ftagent_move_duration_seconds_count 1`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
	for _, l := range Reference() {
		if !strings.Contains(text, "\n"+l.Name) {
			t.Errorf("%s is in the reference, not in the answer", l.Name)
		}
	}
}

// The number of series depends on hosts and pairs, not on time or on texts.
func TestSeriesGrowOnlyWithTheCluster(t *testing.T) {
	now := full(t.Context())
	m := newMetrics(t, func(context.Context) Sample { return now })
	series := func() (all []string) {
		for line := range strings.Lines(textOf(t, m)) {
			if name, _, ok := strings.Cut(line, " "); ok && strings.HasPrefix(line, "ftagent_") {
				all = append(all, name)
			}
		}
		slices.Sort(all)
		return all
	}
	synctest.Test(t, func(t *testing.T) {
		before := series()
		for i := range 20 {
			time.Sleep(time.Hour)
			now.Term++
			now.Cluster.Status.Pairs[0].Reason = fmt.Sprintf("reason %d", i)
			now.Cluster.Status.Alarms = []ft.Alarm{{Code: ft.AlarmRule, Text: fmt.Sprintf("text %d", i)}, {Code: ft.AlarmRule, Host: "h1"}}
			now.Cluster.Exposures[0].UnprotectedS++
			m.Moved(ft.MoveDone, time.Duration(i)*time.Minute)
		}
		moved := slices.DeleteFunc(series(), func(name string) bool { return strings.HasPrefix(name, "ftagent_move") })
		before = slices.DeleteFunc(before, func(name string) bool { return strings.HasPrefix(name, "ftagent_move") })
		if d := cmp.Diff(before, moved); d != "" {
			t.Errorf("after 20 hours (-before +after):\n%s", d)
		}
		now.Cluster.Status.Pairs = nil
		now.Cluster.Exposures = nil
		time.Sleep(time.Hour)
		for _, name := range series() {
			if strings.HasPrefix(name, "ftagent_pair_") {
				t.Errorf("%s is still there without its pair", name)
			}
		}
	})
}

// An agent spends little time on its metrics, no matter how many clients ask.
func TestDearAnswersAreGivenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		looks := 0
		m := newMetrics(t, func(ctx context.Context) Sample {
			looks++
			time.Sleep(time.Second)
			return full(ctx)
		})
		for range 10 {
			textOf(t, m)
			time.Sleep(time.Second)
		}
		if looks != 1 {
			t.Errorf("%d looks within 10 s, each of a second", looks)
		}
		time.Sleep(15 * time.Second)
		if textOf(t, m); looks != 2 {
			t.Errorf("%d looks after 25 s, want 2", looks)
		}
	})
}

func TestAVerificationEndsWithItsReplica(t *testing.T) {
	tests := []struct {
		replica   ft.HostID
		different uint64
		want      bool
	}{{"host-b", 0, true}, {"host-c", 0, false}, {"host-c", 512, true}}
	for _, tt := range tests {
		p := overview.PairStatus{Name: "web", Secondaries: []overview.InstanceStatus{{}}, Protection: &ft.PairProtection{Verified: &ft.Verification{Replica: "host-b", DifferentBytes: tt.different}}}
		p.FirstSecondary().Host = tt.replica
		var c Cluster
		c.Status.Pairs = []overview.PairStatus{p}
		got := false
		ofVerified(func(*ft.Verification) float64 { return 0 })(&c, func(float64, ...string) { got = true })
		if got != tt.want {
			t.Errorf("%+v: it has a value: %v", tt, got)
		}
	}
}
