package ctl

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withPoints returns a cluster in which web runs on host-a, and has its replica on host-b. It has a snapshot and a checkpoint on each.
func withPoints() *fake {
	half := func(h ft.HostID) *overview.InstanceStatus {
		return &overview.InstanceStatus{Instance: ft.Instance{Host: h, Domain: "web"}}
	}
	protection := &ft.PairProtection{
		State:              ft.ProtectionProtected,
		LibvirtSnapshots:   ft.NewLibvirtSnapshots([]string{"here"}, []string{"monday"}),
		EmptyDrives:        []string{"hdc"},
		SnapshotsElsewhere: map[ft.HostID]*ft.LibvirtSnapshots{"host-b": ft.NewLibvirtSnapshots([]string{"there"}, []string{"sunday"})},
	}
	done := standing(ft.FailoverDone, "")
	done.Protection, done.To, done.Mode = protection, "host-b", "confirm"
	f := &fake{FailoverViews: []wire.FailoverView{done}}
	f.Reported.Pairs = []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("host-a"), Secondaries: []overview.InstanceStatus{*half("host-b")}, Protection: protection, Lost: overview.LostPrimary}}
	f.Layout = ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	for _, h := range []ft.HostID{"host-a", "host-b"} {
		f.Layout.Hosts = append(f.Layout.Hosts, ft.Host{Name: h, Labels: ft.Labels{Rack: string(h)}})
	}
	f.Proposal = ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", From: "host-b"}}}
	f.Protecting = wire.Protecting{Pair: "web", Host: "host-a", Kind: ft.MechanismMirror, Notes: protection.LeftOn("host-a")}
	f.OnProtectAll = func(wire.ProtectAllRequest) wire.ProtectAll {
		lacksSecondary := len(f.Reported.Pairs[0].Secondaries) == 0
		return wire.ProtectAll{Guests: []wire.Protectable{{Guest: "web", Host: "host-a", To: "host-b", Paired: lacksSecondary}}}
	}
	return f
}

// Each command names the snapshots and checkpoints that it leaves behind, before it asks, and in its dry run.
func TestCommandsNameWhatStaysBehind(t *testing.T) {
	stay := []string{`web: its snapshots ("here") stay on host-a`, `web: its backup checkpoints ("monday") stay on host-a`, "web: its drive hdc will be empty"}
	removed := []string{`web: its images on host-b are kept, because they have its snapshots ("there")`, `web: its backup checkpoints on host-b ("sunday") are deleted`}
	emptied := []string{`web: its images on host-a are kept, because they have its snapshots ("here")`, `web: its backup checkpoints on host-a ("monday") are deleted`}
	for command, want := range map[string][]string{
		"protect web": stay, "protect --all": stay, "switch web --leave-snapshots": stay, "failover --all": stay, "failover web --dry-run": stay,
		"unprotect web": removed, "unprotect --all": removed, "rebalance": removed, "drain host-b": removed,
		"drain host-a --primaries --leave-snapshots": emptied,
	} {
		for more, code := range map[string]int{"": exit.Usage, " --dry-run": 0} { // without a terminal, the question ends the command
			if strings.HasSuffix(command, "--dry-run") {
				code = 0
			}
			inTime(t, func(t *testing.T) {
				f := withPoints()
				got := ftctl(t.Context(), f, strings.Fields(command+more)...)
				if got.code != code || len(agenttest.Sent[wire.FailoverRequest](f)) > 0 {
					t.Errorf("%s%s: exit %d after %d failovers, want %d after none\n%s", command, more, got.code, len(agenttest.Sent[wire.FailoverRequest](f)), code, got.stderr)
				}
				for _, line := range want {
					if !strings.Contains(got.stdout, line) {
						t.Errorf("%s%s does not say %s:\n%s", command, more, line, got.stdout)
					}
				}
			})
		}
	}
}

// backedUp is a cluster whose guest has a backup for some questions. Another one may begin with the first switch.
type backedUp struct {
	*fake
	lasts, again int
	resync       int  // for how many questions the guest is unprotected after that one
	byLeader     bool // the leader refuses that switch, not the guest's host
	broken       bool // a switch was asked for during a backup that ftctl could know
}

func (b *backedUp) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	v, err := b.fake.FailoverStatus(ctx, pair)
	if b.lasts > 0 {
		b.lasts, v.Job = b.lasts-1, "a backup"
	} else if b.again == 0 && b.resync > 0 {
		b.resync, v.Protection = b.resync-1, &ft.PairProtection{State: ft.ProtectionUnprotected}
	}
	return v, err
}

func (b *backedUp) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	if api.IsDryRun(ctx) {
		return b.fake.StartFailover(ctx, r)
	}
	b.broken = b.broken || b.lasts > 0 || b.again == 0 && b.resync > 0
	if b.lasts, b.again = b.again, 0; b.lasts == 0 {
		return b.fake.StartFailover(ctx, r)
	}
	if b.byLeader {
		return wire.FailoverView{}, ft.BusyWith("web", "a backup")
	}
	return standing(ft.FailoverFailed, ft.BusyWith("web", "a backup").Detail), nil
}

func TestSwitchWaitsForABackup(t *testing.T) {
	tests := []struct {
		name string
		is   backedUp
		code int
	}{
		{name: "it runs", is: backedUp{lasts: 100}},
		{name: "the leader sees it begin", is: backedUp{again: 100, byLeader: true}},
		{name: "the host sees it begin", is: backedUp{again: 100, resync: 20}},
		{name: "it never ends", is: backedUp{lasts: 1 << 30}, code: exit.Refused},
	}
	for _, tt := range tests {
		inTime(t, func(t *testing.T) {
			b := tt.is
			b.fake = withPoints()
			got := ftctl(t.Context(), &b, "switch", "web", "--leave-snapshots", "--yes")
			if got.code != tt.code || b.broken || strings.Count(got.stdout, "web: waiting for a backup to finish, at most until ") != 1 ||
				strings.Contains(got.stdout, "web is running on host-b") != (tt.code == 0) {
				t.Errorf("%s: asked during the backup: %v, %+v; want exit %d", tt.name, b.broken, got, tt.code)
			}
		})
	}
}

// A new replica on a host where the guest has left restore points may have to replace the images that have them.
func TestCommandsNameWhatANewReplicaMayRemove(t *testing.T) {
	for _, command := range []string{"protect web --to host-b", "protect web", "protect --all", "rebalance"} {
		for _, more := range []string{"", " --dry-run"} {
			inTime(t, func(t *testing.T) {
				f := withPoints()
				f.Reported.Pairs[0].Secondaries, f.Proposal.Moves[0].From, f.Proposal.Moves[0].To = nil, "", "host-b"
				got := ftctl(t.Context(), f, strings.Fields(command+more)...)
				for _, name := range []string{`snapshots ("there")`, `backup checkpoints on host-b ("sunday")`} {
					if strings.Count(got.stdout, name) != 1 {
						t.Errorf("%s%s does not name its %s once:\n%s", command, more, name, got.stdout)
					}
				}
			})
		}
	}
}
