package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation/move"
)

// A failover says beforehand what it changes or loses: in its refusal, its dry run, and when it is carried out.
func TestAFailoverSaysWhatItChanges(t *testing.T) {
	const starts, lacks = "the guest was shut off on host-a, and a failover starts it", "it is missing at least all writes since 14:00:00 (2 Jan)"
	off := wire.FailoverView{Pair: "web", Mode: "confirm", To: "host-b", ForceReason: starts, SideEffects: starts, Protection: &ft.PairProtection{}}
	old := wire.FailoverView{Pair: "web", Mode: "confirm", UnsafeReason: "none is current", Protection: &ft.PairProtection{}, Outdated: &ft.OutdatedReplica{Host: "host-c", LossDescription: lacks}}
	const cannot = "host-b could not start the guest, because its image is gone"
	unready := wire.FailoverView{Pair: "web", Mode: "confirm", To: "host-b", Protection: &ft.PairProtection{Unready: cannot}}
	for _, tt := range []struct {
		args   string
		is     wire.FailoverView
		code   int
		says   string
		begins bool
	}{
		{args: "web --dry-run", is: off, code: exit.Refused, says: "web can be failed over only with --force, because " + starts},
		{args: "web --dry-run --force", is: off, says: "web would be failed over to host-b\nweb: " + starts},
		{args: "web --force --yes", is: off, says: starts, begins: true},
		{args: "web --dry-run --force", is: old, code: exit.Refused, says: "ftctl failover web --outdated; " + lacks},
		{args: "web --dry-run --outdated", is: old, says: "web would be failed over to host-c\nweb: " + lacks},
		{args: "web --outdated", is: old, says: lacks, begins: true},
		{args: "web --dry-run", is: unready, says: "The failover of web may fail, because " + cannot},
		{args: "--all --outdated", is: old, code: exit.Usage, says: "requires a single guest"},
	} {
		inTime(t, func(t *testing.T) {
			c := &fake{FailoverViews: []wire.FailoverView{tt.is, standing(ft.FailoverDone, "")}}
			got := ftctl(t.Context(), c, strings.Fields("failover "+tt.args)...)
			if got.code != tt.code || !strings.Contains(got.stdout+got.stderr, tt.says) || (len(agenttest.Sent[wire.FailoverRequest](c)) > 0) != tt.begins {
				t.Errorf("%s: %d, %q, %q, began %v; want %d and %q", tt.args, got.code, got.stdout, got.stderr, agenttest.Sent[wire.FailoverRequest](c), tt.code, tt.says)
			}
		})
	}
}

// If the instances of a pair are separated but the replica could not take over, the pair is not shown as simply compliant, and
// it is not switched.
func TestAnUnreadyReplicaIsShown(t *testing.T) {
	const why = "no client would reach the guest on host-b, which has no link on br0"
	web := overview.PairStatus{
		Name: "web", Mechanism: ft.MechanismMirror, Status: ft.PairCompliant, Primary: &overview.InstanceStatus{}, Secondaries: []overview.InstanceStatus{{}},
		Protection: &ft.PairProtection{State: ft.ProtectionDegraded, Reason: why, Unready: why},
	}
	s := overview.Status{Pairs: []overview.PairStatus{web}}
	if err := move.MaySwitch(web); err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("switch: %v", err)
	}
	for range 50 { // so that the status lists only the pairs that need attention
		s.Pairs = append(s.Pairs, overview.PairStatus{Name: "db", Status: ft.PairCompliant})
	}
	if got := ftctl(t.Context(), &fake{Reported: s}, "status").stdout; !strings.Contains(got, "DEGRADED 1") || !strings.Contains(got, why) {
		t.Errorf("the status of a large cluster:\n%s", got)
	}
}

func TestAFailoverWarnsOfAGuestThatStandsInAtTheArchive(t *testing.T) {
	for _, args := range []string{"Windows-10", "--all"} {
		f := withWindows()
		f.FailoverViews = []wire.FailoverView{{Pair: "Windows-10", Mode: "confirm", To: "host-b", Protection: &ft.PairProtection{}}}
		f.Reported.Hosts[0].State, f.Reported.Pairs[0].Lost = ft.StateDead, overview.LostPrimary
		f.Reported.Guests = []overview.GuestStatus{{Name: "Windows 10", UUID: "u-1", Pair: "Windows-10"}}
		f.Reported.Archives = []ft.Archive{{Name: "far"}}
		f.Reported.Archives[0].RecoveryInstances = []ft.RecoveryInstance{{Of: "u-1", Running: true, Connected: true}}
		if got := ftctl(t.Context(), f, "failover", args, "--dry-run"); !strings.Contains(got.stderr, "has newer data on the archive far") {
			t.Errorf("%s: got %+v, want a warning", args, got)
		}
	}
}
