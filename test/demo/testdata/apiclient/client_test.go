package apiclient

import (
	"net/http"
	"slices"
	"testing"
)

const guest = "web-d"

var (
	waitS = new(180)
	// nonVoters are the hosts that are allowed for the guest, so that no killed leader has a copy of it.
	nonVoters = []string{"host-b", "host-d", "host-f"}
)

type session struct {
	*ClientWithResponses
	t *testing.T
}

func TestTheGeneratedClient(t *testing.T) {
	client, validator := connect(t)
	s := session{client, t}
	s.awaitCalm()
	s.protectMoveAndUnprotect(func(change func() *Task) { s.await(change()) })
	s.protectMoveAndUnprotect(func(change func() *Task) {
		leader := s.awaitCalm().Leader
		task := change()
		power(t, leader, false)
		s.await(task)
		power(t, leader, true)
	})
	s.awaitCalm()
	s.maintainAHost()
	s.useTheOtherOperations()
	if len(validator.unused) > 0 {
		t.Errorf("these operations were not tested: %v", validator.unused)
	}
}

// protectMoveAndUnprotect makes each of its three changes through complete, which returns when the change's task has ended.
func (s session) protectMoveAndUnprotect(complete func(change func() *Task)) {
	t, ctx := s.t, s.t.Context()
	complete(func() *Task {
		return send(t, http.StatusAccepted, func() (*ProtectGuestResponse, error) {
			return s.ProtectGuestWithResponse(ctx, guest, nil, Protection{AllowedHosts: &nonVoters})
		}).JSON202
	})
	before := s.guest()
	if before.Protection != "protected" || len(before.Replicas) != 1 || !before.Replicas[0].InSync {
		t.Fatalf("got %+v, want a protected guest", before)
	}
	to := before.Replicas[0].Host
	complete(func() *Task {
		return send(t, http.StatusAccepted, func() (*SwitchOverGuestResponse, error) {
			return s.SwitchOverGuestWithResponse(ctx, guest, nil, Switchover{To: to})
		}).JSON202
	})
	if moved := s.guest(); *moved.Host != to || moved.Protection != "protected" {
		t.Fatalf("got %+v on %s, want a protected guest on %s", moved, *moved.Host, to)
	}
	complete(func() *Task {
		return send(t, http.StatusAccepted, func() (*UnprotectGuestResponse, error) { return s.UnprotectGuestWithResponse(ctx, guest, nil) }).JSON202
	})
	if after := s.guest(); after.Protection != "none" || after.State != "running" || *after.Host != to {
		t.Fatalf("got %+v, want an unprotected guest that runs on %s", after, to)
	}
}

// maintainAHost moves the guest off its host and back, and then grows and verifies its disk.
func (s session) maintainAHost() {
	t, ctx := s.t, s.t.Context()
	send(t, http.StatusOK, func() (*ProtectGuestResponse, error) {
		return s.ProtectGuestWithResponse(ctx, guest, &ProtectGuestParams{WaitS: waitS}, Protection{})
	})
	home := *s.guest().Host
	drain := send(t, http.StatusAccepted, func() (*DrainHostResponse, error) {
		return s.DrainHostWithResponse(ctx, home, nil, Drain{Primaries: new(true)})
	}).JSON202
	until(t, "the guest's move", func() bool { return *s.guest().Host != home })
	send(t, http.StatusOK, func() (*CancelTaskResponse, error) {
		return s.CancelTaskWithResponse(ctx, *drain.Id, nil, Cancellation{})
	})
	send(t, http.StatusOK, func() (*ReopenHostResponse, error) { return s.ReopenHostWithResponse(ctx, home, nil, Cancellation{}) })
	send(t, http.StatusOK, func() (*GetTaskResponse, error) {
		return s.GetTaskWithResponse(ctx, *drain.Id, &GetTaskParams{WaitS: waitS})
	})
	until(t, "the guest's protection", func() bool { return s.guest().Protection == "protected" })
	send(t, http.StatusOK, func() (*FailBackGuestResponse, error) {
		return s.FailBackGuestWithResponse(ctx, guest, &FailBackGuestParams{WaitS: waitS}, Failback{Overwrite: new(true)})
	})
	if g := s.guest(); *g.Host != home {
		t.Errorf("the guest is on %s, want %s", *g.Host, home)
	}
	send(t, http.StatusOK, func() (*ResizeDiskResponse, error) {
		return s.ResizeDiskWithResponse(ctx, guest, &ResizeDiskParams{WaitS: waitS}, Resize{Disk: "vda", SizeMib: 40 << 10, Overcommit: new(true)})
	})
	send(t, http.StatusOK, func() (*VerifyGuestResponse, error) {
		return s.VerifyGuestWithResponse(ctx, guest, &VerifyGuestParams{WaitS: waitS})
	})
}

func (s session) useTheOtherOperations() {
	t, ctx := s.t, s.t.Context()
	send(t, http.StatusOK, func() (*ProtectGuestResponse, error) {
		return s.ProtectGuestWithResponse(ctx, guest, &ProtectGuestParams{WaitS: waitS, Reason: new("a test")}, Protection{Priority: new(5)})
	})
	send(t, http.StatusOK, func() (*StopGuestResponse, error) {
		return s.StopGuestWithResponse(ctx, guest, &StopGuestParams{WaitS: waitS}, Stop{Force: new(true)})
	})
	if g := s.guest(); g.State != "off" || g.Priority != 5 {
		t.Errorf("got %+v, want a guest with the priority 5 that is off", g)
	}
	send(t, http.StatusOK, func() (*StartGuestResponse, error) {
		return s.StartGuestWithResponse(ctx, guest, &StartGuestParams{WaitS: waitS}, Start{Overcommit: new(true)})
	})
	send(t, http.StatusConflict, func() (*FailOverGuestResponse, error) {
		return s.FailOverGuestWithResponse(ctx, guest, &FailOverGuestParams{DryRun: new(true)}, Failover{From: *s.guest().Host})
	})
	send(t, http.StatusOK, func() (*ListRestorePointsResponse, error) { return s.ListRestorePointsWithResponse(ctx, guest, nil) })
	send(t, http.StatusConflict, func() (*TakeRestorePointResponse, error) { // The demo has no archive.
		return s.TakeRestorePointWithResponse(ctx, guest, nil, NewRestorePoint{RequestId: "1"})
	})
	send(t, http.StatusConflict, func() (*RestoreGuestResponse, error) {
		return s.RestoreGuestWithResponse(ctx, guest, nil, Restore{RequestId: "1", Point: 1})
	})
	send(t, http.StatusOK, func() (*ListStaleCopiesResponse, error) { return s.ListStaleCopiesWithResponse(ctx) })
	send(t, http.StatusOK, func() (*DiscardStaleCopyResponse, error) {
		return s.DiscardStaleCopyWithResponse(ctx, guest, nil, Discard{Host: "host-c"})
	})
	send(t, http.StatusNotFound, func() (*GetGuestResponse, error) { return s.GetGuestWithResponse(ctx, "no such guest") })
	send(t, http.StatusOK, func() (*ListGuestsResponse, error) { return s.ListGuestsWithResponse(ctx) })
	send(t, http.StatusOK, func() (*ListTasksResponse, error) { return s.ListTasksWithResponse(ctx) })
	if host := send(t, http.StatusOK, func() (*GetHostResponse, error) { return s.GetHostWithResponse(ctx, "host-c") }).JSON200; !host.Voter || host.Labels["rack"][0] != "fd2" {
		t.Errorf("got %+v, want a voter in the rack fd2", host)
	}
	if report := send(t, http.StatusOK, func() (*GetReportResponse, error) { return s.GetReportWithResponse(ctx, nil) }).JSON200; len(report.Guests) == 0 {
		t.Errorf("the report has no guests: %+v", report)
	}
	events := send(t, http.StatusOK, func() (*ListEventsResponse, error) {
		return s.ListEventsWithResponse(ctx, &ListEventsParams{After: new(int64(2))})
	}).JSON200.Events
	if events[0].Seq != 3 {
		t.Errorf("the events begin with %+v, want number 3", events[0])
	}

	send(t, http.StatusOK, func() (*ChangeSettingsResponse, error) {
		return s.ChangeSettingsWithResponse(ctx, nil, SettingChanges{Set: &map[string]string{"protect.replicas": "2"}})
	})
	settings := send(t, http.StatusOK, func() (*ListSettingsResponse, error) { return s.ListSettingsWithResponse(ctx) }).JSON200.Settings
	if want := (Setting{Key: "protect.replicas", Value: "2", Source: "cluster"}); !slices.Contains(settings, want) {
		t.Errorf("the settings have no %+v", want)
	}
	send(t, http.StatusOK, func() (*SetRuleResponse, error) {
		return s.SetRuleWithResponse(ctx, "db-?", nil, RuleOptions{Replicas: new(1)})
	})
	rules := send(t, http.StatusOK, func() (*ListRulesResponse, error) { return s.ListRulesWithResponse(ctx) }).JSON200.Rules
	if len(rules) != 1 || rules[0].Pattern != "db-?" || *rules[0].DelayS != 300 {
		t.Errorf("got the rules %+v, want db-? with the default delay", rules)
	}
	send(t, http.StatusOK, func() (*RemoveRuleResponse, error) { return s.RemoveRuleWithResponse(ctx, "db-?", nil) })
}

func (s session) guest() *Guest {
	return send(s.t, http.StatusOK, func() (*GetGuestResponse, error) { return s.GetGuestWithResponse(s.t.Context(), guest) }).JSON200
}

// await waits for a task, which must succeed.
func (s session) await(task *Task) {
	s.t.Helper()
	ended := send(s.t, http.StatusOK, func() (*GetTaskResponse, error) {
		return s.GetTaskWithResponse(s.t.Context(), *task.Id, &GetTaskParams{WaitS: waitS})
	}).JSON200
	if ended.State != "done" {
		s.t.Fatalf("%s: %+v", task.Text, ended.Error)
	}
}

// awaitCalm waits until all six hosts are alive and have reported their guests.
func (s session) awaitCalm() (cluster *Cluster) {
	t, ctx := s.t, s.t.Context()
	until(t, "all hosts", func() bool {
		hosts := send(t, http.StatusOK, func() (*ListHostsResponse, error) { return s.ListHostsWithResponse(ctx) }).JSON200.Hosts
		cluster = send(t, http.StatusOK, func() (*GetClusterResponse, error) { return s.GetClusterWithResponse(ctx) }).JSON200
		return len(hosts) == 6 && cluster.Settled && !slices.ContainsFunc(hosts, func(h Host) bool { return h.State != "alive" })
	})
	return cluster
}
