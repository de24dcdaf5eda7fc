package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	product "ftagent/internal/host"
	"ftagent/internal/host/syncrep"
	"ftagent/internal/leader"
	"ftagent/internal/leader/decide"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/vtime"
)

// Safeguard is a safety rule of mirrored guests that a mutant can remove (Mutants.Without). DESIGN.md lists them in a table.
type Safeguard string

// The safeguards.
const (
	RequiredReplica        Safeguard = "latch"
	AloneBeforeOpen        Safeguard = "alone-before-open"
	AnswerNamesGeneration  Safeguard = "answer-names-generation"
	NoAloneAfterTakeover   Safeguard = "no-alone-after-takeover"
	TakeoverNeedsInSync    Safeguard = "takeover-needs-in-sync"
	OrderNamesGeneration   Safeguard = "order-names-generation"
	LateInSyncRefused      Safeguard = "late-in-sync-refused"
	RevokeBeforeStart      Safeguard = "seal-before-start"
	NoOutdateAfterRevoke   Safeguard = "no-resign-after-seal"
	NoRevokeAfterOutdate   Safeguard = "no-seal-after-resign"
	NoSecondExport         Safeguard = "no-second-export"
	ShutBeforeInSync       Safeguard = "shut-before-in-sync"
	BootNeedsLedger        Safeguard = "boot-needs-ledger"
	NoAbortOnSilence       Safeguard = "no-abort-on-silence"
	AbortOnRefusal         Safeguard = "abort-on-refusal"
	WaitForLease           Safeguard = "wait-for-lease"
	LeaseFromCopy          Safeguard = "lease-from-copy"
	WaitForWatchdog        Safeguard = "wait-for-watchdog"
	HeartbeatBeforeShut    Safeguard = "beat-before-shut"
	WriteToEveryCopy       Safeguard = "write-to-every-copy"
	LeaseFromEveryCopy     Safeguard = "lease-from-every-copy"
	KernelIsSilent         Safeguard = "kernel-is-silent"
	NoteHasTimes           Safeguard = "note-has-times"
	NoWithdrawalAfterStart Safeguard = "no-withdrawal-after-start"
	LeaseNeedsPromise      Safeguard = "lease-needs-promise"
	PromiseIsKept          Safeguard = "promise-is-kept"
	PauseAtStart           Safeguard = "pause-at-start"
	TrimLooksAgain         Safeguard = "trim-looks-again"
	FlushBeforeRequire     Safeguard = "flush-before-latch"
	RotationFlushes        Safeguard = "rotation-flushes"
	RecentUntilFlushed     Safeguard = "recent-until-flushed"
	RecentAreSent          Safeguard = "recent-are-sent"
	CompareAfterCatchUp    Safeguard = "compare-after-catch-up"
	CommitBeforeRun        Safeguard = "commit-before-run"
	CommitOutdatesOthers   Safeguard = "commit-outdates-others"
	NoGiveUpAfterCommit    Safeguard = "no-give-up-after-commit"
	NextWaitsForLease      Safeguard = "next-waits-for-lease"
	KeptStaysRequired      Safeguard = "kept-stays-latched"
	SiblingRecentAreSent   Safeguard = "sibling-recent-are-sent"
	OldCopyIsStopped       Safeguard = "old-copy-is-stopped"
)

// flaws returns the defects that the simulated relays have when g is removed.
func (g Safeguard) flaws() qemusim.Flaws {
	return qemusim.Flaws{FailsOpen: g == RequiredReplica, AnyReplica: g == WriteToEveryCopy, PrimaryNotRevoked: g == RevokeBeforeStart, Unflushed: g == FlushBeforeRequire}
}

// hostOptions returns a host's options with the dependencies broken so that g is removed.
func (g Safeguard) hostOptions(o product.Options) product.Options {
	switch g {
	case "":
		return o
	case NoteHasTimes:
		o.Files.Stat = func(context.Context, string) (ft.FileStat, error) { return ft.FileStat{Inode: 1}, nil }
	case PromiseIsKept:
		_ = o.Files.Data.Remove("tolerance.json") // it is in memory
	default:
	}
	o.Relay = lyingRelay{o.Relay.(*qemusim.Relay), g}
	return o
}

// lyingRelay is a relay that hides information or ignores requests, so that the agent cannot enforce a safeguard.
type lyingRelay struct {
	*qemusim.Relay
	without Safeguard
}

func (r lyingRelay) Require(ctx context.Context, uuid string, generation int) error {
	if r.without == ShutBeforeInSync && generation > 1 {
		return nil
	}
	return r.Relay.Require(ctx, uuid, generation)
}

func (r lyingRelay) Flush(ctx context.Context, uuid string, generation int) error {
	if r.without == RotationFlushes {
		return nil
	}
	return r.Relay.Flush(ctx, uuid, generation)
}

func (r lyingRelay) Guests(ctx context.Context) ([]relay.Guest, error) {
	all, err := r.Relay.Guests(ctx)
	for _, g := range all {
		for i := range g.Replicas {
			r.disguise(&g.Replicas[i], g.Replicas)
		}
	}
	return all, err
}

func (r lyingRelay) disguise(replica *relay.Replica, all []relay.Replica) {
	switch r.without {
	case ShutBeforeInSync:
		replica.Required = true
	case LeaseFromCopy:
		replica.Answered = false
	case HeartbeatBeforeShut: // a relay treats its own start as a heartbeat
		replica.Answered = true
	case LeaseFromEveryCopy:
		for _, o := range all {
			if o.Required && o.Answered {
				replica.HeartbeatAge = min(replica.HeartbeatAge, o.HeartbeatAge)
			}
		}
	default:
	}
}

// replicaMonitorOptions breaks the requests by which a guest drops its replica or gets a lease, so that g is removed.
func (g Safeguard) replicaMonitorOptions(o syncrep.Options) syncrep.Options {
	ask, outdateSelf := o.Ask, o.OutdateSelf
	switch g {
	case AloneBeforeOpen:
		o.Ask = func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
			return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
		}
	case AnswerNamesGeneration: // use the answer about the previous replica
		o.Ask = func(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
			q.Instance.Generation = max(1, q.Instance.Generation-1)
			return ask(ctx, q)
		}
	case NoAloneAfterTakeover:
		o.Ask = func(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
			a, err := ask(ctx, wire.LeaseRequest{Instance: q.Instance, Down: true})
			if err == nil && (a.Record.FailoverInProgress() || a.Record.Host != o.Host) {
				return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
			}
			return ask(ctx, q)
		}
	case KeptStaysRequired:
		o.Ask = func(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
			a, err := ask(ctx, q)
			a.Record.Kept = nil
			return a, err
		}
	case NoOutdateAfterRevoke:
		o.OutdateSelf = func(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
			err := outdateSelf(ctx, at, r)
			if fault, ok := errors.AsType[*ft.Fault](err); ok && fault.Code == ft.FaultForbidden || errors.As(err, new(*ft.Refusal)) {
				return nil
			}
			return err
		}
	case NoRevokeAfterOutdate: // the host answers, and remembers nothing
		o.OutdateSelf = o.Heartbeat
	case LeaseNeedsPromise:
		o.Promise = func(context.Context, ft.HostID) (ft.Tolerance, error) { return ft.MaxTolerance, nil }
	case LeaseFromCopy:
		o.Heartbeat = func(ctx context.Context, _ ft.HostID, r wire.SecondaryRef) error {
			_, err := ask(ctx, wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: r.Pair, UUID: r.UUID, Host: r.By, Generation: r.Generation}, Down: true})
			return err
		}
	default:
	}
	return o
}

// beforeReopen makes a replica whose process has died look as if it had only closed its exports.
func (g Safeguard) beforeReopen(ctx context.Context, b *agent, uuid string) {
	if x := b.instance(uuid); g == NoSecondExport && x != nil && x.qemu() == nil && b.kvm.Start(ctx, uuid) == nil {
		_ = qmp.On(x.qemu()).BlockdevAdd(ctx, qmp.Null{Name: "beats"}) // the name is free
	}
}

// afterBoot starts a host's mirrored guests as libvirt's own autostart would.
func (g Safeguard) afterBoot(h *host) {
	for _, d := range slices.Clone(h.domains) {
		if x := d.instance; g == BootNeedsLedger && x != nil && x.mirrored() && x.metadata().Role == ft.RolePrimary {
			_ = h.kvm.Start(context.Background(), d.g.uuid) // no call fails here
		}
	}
}

// spares reports whether the lease enforcer's pause or destruction of x has no effect. x may be nil.
func (g Safeguard) spares(x *instance) bool {
	return g == OldCopyIsStopped && x != nil && x.isOldCopy()
}

// withReplication returns a copy of g whose replication metadata has been modified by change.
func withReplication(g ft.Guest, change func(*ft.Replication)) ft.Guest {
	g.Pair = new(*g.Pair)
	g.Pair.Replication = new(*g.Pair.Replication)
	change(g.Pair.Replication)
	return g
}

// promoting returns the context for the promotion of x, with a clock that skips the lease wait if g removes that wait. x may be
// nil.
func (g Safeguard) promoting(ctx context.Context, x *instance) context.Context {
	next := x != nil && x.s.fig.Faults[countNext] > 0
	if g == WaitForLease || g == NextWaitsForLease && next {
		return clock.With(ctx, impatient{vtime.ThreadOf(ctx)})
	}
	return ctx
}

// impatient is a clock that skips long waits.
type impatient struct{ clock.Clock }

func (c impatient) Wait(ctx context.Context, d time.Duration, ready func() bool) error {
	if d > 300*time.Millisecond {
		d = 0
	}
	return c.Clock.Wait(ctx, d, ready)
}

// step breaks the leader's decisions.
func (g Safeguard) step(now time.Time, st leader.State, v ft.View) (leader.State, []leader.Action) {
	truth := st.Ledger
	switch g {
	case TakeoverNeedsInSync:
		v = ungenerated(v, st.Ledger, true)
	case LateInSyncRefused:
		v = ungenerated(v, st.Ledger, false)
	case NoAbortOnSilence:
		st.Ledger = withFailovers(st.Ledger, func(f *ft.Failover) { f.Copied = false }) // as if its target could not have written
	case NoGiveUpAfterCommit:
		st.Ledger = withFailovers(st.Ledger, func(f *ft.Failover) { f.Committed, f.StartNote = false, ft.StartNote{} })
	case WaitForWatchdog:
		st.Settings.Failover.Quiet = 0
	default:
	}
	next, acts := decide.Step(now, st, v)
	for _, a := range acts {
		switch e := a.Propose; {
		case e == nil:
		case g == NoGiveUpAfterCommit && e.Kind == ledger.EntryFailoverResult:
			e.Failover.Committed = truth.FailoverRecord(e.Failover.Pair).Failover.Committed
		case g == CommitOutdatesOthers && e.Kind == ledger.EntryFailover: // the commit outdates replicas only up to this generation
			e.Failover.Generation = e.Failover.ReplicaGeneration + 1
		}
	}
	return next, slices.DeleteFunc(acts, func(a leader.Action) bool {
		e := a.Propose
		return g == AbortOnRefusal && e != nil && e.Kind == ledger.EntryFailoverResult && e.Failover.Phase == ft.FailoverFailed
	})
}

// withFailovers returns a ledger in which each failover has undergone a change.
func withFailovers(l ledger.Ledger, change func(*ft.Failover)) ledger.Ledger {
	l.FailoverRecords = slices.Clone(l.FailoverRecords)
	for i, w := range l.FailoverRecords {
		if f := w.Failover; f != nil {
			l.FailoverRecords[i].Failover = new(*f)
			change(l.FailoverRecords[i].Failover)
		}
	}
	return l
}
