package ft

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// stored has metadata for each state that they can have, as the released version writes them.
var stored = map[ReplicationState]Replication{
	Unknown:         {},
	Unprotected:     {State: ProtectionUnprotected},
	Syncing:         {State: ProtectionSeeding, Next: "c"},
	Protected:       {State: ProtectionProtected},
	Replacing:       {State: ProtectionMoving, Next: "c"},
	Degraded:        {State: ProtectionDegraded},
	Diskless:        {State: ProtectionProtected, LocalDiskFailure: "vda: full"},
	Suspended:       {State: ProtectionUnprotected, Suspended: &Suspension{Until: noon}},
	NeedsResync:     {State: ProtectionUnprotected, Suspended: &Suspension{}},
	ReplicaSyncing:  {State: ProtectionSeeding},
	ReplicaInSync:   {State: ProtectionProtected},
	ReplicaOutdated: {State: ProtectionProtected, Outdated: true},
	ReplicaInvalid:  {State: ProtectionSeeding, Outdated: true},
	FormerPrimary:   {State: ProtectionUnprotected, Outdated: true},
}

// instanceIn returns the metadata of an instance of generation 5 whose peer is on host b.
func instanceIn(kind Mechanism, s ReplicationState) PairMetadata {
	r := stored[s]
	r.Generation, r.Peer = 5, Peer{Host: "b"}
	m := PairMetadata{Name: "db", Role: RolePrimary, Mechanism: kind, Replication: &r}
	if s.isOneOf(anySecondary...) {
		m.Role = RoleSecondary
	}
	return m
}

// Each event, in each state of each kind, leads to a state of its row, or is refused if it has no row.
func TestApplyFollowsTheTable(t *testing.T) {
	events := []ReplicationEvent{
		StartSync{On: "c"},
		StartReplacement{On: "c"},
		CompleteSync{Generation: 6},
		AbortReplacement{},
		LoseReplica{Generation: 4},
		ForgetReplica{On: "c"},
		AbortSync{},
		GoStandalone{},
		GoStandalone{Resync: true},
		Reboot{},
		SkipGenerations{UpTo: 9},
		SetSuspension{},
		SetSuspension{Suspension{Until: noon}},
		LoseDisks{Why: "vda: full"},
		MarkInSync{},
		DeferComparison{},
		MarkCompared{},
		Outdate{},
		Invalidate{},
		BeginResync{Generation: 6},
		RestoreEarlier{Generation: 4},
		Promote{Generation: 5},
		PromoteOutdated{Generation: 105},
		Retire{},
		HandOver{},
		HandOver{Outdated: true},
		TakeBack{},
		TakeBack{Standalone: true},
		Arrive{As: Protected},
		Arrive{As: NeedsResync},
		Arrive{As: Unprotected},
		TurnAway{Was: *instanceIn(MechanismMirror, ReplicaInSync).Replication},
		Reconfigure(func(r *Replication) { r.VHost = true }),
	}
	used := map[int]bool{}
	for _, kind := range []Mechanism{MechanismMirror, MechanismCOLO} {
		for from := range stored {
			m := instanceIn(kind, from)
			if got := m.State(); got != from {
				if kind == MechanismMirror {
					t.Errorf("State() = %v, want %v", got, from)
				}
				continue
			}
			for _, e := range events {
				row := slices.IndexFunc(transitions, func(r transition) bool {
					return reflect.TypeOf(r.event) == reflect.TypeOf(e) && kind.Has(r.requiredTrait) && from.isOneOf(r.from...)
				})
				used[row] = true
				got, err := m.Apply(e)
				if errors.Is(err, ErrTransition) != (row < 0) || !kind.CanBecome(from, got.State()) {
					t.Errorf("%v in %v, %T: got %v, %v; its row is %d", kind, from, e, got.State(), err, row)
				}
				if diff := cmp.Diff(instanceIn(kind, from), m); diff != "" {
					t.Fatalf("%T has changed its receiver:\n%s", e, diff)
				}
			}
		}
	}
	for i, row := range transitions {
		if !used[i] {
			t.Errorf("row %d, of %T, was never used", i, row.event)
		}
	}
}

func TestNothingReliesOnAnUncomparedReplica(t *testing.T) {
	for from, events := range map[ReplicationState][]ReplicationEvent{
		Protected:     {HandOver{}, LoseDisks{Why: "vda: full"}, StartReplacement{On: "c"}},
		ReplicaInSync: {Promote{Generation: 5}, Arrive{As: Protected}},
	} {
		m := instanceIn(MechanismMirror, from)
		m.Replication.Uncompared = true
		for _, e := range events {
			_, before := m.Apply(e)
			if _, after := m.Apply(MarkCompared{}, e); !errors.Is(before, ErrTransition) || after != nil {
				t.Errorf("%T: got %v before the comparison, and %v after it", e, before, after)
			}
		}
	}
}

func TestApplyRefuses(t *testing.T) {
	tests := []struct {
		name  string
		kind  Mechanism
		from  ReplicationState
		event ReplicationEvent
	}{
		{"an outdated replica is in sync again", MechanismMirror, ReplicaOutdated, MarkInSync{}},
		{"an outdated replica takes over", MechanismMirror, ReplicaOutdated, Promote{Generation: 5}},
		{"a former primary takes over", MechanismMirror, FormerPrimary, Promote{Generation: 5}},
		{"an incomplete replica takes over", MechanismMirror, ReplicaSyncing, Promote{Generation: 5}},
		{"an incomplete replica is the last resort", MechanismMirror, ReplicaInvalid, PromoteOutdated{Generation: 105}},
		{"an outdated COLO secondary takes over", MechanismCOLO, ReplicaInvalid, Promote{Generation: 5}},
		{"a guest arrives at an outdated replica", MechanismMirror, ReplicaOutdated, Arrive{As: Protected}},
		{"a switchover without a replica", MechanismMirror, Unprotected, HandOver{}},
		{"a guest goes on from a replica that is being replaced", MechanismMirror, Replacing, LoseDisks{Why: "vda: full"}},
		{"a diskless guest leaves its replica", MechanismMirror, Diskless, GoStandalone{}},
		{"a diskless guest starts with its host", MechanismMirror, Diskless, Reboot{}},
		{"stale images are sent to a replica", MechanismMirror, Diskless, StartSync{On: "c"}},
		{"stale images are declared current", MechanismMirror, Diskless, Reconfigure(func(r *Replication) { r.LocalDiskFailure = "" })},
		{"a switchover of a COLO pair", MechanismCOLO, Protected, HandOver{}},
		{"protected without a sync", MechanismMirror, Unprotected, AbortReplacement{}},
		{"a replica that is in sync is retired", MechanismMirror, ReplicaInSync, Retire{}},
		{"a replica goes standalone", MechanismMirror, ReplicaInSync, GoStandalone{}},
		{"the generation goes back", MechanismMirror, Syncing, CompleteSync{Generation: 4}},
		{"a setting that is none", MechanismMirror, Protected, Reconfigure(func(r *Replication) { r.Peer.Host = "c" })},
		{"a kind from a newer version", MechanismUnknown, Protected, GoStandalone{}},
	}
	for _, tt := range tests {
		m := instanceIn(tt.kind, tt.from)
		got, err := m.Apply(Reconfigure(func(r *Replication) { r.VHost = true }), tt.event)
		if !errors.Is(err, ErrTransition) || !reflect.DeepEqual(got, m) {
			t.Errorf("%s: got %+v, %v; want it unchanged, and ErrTransition", tt.name, got.Replication, err)
		}
	}
}

// Released agents read what the events store.
func TestWhatEventsStore(t *testing.T) {
	b, c, ports := Peer{Host: "b"}, Peer{Host: "c", Address: "10.0.0.3"}, Ports{NBD: 4}
	tests := []struct {
		from  ReplicationState
		event ReplicationEvent
		want  Replication
	}{
		{NeedsResync, StartSync{On: "c"}, Replication{Generation: 5, State: ProtectionSeeding, Peer: b, Next: "c", Suspended: &Suspension{}}},
		{Replacing, CompleteSync{Generation: 6, Peer: c, Ports: ports, Uncompared: false}, Replication{Generation: 6, State: ProtectionProtected, Peer: c, Ports: ports}},
		{Replacing, AbortReplacement{}, Replication{Generation: 5, State: ProtectionProtected, Peer: b}},
		{Replacing, AbortSync{Generation: 6}, Replication{Generation: 6, State: ProtectionUnprotected, Peer: b}},
		{Replacing, GoStandalone{}, Replication{Generation: 5, State: ProtectionUnprotected, Peer: b, Next: "c"}},
		{Protected, GoStandalone{Resync: true}, Replication{Generation: 5, State: ProtectionUnprotected, Peer: b, Suspended: &Suspension{}}},
		{Suspended, GoStandalone{Resync: true}, Replication{Generation: 5, State: ProtectionUnprotected, Peer: b, Suspended: &Suspension{Until: noon}}},
		{Protected, Reboot{}, Replication{Generation: 5, State: ProtectionUnprotected, Peer: b}},
		{Syncing, Reboot{}, Replication{Generation: 105, State: ProtectionUnprotected, Peer: b, Next: "c"}},
		{FormerPrimary, PromoteOutdated{Generation: 105}, Replication{Generation: 105, State: ProtectionUnprotected}},
		{Protected, HandOver{Peer: c, Ports: ports}, Replication{Generation: 5, State: ProtectionProtected, Peer: c, Ports: ports}},
		{Diskless, HandOver{Peer: c}, Replication{Generation: 5, State: ProtectionProtected, Peer: c, Outdated: true, LocalDiskFailure: "vda: full"}},
		{Diskless, TakeBack{Peer: c, Standalone: true}, Replication{Generation: 5, State: ProtectionProtected, Peer: c, LocalDiskFailure: "vda: full"}},
		{ReplicaInSync, Arrive{As: Protected, Peer: c, Ports: ports}, Replication{Generation: 5, State: ProtectionProtected, Peer: c, Ports: ports}},
		{ReplicaInSync, Arrive{As: NeedsResync, Peer: c, Ports: ports}, Replication{Generation: 5, State: ProtectionUnprotected, Peer: Peer{Host: "c"}, Suspended: &Suspension{}}},
		{ReplicaInSync, Arrive{As: Unprotected, Peer: c, Ports: ports}, Replication{Generation: 5, State: ProtectionUnprotected}},
	}
	for _, tt := range tests {
		got, err := instanceIn(MechanismMirror, tt.from).Apply(tt.event)
		if diff := cmp.Diff(tt.want, *got.Replication); err != nil || diff != "" {
			t.Errorf("%T in %v: %v (-want +got):\n%s", tt.event, tt.from, err, diff)
		}
	}
}

func TestStateOf(t *testing.T) {
	const mirror, colo = MechanismMirror, MechanismCOLO
	runs := func(p Protection) Observation {
		return Observation{Guest: GuestRunning, Health: &ReplicationHealth{Protection: p}}
	}
	receives := Observation{Guest: GuestPaused, Health: &ReplicationHealth{Mode: "secondary"}}
	off, none, outdated := Observation{Guest: GuestShutOff}, Ruling{}, Ruling{Record: FailoverRecord{OutdatedUpTo: 5}}
	stale := Ruling{Stale: true}
	tests := []struct {
		name   string
		kind   Mechanism
		ruling Ruling
		stored ReplicationState
		seen   Observation
		want   ReplicationState
	}{
		{"all agree", mirror, Ruling{Record: FailoverRecord{Host: "a", OutdatedUpTo: 4}}, Protected, runs(ProtectionProtected), Protected},
		{"QEMU was not asked yet", mirror, none, Replacing, Observation{Guest: GuestRunning}, Replacing},
		{"paused, and QEMU was not asked yet", colo, none, Protected, Observation{Guest: GuestPaused}, Unprotected},
		{"writes wait", mirror, none, Protected, runs(ProtectionDegraded), Degraded},
		{"restarted without its replica", mirror, none, Protected, runs(ProtectionUnprotected), Unprotected},
		{"the ledger has outdated its replica", mirror, outdated, Protected, runs(ProtectionDegraded), Unprotected},
		{"the same, for its successor", mirror, outdated, Replacing, Observation{Guest: GuestRunning, Successor: true}, Replacing},
		{"during a backup", mirror, none, Suspended, Observation{Now: noon.Add(-time.Minute)}, Suspended},
		{"the suspension has expired", mirror, none, Suspended, Observation{Now: noon}, NeedsResync},
		{"failover", colo, Ruling{Record: FailoverRecord{Failover: &Failover{}}}, Protected, off, FailingOver},
		{"switchover", mirror, Ruling{Record: FailoverRecord{Failover: &Failover{Switch: true}}}, Protected, off, Switching},
		{"another host serves", mirror, stale, Protected, runs(ProtectionProtected), Superseded},

		{"replica in sync", mirror, Ruling{Record: FailoverRecord{OutdatedUpTo: 4}}, ReplicaInSync, receives, ReplicaInSync},
		{"in lock-step", colo, none, ReplicaSyncing, receives, ReplicaInSync},
		{"waits for its primary", colo, none, ReplicaSyncing, Observation{Guest: GuestIncoming, Health: receives.Health}, ReplicaSyncing},
		{"a COLO secondary without its process", colo, none, ReplicaInSync, off, ReplicaSyncing},
		{"a replica without its process", mirror, Ruling{Record: FailoverRecord{Host: "b"}}, ReplicaInSync, off, ReplicaStopped},
		{"left from before a failover", mirror, stale, ReplicaInSync, off, ReplicaOutdated},
		{"somebody has started it", mirror, none, ReplicaInSync, runs(ProtectionSeeding), ReplicaUnconfirmed},
		{"outdated by the ledger alone", mirror, stale, ReplicaInSync, receives, ReplicaOutdated},
		{"outdated by its metadata alone", mirror, none, ReplicaOutdated, receives, ReplicaOutdated},
		{"outdated before it was in sync", mirror, stale, ReplicaSyncing, off, ReplicaInvalid},
		{"an outdated COLO secondary", colo, stale, ReplicaSyncing, receives, ReplicaInvalid},
	}
	for _, tt := range tests {
		tt.seen.Host = "a"
		if got := StateOf(tt.ruling, instanceIn(tt.kind, tt.stored), tt.seen); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// The tables in DESIGN.md are the code's.
func TestDesignShowsTheTables(t *testing.T) {
	doc, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	for s := Unknown; s <= FormerPrimary; s++ {
		failover := "no"
		switch {
		case s.CanTakeOver(), s.HasReplica():
			failover = "yes"
		case s.WasInSync():
			failover = "`--outdated`"
		}
		if row := fmt.Sprintf("\n| %v | %s |", s, failover); !strings.Contains(string(doc), row) {
			t.Errorf("DESIGN.md lacks a row that begins with%s", row)
		}
	}
	table := "| Event | Trait | From | To |\n| --- | --- | --- | --- |\n"
	needs := map[Trait]string{0: "any", LockStep: "LockStep", DiskReplica: "DiskReplica", Switchover: "Switchover", Suspendable: "Suspendable"}
	for _, r := range transitions {
		table += fmt.Sprintf("| %s | %s | %s | %s |\n", reflect.TypeOf(r.event).Name(), needs[r.requiredTrait], r.from.list(), r.to.list())
	}
	if !strings.Contains(string(doc), table+"\n") {
		t.Errorf("DESIGN.md lacks this table:\n%s", table)
	}
}

func (s states) list() string {
	if s == nil {
		return "*stays*"
	}
	join := func(s states) string {
		var names []string
		for _, state := range s {
			names = append(names, state.String())
		}
		return strings.Join(names, ", ")
	}
	return strings.NewReplacer(join(anyPrimary), "*primary*", join(anySecondary), "*secondary*", join(standalone), "*standalone*").Replace(join(s))
}

// Outside this package, the product neither assigns to the Replication of an instance nor builds one. Package virt reads it
// from XML.
func TestOnlyApplyChangesMetadata(t *testing.T) {
	isReplication := func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		return ok && s.Sel.Name == "Replication"
	}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{"ft", "virt", "virtxml", "sim", "testdata"}, d.Name()) {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		files := token.NewFileSet()
		f, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(f) {
			changes := false
			switch n := n.(type) {
			case *ast.CompositeLit:
				changes = n.Type != nil && types.ExprString(n.Type) == "ft.Replication" && len(n.Elts) > 0
			case *ast.AssignStmt:
				changes = slices.ContainsFunc(n.Lhs, func(e ast.Expr) bool {
					field, ok := e.(*ast.SelectorExpr)
					return ok && (isReplication(field) || isReplication(field.X))
				})
			}
			if changes {
				t.Errorf("%v: use PairMetadata.Apply", files.Position(n.Pos()))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
