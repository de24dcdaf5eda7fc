package api_test

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// call is a call that has reached a backend.
type call struct {
	Name string
	Peer ft.HostID
	Arg  any
}

// backend records its calls, and returns recognizable values.
type backend struct {
	pairs []overview.PairStatus // in Status
	host  ft.HostID

	mu      sync.Mutex
	calls   []call
	records []wire.AuditedRequest
	fail    error             // the answer to every call, unless nil
	views   chan wire.RunView // Follow yields these until it is closed; nil: one view
	left    chan struct{}     // closed when the context of that Follow has ended
}

// fails makes every call return err.
func (b *backend) fails(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fail = err
}

// streams makes Follow yield what is sent to views. left is closed when its caller has gone.
func (b *backend) streams(first ...wire.RunView) (views chan wire.RunView, left chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.views, b.left = make(chan wire.RunView, len(first)), make(chan struct{})
	for _, v := range first {
		b.views <- v
	}
	return b.views, b.left
}

func (b *backend) got(name string, peer ft.HostID, arg any) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls = append(b.calls, call{name, peer, arg})
	return b.fail
}

func (b *backend) seen() []call {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]call(nil), b.calls...)
}

func (b *backend) Version(context.Context) wire.VersionInfo {
	_ = b.got("version", "", nil)
	return wire.VersionInfo{Version: "1.0", Host: b.host}
}

func (b *backend) Checkup(_ context.Context, to []ft.HostID) (wire.Checkup, error) {
	return wire.Checkup{Host: b.host, Level: ft.LevelRack}, b.got("checkup", "", to)
}

func (b *backend) Audit(_ context.Context, since time.Duration) (wire.Audit, error) {
	b.mu.Lock()
	records := slices.Clone(b.records)
	b.mu.Unlock()
	return wire.Audit{Records: records}, b.got("audit", "", since)
}

func (b *backend) AuditRound(_ context.Context, since time.Duration) (wire.Audit, error) {
	return wire.Audit{Missing: []wire.AuditHost{{Host: "host-c", Error: "it is offline"}}}, b.got("audit round", "", since)
}

// record stores the audit records.
func (b *backend) record(r wire.AuditedRequest, _ bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.records = append(b.records, r)
}

func (b *backend) Checkups(context.Context) (wire.Round, error) {
	return wire.Round{Version: 1, By: b.host}, b.got("checkups", "", nil)
}

func (b *backend) Keys(context.Context) (wire.HostKeys, error) {
	return wire.HostKeys{Host: b.host}, b.got("keys", "", nil)
}

func (b *backend) KeyRound(context.Context) (wire.KeyRound, error) {
	return wire.KeyRound{Hosts: []wire.KeyAnswer{{Host: b.host}}}, b.got("key round", "", nil)
}

func (b *backend) TakeCertificate(_ context.Context, c wire.HostCertificate) error {
	return b.got("certificate", "", c)
}

func (b *backend) TakeTrust(_ context.Context, s wire.SignedTrust) (wire.KeyRound, error) {
	return wire.KeyRound{Hosts: []wire.KeyAnswer{{Host: "host-c"}}}, b.got("trust", "", s)
}

func (b *backend) ShareKeys(_ context.Context, peer ft.HostID, k wire.SharedKeys) (wire.SharedKeys, error) {
	return wire.SharedKeys{Trust: wire.SignedTrust{Trust: []byte("2")}}, b.got("share", peer, k)
}

func (b *backend) ChangeKeyring(_ context.Context, r wire.KeyringRequest) (wire.KeyringChange, error) {
	return wire.KeyringChange{Step: wire.KeyAdded}, b.got("ring", "", r)
}

func (b *backend) TakeProbe(_ context.Context, peer ft.HostID, r wire.ProbeRequest) (wire.ProbeAnswer, error) {
	return wire.ProbeAnswer{MigrationURI: "qemu+tls://host-a/system", Memory: &wire.ProbePort{Address: "host-a:49215", Token: "t"}}, b.got("visit", peer, r)
}

func (b *backend) Status(context.Context) (overview.Status, error) {
	return overview.Status{Version: 1, Leader: &b.host, Term: 4, Level: ft.LevelRack, Pairs: b.pairs, GuestCount: &overview.GuestCount{}}, b.got("status", "", nil)
}

func (b *backend) Snapshot(context.Context) (ft.Snapshot, error) {
	return exampleSnapshot, b.got("snapshot", "", nil)
}

func (b *backend) Propose(_ context.Context, r wire.PlanRequest) (ft.Plan, error) {
	return plan("p-1", "a <b> & c"), b.got("propose", "", r)
}

// moves are those of the plans with these ids.
var moves = map[string][]ft.Move{
	"p-group":     {{Pair: "db/pg-1", Kind: ft.KindMove, Group: "db", Unpaired: true}},
	"p-leave":     {{Pair: "host-b/web", Kind: ft.KindDrain, Unpaired: true}},
	"p-migrate":   {{Pair: "web", Kind: ft.KindMove, Unpaired: true}},
	"p-unprotect": {{Pair: "web", Kind: ft.KindUnprotect}},
}

func (b *backend) Plan(_ context.Context, id string) (ft.Plan, error) {
	p := plan(id, "")
	p.Moves = moves[id]
	return p, b.got("plan", "", id)
}

func (b *backend) Apply(_ context.Context, id string, r wire.ApplyRequest) error {
	return b.got("apply "+id, "", r)
}

func (b *backend) Run(_ context.Context, id string) (wire.RunView, error) {
	if id == "panic" {
		panic("broken on purpose")
	}
	return view(id), b.got("run", "", id)
}

func (b *backend) Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error] {
	return func(yield func(wire.RunView, error) bool) {
		if err := b.got("follow", "", id); err != nil {
			yield(wire.RunView{}, err)
			return
		}
		b.mu.Lock()
		views, left := b.views, b.left
		b.mu.Unlock()
		if views == nil {
			yield(view(id), nil)
			return
		}
		for {
			select {
			case v, ok := <-views:
				switch {
				case !ok:
					return
				case v.Run.By == "fault":
					yield(wire.RunView{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no longer the leader"})
					return
				case v.Run.By == "panic":
					panic("broken on purpose")
				case !yield(v, nil):
					return
				}
			case <-ctx.Done():
				close(left)
				yield(wire.RunView{}, ctx.Err())
				return
			}
		}
	}
}

func (b *backend) Plans(context.Context) (wire.PlanList, error) {
	return wire.PlanList{Stored: []ft.StoredPlan{{Plan: plan("p-1", "")}}, Run: &ft.RunSummary{Plan: "p-0"}}, b.got("plans", "", nil)
}

func (b *backend) Operate(_ context.Context, o wire.Operation) (wire.OperationResponse, error) {
	return wire.OperationResponse{Changed: o.Reason != "nothing new", Text: "so it is", Target: o.Target}, b.got("operate", "", o)
}

func (b *backend) History(context.Context) (wire.History, error) {
	return wire.History{Runs: []ft.RunSummary{{Plan: "p-1"}}}, b.got("history", "", nil)
}

func (b *backend) Leader(context.Context) (wire.LeaderInfo, error) {
	return wire.LeaderInfo{Leadership: ft.Leadership{Leader: b.host, Term: 4}, Voters: []ft.HostID{b.host}}, b.got("leader", "", nil)
}

func (b *backend) Transfer(_ context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	return wire.LeaderInfo{Leadership: ft.Leadership{Leader: r.To, Term: 5}}, b.got("transfer", "", r)
}

func (b *backend) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(yield func(ft.Event, error) bool) {
		if err := b.got("events", "", f); err != nil {
			yield(ft.Event{}, err)
			return
		}
		if yield(ft.Event{Seq: 41, Kind: ft.EventMove, Text: "one"}, nil) && yield(ft.Event{Seq: 42, Kind: ft.EventPair, Text: "two"}, nil) && f.Follow {
			<-ctx.Done()
		}
	}
}

func (b *backend) SetPair(_ context.Context, p wire.PairSet) error { return b.got("set", "", p) }

func (b *backend) UnsetPair(_ context.Context, name string) error { return b.got("unset", "", name) }

func (b *backend) SetGroup(_ context.Context, g ft.GroupSet) error { return b.got("group", "", g) }

func (b *backend) UnsetGroup(_ context.Context, name string) error { return b.got("ungroup", "", name) }

func (b *backend) SetGuestGroup(_ context.Context, peer ft.HostID, uuid string, m *ft.GroupMetadata) error {
	return b.got("mark group "+uuid, peer, m)
}

func (b *backend) TakeReport(_ context.Context, peer ft.HostID, r ft.Report) (wire.ReportAnswer, error) {
	return wire.ReportAnswer{Settings: &ft.SettingsState{Values: ft.ClusterSettings{"failover.mode": `"off"`}}}, b.got("report", peer, r)
}

func (b *backend) TakeOrder(_ context.Context, peer ft.HostID, o ft.Order) (ft.OrderStatus, error) {
	return ft.OrderStatus{ID: o.ID, Phase: ft.OrderChecking}, b.got("order", peer, o)
}

func (b *backend) Preflight(_ context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	return ft.Preflight{Version: 1, Pair: r.Pair, To: r.To}, b.got("preflight", "", r)
}

func (b *backend) CheckOrder(_ context.Context, peer ft.HostID, o ft.Order) ([]ft.Check, error) {
	return []ft.Check{{Code: "cpu", Result: ft.CheckWarning, Host: "host-a"}}, b.got("check order", peer, o)
}

func (b *backend) CheckArrival(_ context.Context, peer ft.HostID, r wire.ReservationRequest) ([]ft.Check, error) {
	return []ft.Check{{Code: "disk", Result: ft.CheckFails, Host: "host-a"}}, b.got("check arrival", peer, r)
}

func (b *backend) AbortOrder(_ context.Context, peer ft.HostID, a wire.OrderAbort) (ft.OrderStatus, error) {
	return ft.OrderStatus{ID: a.ID, Phase: ft.OrderMigrating}, b.got("abort", peer, a)
}

func (b *backend) Reserve(_ context.Context, peer ft.HostID, r wire.ReservationRequest) (wire.Reservation, error) {
	return wire.Reservation{DestURI: "qemu+tls://x/system"}, b.got("reserve", peer, r)
}

func (b *backend) Release(_ context.Context, peer ft.HostID, id string) error {
	return b.got("release", peer, id)
}

func (b *backend) Guest(_ context.Context, uuid string) (ft.Guest, error) {
	return ft.Guest{UUID: uuid, State: ft.GuestRunning}, b.got("guest", "", uuid)
}

func (b *backend) BuildSecondary(_ context.Context, peer ft.HostID, r wire.CreateSecondary) (wire.Endpoint, error) {
	return wire.Endpoint{Address: "10.0.0.9"}, b.got("build", peer, r)
}

func (b *backend) DropSecondary(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("drop", peer, r)
}

func (b *backend) OutdateSecondary(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("fence", peer, r)
}

func (b *backend) StartFailover(_ context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	return wire.FailoverView{Pair: r.Pair}, b.got("failover", "", r)
}

func (b *backend) Suspend(_ context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	return ft.Suspension{By: "ann@ws"}, b.got("suspend", "", r)
}

func (b *backend) Verify(_ context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	return ft.Verification{TotalBytes: 1}, b.got("verify", "", r)
}

func (b *backend) StartTestBoot(_ context.Context, r wire.TestBootRequest) (wire.TestBoot, error) {
	return wire.TestBoot{Pair: "web"}, b.got("test boot", "", r)
}

func (b *backend) TestBootOn(_ context.Context, r ft.HostID) (wire.TestBoot, error) {
	return wire.TestBoot{Pair: "web"}, b.got("test boot on", "", r)
}

func (b *backend) VerifyGuest(_ context.Context, peer ft.HostID, r wire.VerifyOrder) (ft.Verification, error) {
	return ft.Verification{TotalBytes: 1}, b.got("verify guest", peer, r)
}

func (b *backend) BootReplica(_ context.Context, peer ft.HostID, r wire.TestBootOrder) (wire.TestBoot, error) {
	return wire.TestBoot{Pair: "web"}, b.got("boot replica", peer, r)
}

func (b *backend) ReplicaMap(_ context.Context, peer ft.HostID, r wire.MapRequest) (wire.DataMap, error) {
	return wire.DataMap{End: 1}, b.got("replica map", peer, r)
}

func (b *backend) BudgetShare(_ context.Context, peer ft.HostID, r wire.ShareRequest) (wire.Share, error) {
	return wire.Share{Limit: 1}, b.got("share", peer, r)
}

func (b *backend) ReplicaSums(_ context.Context, peer ft.HostID, r wire.SumsRequest) (wire.Digests, error) {
	return wire.Digests{Sums: []byte{1}}, b.got("replica sums", peer, r)
}

func (b *backend) SuspendGuest(_ context.Context, peer ft.HostID, r wire.SuspendReplication) error {
	return b.got("suspend guest", peer, r)
}

func (b *backend) Unprotect(_ context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	return wire.Unprotected{Pair: r.Pair}, b.got("unprotect", "", r)
}

func (b *backend) ChangeArchive(_ context.Context, r wire.ArchiveChange) (wire.ArchiveChangeResponse, error) {
	return wire.ArchiveChangeResponse{}, b.got("archive", "", r)
}

func (b *backend) Failback(_ context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error) {
	return wire.FailbackPlan{Version: 1}, b.got("failback", "", r)
}

func (b *backend) Discard(_ context.Context, r wire.DiscardRequest) (overview.StaleCopy, error) {
	return overview.StaleCopy{UUID: r.UUID}, b.got("discard", "", r)
}

func (b *backend) Resize(_ context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	return wire.Resized{Bytes: 1}, b.got("resize", "", r)
}

func (b *backend) GrowDisk(_ context.Context, peer ft.HostID, r wire.GrowDisk) (wire.Resized, error) {
	return wire.Resized{Bytes: 1}, b.got("grow disk", peer, r)
}

func (b *backend) ChangeProtection(_ context.Context, r wire.ProtectRequest) (wire.OperationResponse, error) {
	return wire.OperationResponse{Changed: true}, b.got("change protection", "", r)
}

func (b *backend) SetGuestSettings(_ context.Context, peer ft.HostID, uuid string, s ft.PairSettings) error {
	return b.got("settings of "+uuid, peer, s)
}

func (b *backend) GrowReplica(_ context.Context, peer ft.HostID, r wire.GrowReplica) (wire.Grown, error) {
	return wire.Grown{Dirty: true}, b.got("grow replica", peer, r)
}

func (b *backend) FailoverStatus(_ context.Context, pair string) (wire.FailoverView, error) {
	return wire.FailoverView{Pair: pair}, b.got("failover of", "", pair)
}

func (b *backend) Protect(_ context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	return wire.Protecting{Pair: r.Guest}, b.got("protect", "", r)
}

func (b *backend) ProtectAll(_ context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error) {
	return wire.ProtectAll{Guests: []wire.Protectable{{Guest: "web", To: "host-c"}}}, b.got("protect all", "", r)
}

func (b *backend) Fence(_ context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	return wire.FenceView{Host: r.Host, Phase: ft.FenceRunning}, b.got("fence host", "", r)
}

func (b *backend) TestNotify(_ context.Context, r wire.NotifyTest) ([]wire.NotifyResult, error) {
	return []wire.NotifyResult{{Name: "pager"}}, b.got("notify", "", r)
}

func (b *backend) Deliver(_ context.Context, peer ft.HostID, d wire.Delivery) (wire.NotifyResult, error) {
	return wire.NotifyResult{Name: d.Receiver}, b.got("deliver", peer, d)
}

func (b *backend) ReportsLeaderless(_ context.Context, peer ft.HostID, q wire.LeaderlessQuery) (wire.LeaderlessAnswer, error) {
	return wire.LeaderlessAnswer{Reports: true}, b.got("leaderless", peer, q)
}

func (b *backend) GuestHardware(_ context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error) {
	return wire.GuestHardware{CPUs: 2}, b.got("hardware", "", string(at)+" "+uuid)
}

func (b *backend) Fencing(_ context.Context, h ft.HostID) (wire.FenceView, error) {
	return wire.FenceView{Host: h, Phase: ft.FenceOff}, b.got("fencing", "", h)
}

func (b *backend) Voters(context.Context) (wire.Voters, error) {
	return wire.Voters{Leader: "host-a"}, b.got("voters", "", nil)
}

func (b *backend) ChangeRules(_ context.Context, r wire.RuleRequest) (wire.RuleChanged, error) {
	return wire.RuleChanged{Changed: true}, b.got("change rules", "", r)
}

func (b *backend) ChangeGuests(_ context.Context, r wire.GuestChanges) (wire.GuestsChanged, error) {
	return wire.GuestsChanged{}, b.got("change guests", "", r)
}

func (b *backend) Config(context.Context) (wire.Config, error) {
	return wire.Config{Leader: "host-a"}, b.got("config", "", nil)
}

func (b *backend) Configuration(context.Context) (wire.Configuration, error) {
	return wire.Configuration{Incomplete: "why"}, b.got("configuration", "", nil)
}

func (b *backend) ChangeConfig(_ context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error) {
	return wire.ConfigChanged{Changed: true}, b.got("change config", "", r)
}

func (b *backend) FinishUpgrade(_ context.Context, r wire.UpgradeRequest) (wire.OperationResponse, error) {
	return wire.OperationResponse{Changed: true}, b.got("finish upgrade", "", r)
}

func (b *backend) ChangeVoters(_ context.Context, c wire.VotersChange) (wire.Voters, error) {
	return wire.Voters{Settled: true}, b.got("change voters", "", c)
}

func (b *backend) Recovery(context.Context) (wire.Recovery, error) {
	return wire.Recovery{Host: "host-a"}, b.got("recovery", "", nil)
}

func (b *backend) Recover(context.Context) error { return b.got("recover", "", nil) }

func (b *backend) LastStatus(context.Context) (wire.LastStatus, error) {
	return wire.LastStatus{Host: "host-a"}, b.got("last status", "", nil)
}

func (b *backend) RetiredCopy(_ context.Context, guest string) (wire.RetiredCopy, error) {
	return wire.RetiredCopy{Guest: guest}, b.got("retired copy", "", guest)
}

func (b *backend) FreeCopy(_ context.Context, r wire.FreeRequest) (wire.RetiredCopy, error) {
	return wire.RetiredCopy{Guest: r.Guest, Freed: true}, b.got("free", "", r)
}

func (b *backend) StandaloneView(_ context.Context, guest string) (wire.StandaloneView, error) {
	return wire.StandaloneView{Pair: guest}, b.got("standalone view", "", guest)
}

func (b *backend) Standalone(_ context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error) {
	return wire.StandaloneView{Pair: r.Guest, Forced: true}, b.got("standalone", "", r)
}

func (b *backend) PrepareShutdown(context.Context) error { return b.got("shutdown", "", nil) }

func (b *backend) DropReplica(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("release replica", peer, r)
}

func (b *backend) SetVoter(_ context.Context, peer ft.HostID, o wire.VoterOrder) (wire.VoterAnswer, error) {
	return wire.VoterAnswer{ServerID: "host-a/1"}, b.got("seat", peer, o)
}

func (b *backend) RunFence(_ context.Context, peer ft.HostID, o wire.FenceOrder) (wire.FenceOutcome, error) {
	return wire.FenceOutcome{Phase: ft.FenceRunning}, b.got("run fence", peer, o)
}

func (b *backend) MayServe(_ context.Context, peer ft.HostID, a wire.LeaseRequest) (wire.LeaseAnswer, error) {
	return wire.LeaseAnswer{Decision: ft.LeaseGranted}, b.got("may", peer, a)
}

func (b *backend) PassOnLease(_ context.Context, peer ft.HostID, r wire.PassedLease) (wire.LeaseAnswer, error) {
	return wire.LeaseAnswer{Decision: ft.LeaseGranted}, b.got("pass on", peer, r.Request)
}

func (b *backend) CancelSwitchover(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("cancel switchover", peer, r)
}

func (b *backend) PausePrimary(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("halt", peer, r)
}

func (b *backend) ReadGuest(_ context.Context, peer ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error) {
	return ft.GuestSpec{Name: "web"}, b.got("read", peer, r)
}

func (b *backend) PromoteSecondary(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("promote", peer, r)
}

func (b *backend) WithdrawSecondary(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("withdraw", peer, r)
}

func (b *backend) ReceiveGuest(_ context.Context, peer ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	return wire.SwitchoverTarget{Peer: "CN=host-c"}, b.got("receive", peer, r)
}

func (b *backend) Promise(_ context.Context, peer ft.HostID, r wire.PromiseRequest) (wire.Promise, error) {
	return wire.Promise{Tolerance: ft.MaxTolerance}, b.got("promise", peer, r)
}

func (b *backend) Heartbeat(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("beat", peer, r)
}

func (b *backend) LogAttestation(_ context.Context, peer ft.HostID, r wire.AttestationRequest) (wire.LogAttestation, error) {
	return wire.LogAttestation{}, b.got("word", peer, r)
}

func (b *backend) RotateRecent(_ context.Context, peer ft.HostID, r wire.RecentRequest) (wire.RecentAnswer, error) {
	return wire.RecentAnswer{}, b.got("recent", peer, r)
}

func (b *backend) MarkCompared(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	return b.got("compared", peer, r)
}

func (b *backend) ReopenReplica(_ context.Context, peer ft.HostID, r wire.ReopenRequest) error {
	return b.got("reopen", peer, r)
}

func (b *backend) StoreTPM(_ context.Context, peer ft.HostID, s wire.TPMState) error {
	return b.got("tpm", peer, s)
}

func (b *backend) Medium(_ context.Context, peer ft.HostID, r wire.MediumRequest) (wire.MediumPart, error) {
	return wire.MediumPart{Data: []byte("seed")}, b.got("medium", peer, r)
}

func (b *backend) ImageSums(_ context.Context, peer ft.HostID, r wire.DigestRequest) ([]byte, error) {
	return []byte("sums"), b.got("sums", peer, r)
}

func (b *backend) Autostart(_ context.Context, peer ft.HostID, uuid string) error {
	return b.got("autostart", peer, uuid)
}

func (b *backend) SetGuestPair(_ context.Context, peer ft.HostID, domain string, meta *ft.PairMetadata) error {
	return b.got("mark "+domain, peer, meta)
}

func plan(id, reason string) ft.Plan {
	return ft.Plan{ID: id, Reason: reason, Matrix: ft.PlanMatrix{Level: ft.LevelRack}}
}

// view returns a run that is recognizable by who applied it.
func view(by string) wire.RunView { return wire.RunView{Run: ft.Run{Plan: plan("p-1", ""), By: by}} }

var exampleSnapshot = ft.Snapshot{
	Version: 1, Policy: ft.DefaultPolicy(),
	Hosts: []ft.Host{{Name: "host-a", Labels: ft.Labels{Rack: "fd1"}}},
	Pairs: []ft.Pair{},
}

func (b *backend) WantReplicas(_ context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	return nil, b.got("want replicas", "", r)
}

func (b *backend) ReplicaProgress(_ context.Context, r wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	return nil, b.got("replica progress", "", r)
}

func (b *backend) Power(_ context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	return wire.PowerResponse{Pair: "web"}, b.got("power", "", r)
}

func (b *backend) PowerGuest(_ context.Context, peer ft.HostID, o wire.PowerOrder) error {
	return b.got("power guest", peer, o)
}

func (b *backend) Submit(_ context.Context, r wire.Submission) (wire.OperationStatus, error) {
	return wire.OperationStatus{ID: r.ID, Text: "move web to host-b"}, b.got("submit", "", r)
}

func (b *backend) WatchOperation(_ context.Context, r wire.OperationWatch) (wire.OperationUpdate, error) {
	return wire.OperationUpdate{After: r.After}, b.got("watch", "", r)
}

func (b *backend) CancelOperation(_ context.Context, r wire.OperationCancel) (wire.OperationStatus, error) {
	return wire.OperationStatus{ID: r.ID}, b.got("cancel operation", "", r)
}

func (b *backend) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{Version: 1}, b.got("operations", "", nil)
}
