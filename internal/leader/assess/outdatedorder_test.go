package assess

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// A guest whose disk has failed keeps its older replica, and then loses that without an entry in the ledger.
func TestTheReplicaThatTheLedgerHasKeptLacksTheFewestWrites(t *testing.T) {
	replica := func(generation int) reported.Instance {
		return reported.Instance{Guest: &ft.Guest{Pair: &ft.PairMetadata{Role: ft.RoleSecondary, Replication: &ft.Replication{Generation: generation}}}}
	}
	a := &Assessment{record: &reported.Record{FailoverRecord: &ft.FailoverRecord{Replicas: 2, OutdatedUpTo: 2, Kept: []int{1}}}}
	if kept, left := replica(1), replica(2); a.compareOutdatings(kept, left) <= 0 || a.compareOutdatings(left, kept) >= 0 {
		t.Error("the replica that the guest has left is preferred, or counts as equal")
	}
}

func TestAnOldPrimaryIsAsNewAsItsFailover(t *testing.T) {
	minute := func(n int) time.Time { return time.Date(2000, 1, 1, 0, n, 0, 0, time.UTC) }
	outdating := func(generation, n int) ft.Outdating {
		return ft.Outdating{After: generation - 1, UpTo: generation, At: minute(n)}
	}
	copyOn := func(host ft.HostID, r ft.Replication) reported.Instance {
		r.Outdated = true
		metadata := &ft.PairMetadata{Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &r}
		return reported.Instance{Host: &ft.HostView{Host: host}, Guest: &ft.Guest{Pair: metadata}}
	}
	failoverFrom := func(host ft.HostID, n int) *ft.Failover {
		f := &ft.Failover{From: host, To: "host-d", Phase: ft.FailoverDone}
		f.At = minute(n)
		return f
	}
	set := ft.Replicas{{Generation: 1, Peer: ft.Peer{Host: "host-c"}}}
	// The guest drops the replicas 3 and 2, and is then failed over to replica 1.
	shrunk := []ft.Outdating{outdating(3, 1), outdating(2, 2), outdating(1, 5)}
	for _, tt := range []struct {
		name             string
		record           ft.FailoverRecord
		primary          ft.Replication
		want             time.Time
		wantOverReplica2 int
	}{
		{
			name:    "it had dropped its newest replica, and another failover has followed",
			record:  ft.FailoverRecord{Replicas: 1, Outdatings: shrunk, Failover: failoverFrom("host-c", 9)},
			primary: ft.Replication{Generation: 3, Set: set}, want: minute(5), wantOverReplica2: 1,
		},
		{
			name:    "it ran without its only replica",
			record:  ft.FailoverRecord{Outdatings: []ft.Outdating{outdating(2, 2)}, Failover: failoverFrom("host-a", 9)},
			primary: ft.Replication{Generation: 2}, want: minute(9), wantOverReplica2: 1,
		},
		{
			name:    "its disk had failed",
			record:  ft.FailoverRecord{Replicas: 1, Outdatings: shrunk, Failover: failoverFrom("host-a", 5)},
			primary: ft.Replication{Generation: 3, Set: set, LocalDiskFailure: "vda"}, want: minute(1), wantOverReplica2: -1,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.record.OutdatedUpTo = 103
			tt.primary.State = ft.ProtectionUnprotected
			a := &Assessment{record: &reported.Record{FailoverRecord: &tt.record}}
			primary := copyOn("host-a", tt.primary)
			if got := a.record.OutdatedBy(primary); !got.Equal(tt.want) {
				t.Errorf("outdated at %v, want %v", got, tt.want)
			}
			replica := copyOn("host-b", ft.Replication{Generation: 2, State: ft.ProtectionProtected})
			if got := a.compareOutdatings(primary, replica); got != tt.wantOverReplica2 {
				t.Errorf("compared with replica 2: got %d, want %d", got, tt.wantOverReplica2)
			}
		})
	}
}
