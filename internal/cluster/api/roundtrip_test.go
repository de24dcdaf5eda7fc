package api_test

import (
	gocmp "cmp"
	"context"
	"iter"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

var (
	swap    = ft.ApproachSwap
	mark    = &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Separation: ft.LevelRack}
	report  = ft.Report{Availability: ft.Availability{Host: "host-b", ReportVersion: ft.ReportVersion{Epoch: 3, Seq: 9}}, Guests: []ft.Guest{{UUID: "u", Pair: mark}}, GuestsKnown: true}
	order   = ft.Order{ID: ft.OrderID(&ft.Run{Plan: ft.Plan{ID: "p-1"}, Term: 4, Number: 1}, 2, 1), Term: 4, Leader: "host-b", Level: ft.LevelRack, Move: ft.Move{ID: 2, Kind: ft.KindSwap}}
	abort   = wire.OrderAbort{ID: order.ID, Term: 4, Leader: "host-b"}
	reserve = wire.ReservationRequest{Order: order, Source: "host-b", Guest: ft.Guest{UUID: "u"}}
	build   = wire.CreateSecondary{
		Order:    ft.Order{ID: "p-1#4.1/1.1", Term: 4, Leader: "host-c", Level: ft.LevelRack, Move: ft.Move{Kind: ft.KindProtect}, Pair: ft.Pair{Mechanism: ft.MechanismCOLO, Primary: &ft.Instance{Host: "host-b", UUID: "u"}}},
		Metadata: ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 2}}, Definition: "<domain/>", ImageBytes: 1 << 20,
	}
	fenceOrder   = wire.FenceOrder{ID: "4/1", Host: "host-c", Term: 4, By: "host-b"}
	secondaryRef = wire.SecondaryRef{Term: 4, By: "host-b", Pair: "vm-1", UUID: "u", Generation: 2}
	leaseRequest = wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "vm-1", UUID: "u", Host: "host-b", Generation: 2}}
	pairSet      = wire.PairSet{Name: "vm-1", Primary: ft.Instance{Domain: "vm-1p", Host: "host-a"}, Secondary: ft.Instance{Domain: "vm-1s", Host: "host-b"}}
)

// calls returns every call of a client, with what must reach the backend. by returns the operator's name that is
// recorded on this connection.
func calls(by func(says string) string) []struct {
	name  string
	hosts bool // for hosts only
	do    func(context.Context, *api.Client) (any, error)
	gives any // the client's result; nil: not checked
	want  call
} {
	type none = struct{}
	at := ft.HostID("host-a")
	return []struct {
		name  string
		hosts bool
		do    func(context.Context, *api.Client) (any, error)
		gives any
		want  call
	}{
		{
			name: "version", want: call{Name: "version"}, gives: wire.VersionInfo{Version: "1.0", Host: at},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Version(ctx) },
		},
		{
			name: "status", want: call{Name: "status"}, gives: overview.Status{Version: 1, Leader: &at, Term: 4, Level: ft.LevelRack, GuestCount: &overview.GuestCount{}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Status(ctx) },
		},
		{
			name: "checkup", want: call{Name: "checkup", Arg: []ft.HostID{"host-b", "host-c"}}, gives: wire.Checkup{Host: at, Level: ft.LevelRack},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Checkup(ctx, []ft.HostID{"host-b", "host-c"})
			},
		},
		{
			name: "keys", want: call{Name: "keys"}, gives: wire.HostKeys{Host: at},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Keys(ctx) },
		},
		{
			name: "key round", want: call{Name: "key round"}, gives: wire.KeyRound{Hosts: []wire.KeyAnswer{{Host: at}}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.KeyRound(ctx) },
		},
		{
			name: "certificate", want: call{Name: "certificate", Arg: wire.HostCertificate{Host: "host-b", Certificate: []byte("c")}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.GiveCertificate(ctx, wire.HostCertificate{Host: "host-b", Certificate: []byte("c")})
			},
		},
		{
			name: "trust", want: call{Name: "trust", Arg: wire.SignedTrust{Trust: []byte("1")}}, gives: wire.KeyRound{Hosts: []wire.KeyAnswer{{Host: "host-c"}}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.GiveTrust(ctx, wire.SignedTrust{Trust: []byte("1")})
			},
		},
		{
			name: "share", hosts: true, want: call{Name: "share", Peer: "host-b", Arg: wire.SharedKeys{Trust: wire.SignedTrust{Trust: []byte("1")}}}, gives: wire.SharedKeys{Trust: wire.SignedTrust{Trust: []byte("2")}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ShareKeys(ctx, wire.SharedKeys{Trust: wire.SignedTrust{Trust: []byte("1")}})
			},
		},
		{
			name: "ring", want: call{Name: "ring", Arg: wire.KeyringRequest{Without: []ft.HostID{"host-c"}}}, gives: wire.KeyringChange{Step: wire.KeyAdded},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ChangeKeyring(ctx, wire.KeyringRequest{Without: []ft.HostID{"host-c"}})
			},
		},
		{
			name: "checkups", want: call{Name: "checkups"}, gives: wire.Round{Version: 1, By: at},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Checkups(ctx) },
		},
		{
			name: "visit", hosts: true, want: call{Name: "visit", Peer: "host-b", Arg: wire.ProbeRequest{From: "host-b"}},
			gives: wire.ProbeAnswer{MigrationURI: "qemu+tls://host-a/system", Memory: &wire.ProbePort{Address: "host-a:49215", Token: "t"}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Probe(ctx, wire.ProbeRequest{From: "host-b"})
			},
		},
		{
			name: "snapshot", want: call{Name: "snapshot"}, gives: exampleSnapshot,
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Snapshot(ctx) },
		},
		{
			name: "propose", want: call{Name: "propose", Arg: wire.PlanRequest{Approach: &swap, By: by("ann@ws")}}, gives: plan("p-1", "a <b> & c"),
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Propose(ctx, wire.PlanRequest{Approach: &swap, By: "ann@ws"})
			},
		},
		{
			name: "plan", want: call{Name: "plan", Arg: "p-1"}, gives: plan("p-1", ""),
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Plan(ctx, "p-1") },
		},
		{
			name: "apply", want: call{Name: "apply p-1", Arg: wire.ApplyRequest{By: by("root@host-a")}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.Apply(ctx, "p-1", wire.ApplyRequest{By: "root@host-a"})
			},
		},
		{
			name: "run", want: call{Name: "run", Arg: "current"}, gives: view("current"),
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Run(ctx, "current") },
		},
		{
			name: "follow", want: call{Name: "follow", Arg: "p-1"}, gives: []string{"p-1"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return followed(ctx, c) },
		},
		{
			name: "plans", want: call{Name: "plans"}, gives: wire.PlanList{Stored: []ft.StoredPlan{{Plan: plan("p-1", "")}}, Run: &ft.RunSummary{Plan: "p-0"}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Plans(ctx) },
		},
		{
			name: "operate", want: call{Name: "operate", Arg: wire.Operation{Do: ledger.EntryPause, Target: "rack=dc1/r1", ForS: 60, Abort: true, Reason: "new switches", By: by("")}},
			gives: wire.OperationResponse{Changed: true, Text: "so it is", Target: "rack=dc1/r1"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Operate(ctx, wire.Operation{Do: ledger.EntryPause, Target: "rack=dc1/r1", ForS: 60, Abort: true, Reason: "new switches"})
			},
		},
		{
			name: "history", want: call{Name: "history"}, gives: wire.History{Runs: []ft.RunSummary{{Plan: "p-1"}}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.History(ctx) },
		},
		{
			name: "fail over", want: call{Name: "failover", Arg: wire.FailoverRequest{Pair: "web", Force: true, By: by("ann@ws")}}, gives: wire.FailoverView{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.StartFailover(ctx, wire.FailoverRequest{Pair: "web", Force: true, By: "ann@ws"})
			},
		},
		{
			name: "suspend", want: call{Name: "suspend", Arg: wire.SuspendRequest{Pair: "web", ForS: 60, By: by("ann@ws")}}, gives: ft.Suspension{By: "ann@ws"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Suspend(ctx, wire.SuspendRequest{Pair: "web", ForS: 60, By: "ann@ws"})
			},
		},
		{
			name: "verify", want: call{Name: "verify", Arg: wire.VerifyRequest{Pair: "web", By: by("ann@ws")}}, gives: ft.Verification{TotalBytes: 1},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Verify(ctx, wire.VerifyRequest{Pair: "web", By: "ann@ws"})
			},
		},
		{
			name: "test boot", want: call{Name: "test boot", Arg: wire.TestBootRequest{Pair: "web", By: by("ann@ws")}}, gives: wire.TestBoot{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.StartTestBoot(ctx, wire.TestBootRequest{Pair: "web", By: "ann@ws"})
			},
		},
		{
			name: "test boot on", want: call{Name: "test boot on", Arg: ft.HostID("host-c")}, gives: wire.TestBoot{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.TestBootOn(ctx, "host-c")
			},
		},
		{
			name: "verify guest", hosts: true, want: call{"verify guest", "host-b", wire.VerifyOrder{SecondaryRef: secondaryRef}}, gives: ft.Verification{TotalBytes: 1},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.VerifyGuest(ctx, wire.VerifyOrder{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "boot replica", hosts: true, want: call{"boot replica", "host-b", wire.TestBootOrder{SecondaryRef: secondaryRef}}, gives: wire.TestBoot{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.BootReplica(ctx, wire.TestBootOrder{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "replica sums", hosts: true, want: call{"replica sums", "host-b", wire.SumsRequest{SecondaryRef: secondaryRef}}, gives: wire.Digests{Sums: []byte{1}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ReplicaSums(ctx, wire.SumsRequest{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "replica map", hosts: true, want: call{"replica map", "host-b", wire.MapRequest{SecondaryRef: secondaryRef}}, gives: wire.DataMap{End: 1},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ReplicaMap(ctx, wire.MapRequest{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "share", hosts: true, want: call{"share", "host-b", wire.ShareRequest{By: "host-b"}}, gives: wire.Share{Limit: 1},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.BudgetShare(ctx, wire.ShareRequest{By: "host-b"})
			},
		},
		{
			name: "power", want: call{Name: "power", Arg: wire.PowerRequest{Pair: "web", Do: wire.PowerStart, By: by("ann@ws")}}, gives: wire.PowerResponse{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Power(ctx, wire.PowerRequest{Pair: "web", Do: wire.PowerStart, By: "ann@ws"})
			},
		},
		{
			name: "power guest", hosts: true, want: call{"power guest", "host-b", wire.PowerOrder{SecondaryRef: secondaryRef}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.PowerGuest(ctx, wire.PowerOrder{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "reboot guest", hosts: true, want: call{"power guest", "host-b", wire.PowerOrder{SecondaryRef: secondaryRef, Do: wire.PowerReboot}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.RebootGuest(ctx, wire.PowerOrder{SecondaryRef: secondaryRef, Do: wire.PowerReboot})
			},
		},
		{
			name: "deliver", hosts: true, want: call{"deliver", "host-b", wire.Delivery{By: "host-b", Receiver: "pager"}}, gives: wire.NotifyResult{Name: "pager"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Deliver(ctx, wire.Delivery{By: "host-b", Receiver: "pager"})
			},
		},
		{
			name: "leaderless", hosts: true, want: call{"leaderless", "host-b", wire.LeaderlessQuery{By: "host-b"}}, gives: wire.LeaderlessAnswer{Reports: true},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ReportsLeaderless(ctx, wire.LeaderlessQuery{By: "host-b"})
			},
		},
		{
			name: "hardware", want: call{Name: "hardware", Arg: "host-c u-1"}, gives: wire.GuestHardware{CPUs: 2},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.GuestHardware(ctx, "host-c", "u-1") },
		},
		{
			name: "suspend guest", hosts: true, want: call{"suspend guest", "host-b", wire.SuspendReplication{SecondaryRef: secondaryRef}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.SuspendGuest(ctx, wire.SuspendReplication{SecondaryRef: secondaryRef})
			},
		},
		{
			name: "failover of", want: call{Name: "failover of", Arg: "web"}, gives: wire.FailoverView{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.FailoverStatus(ctx, "web") },
		},
		{
			name: "protect", want: call{Name: "protect", Arg: wire.ProtectRequest{Guest: "web", OptionsChange: ft.OptionsChange{SettingsSpec: ft.SettingsSpec{Separation: ft.LevelPod}}, By: by("ann@ws")}}, gives: wire.Protecting{Pair: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Protect(ctx, wire.ProtectRequest{Guest: "web", OptionsChange: ft.OptionsChange{SettingsSpec: ft.SettingsSpec{Separation: ft.LevelPod}}, By: "ann@ws"})
			},
		},
		{
			name: "protect all", want: call{Name: "protect all", Arg: wire.ProtectAllRequest{Target: "rack=fd2", Kind: ft.MechanismMirror, Without: []string{"db"}}},
			gives: wire.ProtectAll{Guests: []wire.Protectable{{Guest: "web", To: "host-c"}}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ProtectAll(ctx, wire.ProtectAllRequest{Target: "rack=fd2", Kind: ft.MechanismMirror, Without: []string{"db"}})
			},
		},
		{
			name: "notify", want: call{Name: "notify", Arg: wire.NotifyTest{Name: "pager", By: by("ann@ws")}}, gives: []wire.NotifyResult{{Name: "pager"}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.TestNotify(ctx, wire.NotifyTest{Name: "pager", By: "ann@ws"})
			},
		},
		{
			name: "fence", want: call{Name: "fence host", Arg: wire.FenceRequest{Host: "host-b", Reason: "it hangs", By: by("ann@ws")}}, gives: wire.FenceView{Host: "host-b", Phase: ft.FenceRunning},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Fence(ctx, wire.FenceRequest{Host: "host-b", Reason: "it hangs", By: "ann@ws"})
			},
		},
		{
			name: "fencing", want: call{Name: "fencing", Arg: ft.HostID("host-b")}, gives: wire.FenceView{Host: "host-b", Phase: ft.FenceOff},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Fencing(ctx, "host-b") },
		},
		{
			name: "leader", want: call{Name: "leader"}, gives: wire.LeaderInfo{Leadership: ft.Leadership{Leader: at, Term: 4}, Voters: []ft.HostID{at}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Leader(ctx) },
		},
		{
			name: "transfer", want: call{Name: "transfer", Arg: wire.TransferRequest{To: "host-c", By: by("ann@ws")}},
			gives: wire.LeaderInfo{Leadership: ft.Leadership{Leader: "host-c", Term: 5}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Transfer(ctx, wire.TransferRequest{To: "host-c", By: "ann@ws"})
			},
		},
		{
			name: "events", want: call{Name: "events", Arg: wire.EventFilter{After: 7, Since: 2 * time.Second, Kinds: []ft.EventKind{ft.EventMove, ft.EventPair}}},
			gives: []uint64{41, 42},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return seqs(c.Events(ctx, wire.EventFilter{After: 7, Since: 1500 * time.Millisecond, Kinds: []ft.EventKind{ft.EventMove, ft.EventPair}}))
			},
		},
		{
			name: "set pair", want: call{Name: "set", Arg: pairSet},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.SetPair(ctx, pairSet) },
		},
		{
			name: "unset pair with an odd name", want: call{Name: "unset", Arg: "../a b/%2F?#"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.UnsetPair(ctx, "../a b/%2F?#") },
		},
		{
			name: "unset pair of dots", want: call{Name: "unset", Arg: ".."},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.UnsetPair(ctx, "..") },
		},
		{
			name: "set group", want: call{Name: "group", Arg: groupSet},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.SetGroup(ctx, groupSet) },
		},
		{
			name: "unset group", want: call{Name: "ungroup", Arg: "db/x"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.UnsetGroup(ctx, "db/x") },
		},
		{
			name: "mark a member", hosts: true, want: call{"mark group u-1", "host-b", groupMark},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.SetGuestGroup(ctx, "u-1", groupMark)
			},
		},
		{
			name: "report", hosts: true, want: call{"report", "host-b", report}, gives: wire.ReportAnswer{Settings: &ft.SettingsState{Values: ft.ClusterSettings{"failover.mode": `"off"`}}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Report(ctx, report) },
		},
		{
			name: "order", hosts: true, want: call{"order", "host-b", order}, gives: ft.OrderStatus{ID: "p-1#4.1/2.1", Phase: ft.OrderChecking},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Order(ctx, order) },
		},
		{
			name: "preflight", want: call{Name: "preflight", Arg: wire.PreflightRequest{Pair: "vm-1", To: "host-c"}}, gives: ft.Preflight{Version: 1, Pair: "vm-1", To: "host-c"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Preflight(ctx, wire.PreflightRequest{Pair: "vm-1", To: "host-c"})
			},
		},
		{
			name: "check order", hosts: true, want: call{"check order", "host-b", order}, gives: []ft.Check{{Code: "cpu", Result: ft.CheckWarning, Host: "host-a"}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.CheckOrder(ctx, order) },
		},
		{
			name: "check arrival", hosts: true, want: call{"check arrival", "host-b", reserve}, gives: []ft.Check{{Code: "disk", Result: ft.CheckFails, Host: "host-a"}},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.CheckArrival(ctx, reserve) },
		},
		{
			name: "abort", hosts: true, want: call{"abort", "host-b", abort}, gives: ft.OrderStatus{ID: "p-1#4.1/2.1", Phase: ft.OrderMigrating},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.AbortOrder(ctx, abort) },
		},
		{
			name: "reserve", hosts: true, want: call{"reserve", "host-b", reserve}, gives: wire.Reservation{DestURI: "qemu+tls://x/system"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Reserve(ctx, reserve) },
		},
		{
			name: "release", hosts: true, want: call{"release", "host-b", "p-1#4.1/2.1"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.Release(ctx, "p-1#4.1/2.1") },
		},
		{
			name: "build", hosts: true, want: call{"build", "host-b", build}, gives: wire.Endpoint{Address: "10.0.0.9"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.BuildSecondary(ctx, build) },
		},
		{
			name: "drop", hosts: true, want: call{"drop", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.DropSecondary(ctx, secondaryRef)
			},
		},
		{
			name: "fence", hosts: true, want: call{"fence", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.OutdateSecondary(ctx, secondaryRef)
			},
		},
		{
			name: "promote", hosts: true, want: call{"promote", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.PromoteSecondary(ctx, secondaryRef)
			},
		},
		{
			name: "withdraw", hosts: true, want: call{"withdraw", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.WithdrawSecondary(ctx, secondaryRef)
			},
		},
		{
			name: "receive", hosts: true, want: call{"receive", "host-b", wire.SwitchoverRequest{SecondaryRef: secondaryRef, Sent: true}}, gives: wire.SwitchoverTarget{Peer: "CN=host-c"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ReceiveGuest(ctx, wire.SwitchoverRequest{SecondaryRef: secondaryRef, Sent: true})
			},
		},
		{
			name: "receive, with disks to attach", hosts: true, want: call{"receive", "host-b", wire.SwitchoverRequest{SecondaryRef: secondaryRef, Attach: []string{"<disk/>"}}}, gives: wire.SwitchoverTarget{Peer: "CN=host-c"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ReceiveGuest(ctx, wire.SwitchoverRequest{SecondaryRef: secondaryRef, Attach: []string{"<disk/>"}})
			},
		},
		{
			name: "beat", hosts: true, want: call{"beat", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.Heartbeat(ctx, secondaryRef) },
		},
		{
			name: "promise", hosts: true, want: call{"promise", "host-b", wire.PromiseRequest{By: "host-b"}}, gives: wire.Promise{Tolerance: ft.MaxTolerance},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Promise(ctx, wire.PromiseRequest{By: "host-b"})
			},
		},
		{
			name: "word", hosts: true, want: call{"word", "host-b", wire.AttestationRequest{SecondaryRef: secondaryRef, Verb: wire.AttestationGive, Log: "7"}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				_, err := c.LogAttestation(ctx, wire.AttestationRequest{SecondaryRef: secondaryRef, Verb: wire.AttestationGive, Log: "7"})
				return none{}, err
			},
		},
		{
			name: "recent", hosts: true, want: call{"recent", "host-b", wire.RecentRequest{SecondaryRef: secondaryRef, Flushed: wire.Periods{"vda": 7}}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				_, err := c.RotateRecent(ctx, wire.RecentRequest{SecondaryRef: secondaryRef, Flushed: wire.Periods{"vda": 7}})
				return none{}, err
			},
		},
		{
			name: "compared", hosts: true, want: call{"compared", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.MarkCompared(ctx, secondaryRef)
			},
		},
		{
			name: "reopen", hosts: true, want: call{"reopen", "host-b", wire.ReopenRequest{SecondaryRef: secondaryRef, Peer: "CN=host-b"}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.ReopenReplica(ctx, wire.ReopenRequest{SecondaryRef: secondaryRef, Peer: "CN=host-b"})
			},
		},
		{
			name: "tpm", hosts: true, want: call{"tpm", "host-b", wire.TPMState{SecondaryRef: secondaryRef, State: []byte("keys")}},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.StoreTPM(ctx, wire.TPMState{SecondaryRef: secondaryRef, State: []byte("keys")})
			},
		},
		{
			name: "sums", hosts: true, want: call{"sums", "host-b", wire.DigestRequest{SecondaryRef: secondaryRef, Disk: 1}}, gives: []byte("sums"),
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ImageSums(ctx, wire.DigestRequest{SecondaryRef: secondaryRef, Disk: 1})
			},
		},
		{
			name: "medium", hosts: true, want: call{"medium", "host-b", wire.MediumRequest{By: "host-b", Path: "/seed.iso", Length: 4}}, gives: wire.MediumPart{Data: []byte("seed")},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.Medium(ctx, wire.MediumRequest{By: "host-b", Path: "/seed.iso", Length: 4})
			},
		},
		{
			name: "may", hosts: true, want: call{"may", "host-b", leaseRequest}, gives: wire.LeaseAnswer{Decision: ft.LeaseGranted},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.MayServe(ctx, leaseRequest) },
		},
		{
			name: "pass on", hosts: true, want: call{"pass on", "host-b", leaseRequest}, gives: wire.LeaseAnswer{Decision: ft.LeaseGranted},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.PassOnLease(ctx, wire.PassedLease{By: "host-b", Request: leaseRequest})
			},
		},
		{
			name: "cancel switchover", hosts: true, want: call{"cancel switchover", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.CancelSwitchover(ctx, secondaryRef)
			},
		},
		{
			name: "halt", hosts: true, want: call{"halt", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.PausePrimary(ctx, secondaryRef)
			},
		},
		{
			name: "voters", want: call{Name: "voters"}, gives: wire.Voters{Leader: "host-a"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Voters(ctx) },
		},
		{
			name: "change voters", want: call{Name: "change voters", Arg: wire.VotersChange{Add: []ft.HostID{"host-d"}, By: by("ann@ws")}}, gives: wire.Voters{Settled: true},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ChangeVoters(ctx, wire.VotersChange{Add: []ft.HostID{"host-d"}, By: "ann@ws"})
			},
		},
		{
			name: "change rules", want: call{Name: "change rules", Arg: wire.RuleRequest{Remove: "db-*", By: by("ann@ws")}}, gives: wire.RuleChanged{Changed: true},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ChangeRules(ctx, wire.RuleRequest{Remove: "db-*", By: "ann@ws"})
			},
		},
		{
			name: "change guests", want: call{Name: "change guests", Arg: wire.GuestChanges{By: by("ann@ws")}}, gives: wire.GuestsChanged{},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ChangeGuests(ctx, wire.GuestChanges{By: "ann@ws"})
			},
		},
		{
			name: "config", want: call{Name: "config"}, gives: wire.Config{Leader: "host-a"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Config(ctx) },
		},
		{
			name: "configuration", want: call{Name: "configuration"}, gives: wire.Configuration{Incomplete: "why"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Configuration(ctx) },
		},
		{
			name: "change config", want: call{Name: "change config", Arg: wire.ConfigRequest{Unset: []string{"auto.even"}, By: by("ann@ws")}}, gives: wire.ConfigChanged{Changed: true},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.ChangeConfig(ctx, wire.ConfigRequest{Unset: []string{"auto.even"}, By: "ann@ws"})
			},
		},
		{
			name: "finish upgrade", want: call{Name: "finish upgrade", Arg: wire.UpgradeRequest{By: by("ann@ws")}}, gives: wire.OperationResponse{Changed: true},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.FinishUpgrade(ctx, wire.UpgradeRequest{By: "ann@ws"})
			},
		},
		{
			name: "recovery", want: call{Name: "recovery"}, gives: wire.Recovery{Host: "host-a"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Recovery(ctx) },
		},
		{
			name: "release replica", hosts: true, want: call{"release replica", "host-b", secondaryRef},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.DropReplica(ctx, secondaryRef)
			},
		},
		{
			name: "seat", hosts: true, want: call{"seat", "host-b", wire.VoterOrder{Leader: "host-b"}}, gives: wire.VoterAnswer{ServerID: "host-a/1"},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return c.SetVoter(ctx, wire.VoterOrder{Leader: "host-b"})
			},
		},
		{
			name: "run fence", hosts: true, want: call{"run fence", "host-b", fenceOrder}, gives: wire.FenceOutcome{Phase: ft.FenceRunning},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.RunFence(ctx, fenceOrder) },
		},
		{
			name: "read", hosts: true, want: call{"read", "host-b", secondaryRef}, gives: ft.GuestSpec{Name: "web"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.ReadGuest(ctx, secondaryRef) },
		},
		{
			name: "guest", want: call{Name: "guest", Arg: "u-1"}, gives: ft.Guest{UUID: "u-1", State: ft.GuestRunning},
			do: func(ctx context.Context, c *api.Client) (any, error) { return c.Guest(ctx, "u-1") },
		},
		{
			name: "autostart", hosts: true, want: call{"autostart", "host-b", "u-1"},
			do: func(ctx context.Context, c *api.Client) (any, error) { return none{}, c.Autostart(ctx, "u-1") },
		},
		{
			name: "mark", hosts: true, want: call{"mark vm-1s", "host-b", mark},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.SetGuestPair(ctx, "vm-1s", mark)
			},
		},
		{
			name: "unmark", hosts: true, want: call{"mark vm-1s", "host-b", (*ft.PairMetadata)(nil)},
			do: func(ctx context.Context, c *api.Client) (any, error) {
				return none{}, c.SetGuestPair(ctx, "vm-1s", nil)
			},
		},
	}
}

func seqs(all iter.Seq2[ft.Event, error]) (got []uint64, err error) {
	for e, err := range all {
		if err != nil {
			return got, err
		}
		got = append(got, e.Seq)
	}
	return got, nil
}

func followed(ctx context.Context, c *api.Client) (by []string, err error) {
	for v, err := range c.Follow(ctx, "p-1") {
		if err != nil {
			return by, err
		}
		by = append(by, v.Run.By)
	}
	return by, nil
}

func TestEveryCallReachesTheBackend(t *testing.T) {
	ca := newCA(t)
	for _, way := range []struct {
		name  string
		local bool
		plain bool
	}{{name: "mutual TLS"}, {name: "loopback without TLS", plain: true}, {name: "unix socket", local: true}} {
		t.Run(way.name, func(t *testing.T) {
			var a *agent
			var c *api.Client
			switch {
			case way.plain:
				a = start(t, nil, "host-a")
				c = peers(t, "host-b", nil, a).To("host-a")
			case way.local:
				a = start(t, ca, "host-a")
				c = client(t, api.Options{Socket: a.socket, Self: "host-b"})
			default:
				a = start(t, ca, "host-a")
				c = peers(t, "host-b", issue(t, ca, "host-b").client, a).To("host-a")
			}
			by := func(says string) string {
				switch {
				case way.local:
					return onSocket(t, says, "host-a")
				case way.plain:
					return gocmp.Or(says, "unknown")
				case says == "":
					return "certificate host-b"
				}
				return says + " (certificate host-b)"
			}
			for _, tt := range calls(by) {
				before := len(a.seen())
				gives, err := tt.do(t.Context(), c)
				if way.local && tt.hosts {
					asFault(t, err, ft.FaultForbidden, "only hosts may send this request, over TLS and not on the unix socket")
					if n := len(a.seen()); n != before {
						t.Errorf("%s: reached the backend over the unix socket", tt.name)
					}
					continue
				}
				if err != nil {
					t.Errorf("%s: %v", tt.name, err)
					continue
				}
				if tt.gives != nil {
					if d := cmp.Diff(gives, tt.gives); d != "" {
						t.Errorf("%s gives (-got +want):\n%s", tt.name, d)
					}
				}
				if d := cmp.Diff(a.seen()[before:], []call{tt.want}); d != "" {
					t.Errorf("%s: backend was asked (-got +want):\n%s", tt.name, d)
				}
			}
		})
	}
}
