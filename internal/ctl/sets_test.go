package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// withTwoReplicas returns a cluster of three voters in which web runs on host-1, and its replica on host-3 may be behind.
func withTwoReplicas(inSync bool) *fake {
	half := func(h ft.HostID) *overview.InstanceStatus {
		return &overview.InstanceStatus{Instance: ft.Instance{Host: h, Domain: "web"}, FaultDomain: ft.Domain(h)}
	}
	replicas := []ft.ReplicaStatus{{Host: "host-2", InSync: true}, {Host: "host-3", InSync: inSync}}
	g := overview.GuestStatus{Name: "web", Pair: "web", State: overview.ServiceRunning, Protection: overview.ProtectionLevelProtected, Host: "host-1", Replica: "host-2", Wanted: 2, Replicas: replicas}
	if !inSync {
		replicas[1].Reason, g.Reason = "it is behind", "1 of 2 replicas; it is behind"
	}
	f := &fake{Layout: numbered(3, 3, 0), FailoverViews: []wire.FailoverView{standing(ft.FailoverDone, "")}}
	f.Protecting = wire.Protecting{Pair: "web", Kind: ft.MechanismMirror, Host: "host-1", Secondary: &half("host-2").Instance}
	f.Reported = overview.Status{Settled: true, Leader: new(ft.HostID("host-1")), Failover: &overview.FailoverTerms{}, Summary: ft.Compliance{Pairs: 1, Compliant: 1}, Pairs: []overview.PairStatus{{
		Name: "web", Mechanism: ft.MechanismMirror, Status: ft.PairCompliant, Primary: half("host-1"), Secondaries: []overview.InstanceStatus{*half("host-2"), *half("host-3")},
		Protection: &ft.PairProtection{State: ft.ProtectionProtected, Wanted: 2, Replicas: replicas},
	}}}
	for _, h := range f.Layout.Hosts {
		f.Reported.Hosts, f.Reported.Failover.Voters = append(f.Reported.Hosts, overview.HostStatus{Host: h, Others: new(0)}), append(f.Reported.Failover.Voters, h.Name)
	}
	summary.Fill(&f.Reported, []overview.GuestStatus{g}, nil)
	return f
}

func TestCommandsCountEveryReplica(t *testing.T) {
	for _, tt := range []struct {
		command string
		inSync  bool
		code    int
		says    string
	}{
		{"ftctl check", true, 0, "FTAGENT OK"},
		{"ftctl check", false, 1, "WARNING - 1 protected guest is missing a replica: web (1 of 2 replicas)"},
		{"ftctl status --exit-code", false, exit.No, "WARNING  web is missing a replica"},
		{"ftctl status web", false, 0, "web runs, and is protected by 1 of 2 replicas"},
		{"ftctl status web", false, 0, "host-3: it is behind"},
		{"ftctl guests", true, 0, "host-2,host-3"},
		{"ftctl pairs host-3", true, 0, "host-3"},
		{"ftctl ok-to-stop host-3", true, 0, "1 guest stays protected by another replica: web"},
		{"ftctl ok-to-stop host-2", false, exit.Failed, "no replica in sync elsewhere: web"},
		{"ftctl maintain host-1 --each true --yes", false, exit.Refused, "web would be unprotected without host-1"},
		{"ftctl unprotect web --dry-run", true, 0, "the replicas of web on host-2, host-3"},
		{"ftctl protect web --replicas 2", true, 0, "fail, because 2 of 3 voters would be lost"},
		{"ftctl protect web --replicas 3 --dry-run", true, 0, "too few voters would be left"},
		{"ftctl protect web --replicas 0", true, exit.Usage, "want 1 to 3"},
		{"ftctl protect --all --replicas 4", true, exit.Usage, "want 1 to 3"},
		{"ftctl protect web --replicas 2 --kind colo", true, exit.Usage, "is for mirrored guests"},
		{"ftctl place --cpu 1 --memory 1GiB --replicas 2", true, 0, "), host-"},
		{"ftctl place --cpu 1 --memory 1GiB --replicas 3 --exit-code", true, exit.No, "only 3 hosts have enough capacity"},
		{"ftctl place --cpu 1 --memory 1GiB --replicas 2 --colo", true, exit.Usage, "only a mirrored guest"},
		{"ftctl whatif --add 1cpu,1GiB --replicas 3", true, 0, "ADDED 0 of 1"},
		{"ftctl whatif --replicas 0", true, exit.Usage, "want 1 to 3"},
		{"ftctl failover --all --to host-2", true, exit.Usage, "--to applies to a single guest"},
	} {
		got := ftctl(t.Context(), withTwoReplicas(tt.inSync), strings.Fields(tt.command)[1:]...)
		if got.code != tt.code || !strings.Contains(got.stdout+got.stderr, tt.says) {
			t.Errorf("%s: got %+v, want %d and %q", tt.command, got, tt.code, tt.says)
		}
	}
}

// Three hosts have no place for a guest with three replicas.
func TestNewGuestsHaveTheDefaultNumberOfReplicas(t *testing.T) {
	for command, want := range map[string]int{
		"place --cpu 1 --memory 1GiB":              exit.No,
		"place --cpu 1 --memory 1GiB --replicas 1": 0,
		"place --cpu 1 --memory 1GiB --colo":       0,
		"whatif --add 1cpu,1GiB":                   exit.No,
		"whatif --add 1cpu,1GiB --replicas 1":      0,
	} {
		f := withTwoReplicas(true)
		f.Reported.DefaultReplicas = 3
		if got := ftctl(t.Context(), f, strings.Fields(command+" --exit-code")...); got.code != want {
			t.Errorf("%s: got %+v, want %d", command, got, want)
		}
	}
}

func TestASwitchoverPrefersAnOpenHostInSync(t *testing.T) {
	for inSync, want := range map[bool]ft.HostID{true: "host-3", false: "host-2"} {
		inTime(t, func(t *testing.T) {
			f := withTwoReplicas(inSync)
			f.Reported.Hosts[1].Cordoned = true
			if got := ftctl(t.Context(), f, "switch", "web", "web", "--yes"); got.code != 0 || len(agenttest.Sent[wire.FailoverRequest](f)) != 1 || agenttest.Sent[wire.FailoverRequest](f)[0].To != want {
				t.Errorf("got %+v and %+v, want one switchover to %s", got, agenttest.Sent[wire.FailoverRequest](f), want)
			}
		})
	}
}

func TestFailoverToTheOnlyReplicaNamesNoHost(t *testing.T) {
	inTime(t, func(t *testing.T) {
		f := &fake{FailoverViews: []wire.FailoverView{standing(ft.FailoverDone, "")}}
		if got := ftctl(t.Context(), f, "failover", "web", "--to", "host-c"); got.code != exit.Refused || len(agenttest.Sent[wire.FailoverRequest](f)) > 0 {
			t.Errorf("another host: got %+v and %+v", got, agenttest.Sent[wire.FailoverRequest](f))
		}
		if got := ftctl(t.Context(), f, "failover", "web", "--to", "host-b"); got.code != 0 || agenttest.Sent[wire.FailoverRequest](f)[0].To != "" {
			t.Errorf("got %+v and %+v", got, agenttest.Sent[wire.FailoverRequest](f))
		}
	})
}

func TestARoundSaysWhoWillBeUnprotected(t *testing.T) {
	for hosts, want := range map[int]string{2: "web: about 20m40s, during the work on host-2, host-1; resyncs add up to 3m20s\n", 3: "REPLICATED THROUGHOUT by copying"} {
		f := newFleet(numbered(hosts, hosts, 0))
		f.copies = ft.ProtectionProtected
		f.Layout.Pairs = []ft.Pair{{Name: "web", Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Domain: "web", Host: "host-1"}, Secondaries: []ft.Instance{{Domain: "web", Host: "host-2"}}}}
		f.Layout.Pairs[0].CopyGiB, f.Layout.Policy.SyncBandwidthMiB = 25, 256
		if got := ftctl(t.Context(), f, "maintain", "--all", "--each", "true", "--dry-run"); got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("%d hosts: got %+v, want %q", hosts, got, want)
		}
	}
}

func TestARoundSaysWhenNoVoterIsSpare(t *testing.T) {
	for voters, want := range map[int]bool{3: true, 5: false} {
		f := newFleet(numbered(5, 5, 1))
		f.copies, f.VoterHosts = ft.ProtectionProtected, []ft.HostID{"host-1", "host-2", "host-3", "host-4", "host-5"}[:voters]
		got := ftctl(t.Context(), f, "maintain", "host-3", "host-4", "--each", "true", "--dry-run")
		if got.code != 0 || strings.Contains(got.stdout, "NO VOTER TO SPARE during the work on host-3:") != want {
			t.Errorf("%d voters: got %+v, want the warning: %v", voters, got, want)
		}
	}
}

func TestTheReplicaOfAStoppedGuestHoldsNoHostUp(t *testing.T) {
	f := withTwoReplicas(false)
	f.Reported.Pairs[0].Primary, f.Reported.Pairs[0].Stopped = nil, overview.ServiceOff
	if got := ftctl(t.Context(), f, "ok-to-stop", "host-2"); got.code != 0 {
		t.Errorf("got %+v, want it OK", got)
	}
}

func TestARoundAdvisesFiveVotersOnlyWithFiveHosts(t *testing.T) {
	for hosts, want := range map[int]bool{3: false, 5: true} {
		f := newFleet(numbered(hosts, hosts, 1))
		f.copies, f.VoterHosts = ft.ProtectionProtected, []ft.HostID{"host-1", "host-2", "host-3"}
		got := ftctl(t.Context(), f, "maintain", "host-3", "--each", "true", "--dry-run")
		if !strings.Contains(got.stdout, "NO VOTER TO SPARE") || strings.Contains(got.stdout, "five voters") != want {
			t.Errorf("%d hosts: got %+v, want the warning, and the advice: %v", hosts, got, want)
		}
	}
}
