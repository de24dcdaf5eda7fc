package uptimerecord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
	"ftagent/internal/leader/events"
)

// recording is a leader that records one guest on host a.
type recording struct {
	t          *testing.T
	began, now time.Time
	ledger     ledger.Ledger
	host       ft.HostView
	term       ft.Term
	probes     leader.Probes
}

func newRecording(t *testing.T) *recording {
	began := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	return &recording{t: t, began: began, now: began, host: ft.HostView{Host: "a", Known: true, Fresh: true, ReportVersion: ft.ReportVersion{Epoch: 1}, Boot: ft.Boot{ID: "1"}}}
}

// shows lets the status have the given guests for 20 s.
func (r *recording) shows(guests ...overview.GuestStatus) { r.showsFor(20, guests...) }

func (r *recording) showsFor(seconds int, guests ...overview.GuestStatus) {
	for range seconds {
		view := &ft.View{Leadership: ft.Leadership{Term: r.term}, Hosts: []ft.HostView{r.host}}
		entry, _ := Update(r.now, leader.State{Ledger: r.ledger, Probes: r.probes}, view, &overview.Status{Guests: guests})
		entry.Kind, entry.At = ledger.EntryObserved, r.now
		entry.Events = append(entry.Events, events.OfPresence(r.now, &r.ledger, view)...)
		if err := r.ledger.Apply(0, entry); err != nil {
			r.t.Fatal(err)
		}
		r.now = r.now.Add(time.Second)
		if r.host.State == ft.StateDead {
			r.host.Age += time.Second
		}
	}
}

func (r *recording) hostIs(state ft.HostState, boot string) {
	r.host.State, r.host.Boot.ID = state, boot
	r.host.Age = 0
}

func (r *recording) want(periods ...string) uptime.Account {
	r.t.Helper()
	accounts := r.ledger.Uptime.Read(r.began, r.now, r.now)
	var got []string
	for _, p := range accounts[0].Periods {
		got = append(got, fmt.Sprint(p.State, " ", p.Seconds()))
	}
	if len(accounts) != 1 || !slices.Equal(got, periods) {
		r.t.Fatalf("got %d guests with %q, want one with %q", len(accounts), got, periods)
	}
	return accounts[0]
}

func shopIs(state overview.Service) overview.GuestStatus {
	return overview.GuestStatus{Name: "shop", UUID: "u", Host: "a", State: state, Protection: overview.ProtectionLevelNone}
}

func TestTheRecordSurvivesARenameAndADeletion(t *testing.T) {
	r := newRecording(t)
	r.shows(shopIs(overview.ServiceDown))
	renamed := shopIs(overview.ServiceOff)
	renamed.Name = "store"
	r.shows(renamed)
	r.shows()
	if got := r.want("down 20", "stopped 20", "absent 20"); got.Name != "store" || !got.Deleted {
		t.Errorf("got %+v", got)
	}
}

func TestAnOutageBeginsWhenAHostWithoutAnAgentStopsAnswering(t *testing.T) {
	r := newRecording(t)
	r.shows(shopIs(overview.ServiceRunning))
	r.hostIs(ft.StateDead, "1")
	r.shows(shopIs(overview.ServiceUnknown))
	r.probes = r.probes.With("a", r.now, false)
	r.shows(shopIs(overview.ServiceDown))
	r.want("unprotected 20", "unknown 20", "down 20")
}

func TestAnUnprotectedGuestOfALostHost(t *testing.T) {
	tests := []struct {
		name, boot  string
		maintenance *ft.Maintenance
		want        []string
		incidents   int
	}{
		{"it is down until it is started again", "2", nil, []string{"unprotected 20", "down 40", "unprotected 20"}, 1},
		{"only the agent was lost", "1", nil, []string{"unprotected 20", "unknown 20", "stopped 20", "unprotected 20"}, 1},
		{"the reboot was planned", "2", &ft.Maintenance{Batches: [][]ft.HostID{{"a"}}, Phase: ft.MaintenanceWorking}, []string{"unprotected 20", "stopped 40", "unprotected 20"}, 0},
		{"the host failed before it was empty", "2", &ft.Maintenance{Batches: [][]ft.HostID{{"a"}}}, []string{"unprotected 20", "down 40", "unprotected 20"}, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRecording(t)
			r.ledger.Controls.Maintenance = tt.maintenance
			r.shows(shopIs(overview.ServiceRunning))
			r.hostIs(ft.StateDead, "1")
			r.shows(shopIs(overview.ServiceDown))
			r.hostIs(ft.StateAlive, tt.boot)
			r.shows(shopIs(overview.ServiceOff))
			r.shows(shopIs(overview.ServiceRunning))
			r.want(tt.want...)
			if got := incident.Of(r.ledger.Events); len(got) != tt.incidents {
				t.Errorf("got %+v, want %d incidents", got, tt.incidents)
			}
		})
	}
}

func TestASiteThatWasShutDownInOrderIsNoIncident(t *testing.T) {
	r := newRecording(t)
	r.shows(shopIs(overview.ServiceOff))
	r.now = r.now.Add(time.Hour)
	r.hostIs(ft.StateAlive, "2")
	r.shows(shopIs(overview.ServiceOff))
	r.want("stopped 3640")
	if got := incident.Of(r.ledger.Events); len(got) > 0 {
		t.Errorf("got the incidents %+v", got)
	}
}

func TestAnOutageSaysWhetherDataWasLost(t *testing.T) {
	for name, tt := range map[string]struct {
		failover ft.Failover
		want     bool
	}{
		"current replica":            {ft.Failover{Copied: true, Lossless: true}, false},
		"forced":                     {ft.Failover{Copied: true}, true},
		"outdated replica":           {ft.Failover{OutdatedGeneration: 1}, true},
		"replicated pair":            {ft.Failover{Replicated: true}, true},
		"COLO":                       {ft.Failover{Lossless: true}, false},
		"COLO, forced during a move": {ft.Failover{}, true},
		"only shared disks":          {ft.Failover{Shared: true}, false},
		"restore point":              {ft.Failover{Restore: true}, true},
	} {
		r, guest := newRecording(t), shopIs(overview.ServiceDown)
		guest.Pair, guest.Protection = "shop", overview.ProtectionLevelProtected
		r.shows(guest)
		tt.failover.Phase, tt.failover.Ended = ft.FailoverDone, r.now
		r.ledger.FailoverRecords = []ft.FailoverRecord{{Pair: "shop", Failover: &tt.failover}}
		guest.State = overview.ServiceRunning
		r.shows(guest)
		if got := r.want("down 20").Periods[0].DataLost; got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestAChangeOfLeaderIsUnknownUnlessTheHostVouches(t *testing.T) {
	for name, tt := range map[string]struct {
		boot    ft.Boot
		unknown int64
	}{
		"it ran throughout":   {ft.Boot{ID: "1", Ago: time.Hour}, 0},
		"it was paused":       {ft.Boot{ID: "1", Ago: time.Hour, RunningFor: map[string]time.Duration{"u": 3 * time.Second}}, 10},
		"it had just arrived": {ft.Boot{ID: "1", Ago: time.Hour, RunningFor: map[string]time.Duration{"u": 12 * time.Second}}, 0},
		"the agent was away":  {ft.Boot{ID: "1", Ago: time.Second}, 10},
	} {
		r := newRecording(t)
		r.shows(shopIs(overview.ServiceRunning))
		r.now = r.ledger.Uptime.Confirmed.Add(10 * time.Second)
		r.term, r.host.Boot = 2, tt.boot
		r.shows(shopIs(overview.ServiceRunning))
		if got := r.ledger.Uptime.Read(r.began, r.now, r.now)[0].UnknownS; got != tt.unknown {
			t.Errorf("%s: got %d s unknown, want %d", name, got, tt.unknown)
		}
	}
}

func TestARollbackInTheRecord(t *testing.T) {
	rollingBack := func(r *recording, failure string) {
		r.host.Restores = []ft.RestoreProgress{{UUID: "u", Stage: ft.RestoreWriting, Error: failure}}
		r.shows(shopIs(overview.ServiceDown))
		r.host.Restores = nil
	}
	t.Run("it ends an outage", func(t *testing.T) {
		r := newRecording(t)
		r.shows(shopIs(overview.ServiceDown))
		rollingBack(r, "")
		r.shows(shopIs(overview.ServiceRunning))
		if got := r.want("down 40", "unprotected 20").Periods[0]; !got.DataLost {
			t.Errorf("got %+v, want lost data", got)
		}
	})
	t.Run("it gets stuck", func(t *testing.T) {
		r := newRecording(t)
		r.shows(shopIs(overview.ServiceRunning))
		rollingBack(r, "")
		rollingBack(r, "the disk is full")
		r.want("unprotected 20", "stopped 20", "down 20")
	})
}

func TestAStartIsAnOutageOnlyIfItsPauseLasts(t *testing.T) {
	for pause, want := range map[int][]string{0: {"stopped 20", "unprotected 20"}, 2: {"stopped 22", "unprotected 20"}, 20: {"stopped 20", "down 20", "unprotected 20"}} {
		r := newRecording(t)
		r.shows(shopIs(overview.ServiceOff))
		r.host.Guests = []ft.Guest{{UUID: "u", Health: &ft.ReplicationHealth{Paused: true}}}
		r.showsFor(pause, shopIs(overview.ServiceDown))
		r.host.Guests = nil
		r.shows(shopIs(overview.ServiceRunning))
		r.want(want...)
	}
}

func TestThePauseAfterAPlannedActionIsNoOutage(t *testing.T) {
	now := newRecording(t).now.Add(20 * time.Second) // the beginning of the pause
	started := ft.StartNote{Serial: 1, At: now}
	switchover := func(end ft.FailoverEnd, ended time.Time) *ft.Failover {
		return new(ft.Failover{Switch: true, Ended: ended}.WithEnd(end, ""))
	}
	for name, tt := range map[string]struct {
		record ft.FailoverRecord
		pause  int
		want   string
	}{
		"a switchover":             {ft.FailoverRecord{Failover: switchover(ft.EndSwapped, now)}, 1, "stopped 1"},
		"it stays paused":          {ft.FailoverRecord{Failover: switchover(ft.EndSwapped, now)}, 20, "down 20"},
		"a failed switchover":      {ft.FailoverRecord{Failover: switchover(ft.EndFailed, now)}, 1, "down 1"},
		"an earlier switchover":    {ft.FailoverRecord{Failover: switchover(ft.EndSwapped, now.Add(-time.Minute))}, 1, "down 1"},
		"a start after a rollback": {ft.FailoverRecord{StartNote: started}, 7, "stopped 7"},
		"the start stays paused":   {ft.FailoverRecord{StartNote: started}, 20, "down 20"},
		"a start after a crash":    {ft.FailoverRecord{StartNote: started, LastKnown: ft.LastKnownGuest{Crashes: ft.Crashes{At: now}}}, 7, "down 7"},
		"a start after a failover": {ft.FailoverRecord{StartNote: started, Failover: &ft.Failover{Phase: ft.FailoverDone, Ended: now}}, 7, "down 7"},
		"no action":                {ft.FailoverRecord{}, 7, "down 7"},
	} {
		t.Run(name, func(t *testing.T) {
			r, running := newRecording(t), shopIs(overview.ServiceRunning)
			running.Pair, running.Protection = "shop", overview.ProtectionLevelProtected
			paused := running
			paused.State = overview.ServiceDown
			r.shows(running)
			tt.record.Pair = "shop"
			r.ledger.FailoverRecords = []ft.FailoverRecord{tt.record}
			r.host.Guests = []ft.Guest{{UUID: "u", Health: &ft.ReplicationHealth{Paused: true}}}
			r.showsFor(tt.pause, paused)
			r.shows(running)
			r.want(tt.want)
		})
	}
}

func TestAJointRollbackThatWaitsForALostHostIsAnOutage(t *testing.T) {
	r := newRecording(t)
	other := overview.GuestStatus{Name: "web", UUID: "w", Host: "lost", State: overview.ServiceDown}
	r.shows(shopIs(overview.ServiceRunning), other)
	r.host.Restores = []ft.RestoreProgress{{UUID: "u", Stage: ft.RestoreStopping, JointProgress: ft.JointProgress{Members: []string{"u", "w"}, Waiting: true}}}
	r.shows(shopIs(overview.ServiceOff), other)
	if got := r.ledger.Uptime.Read(r.began, r.now, r.now)[0]; got.DownS != 20 || got.StoppedS != 0 {
		t.Errorf("got %+v, want 20 s down", got.Totals)
	}
}

func TestAGuestThatJoinsAReplicatedPairIsNotDeleted(t *testing.T) {
	r := newRecording(t)
	isDeleted := func() bool { return r.ledger.Uptime.Account(r.ledger.Uptime.Guest("u"), r.began, r.now, r.now).Deleted }
	pair := overview.GuestStatus{Name: "shop", UUID: "u", Pair: "db", Kind: ft.MechanismReplicated.String(), Host: "a", State: overview.ServiceRunning}
	r.shows(shopIs(overview.ServiceRunning))
	r.host.Guests = []ft.Guest{{UUID: "u", Pair: &ft.PairMetadata{Name: "db", Mechanism: ft.MechanismReplicated}}}
	r.shows(pair)
	if isDeleted() {
		t.Error("the guest is deleted while it is in the pair")
	}
	r.host.Guests = nil
	r.shows(shopIs(overview.ServiceRunning))
	pair.UUID = "other"
	r.shows(pair)
	if !isDeleted() {
		t.Error("the guest is not deleted, because a pair has the name of its former one")
	}
}

func TestAnIncidentThatNoLeaderHasSeenSaysWhatWasOffAndWhenTheHostReturned(t *testing.T) {
	r, stopped := newRecording(t), shopIs(overview.ServiceOff)
	stopped.Pair = "shop"
	r.shows(stopped, overview.GuestStatus{Name: "web", UUID: "w", Host: "a", State: overview.ServiceRunning})
	r.now = r.now.Add(time.Hour)
	r.hostIs(ft.StateAlive, "2")
	r.host.Boot.Ago = 10 * time.Minute
	booted := r.now.Add(-r.host.Boot.Ago)
	// The guest has autostart, and the new leader has stored that it runs.
	r.ledger.FailoverRecords = []ft.FailoverRecord{{Pair: "shop", Host: "a", LastKnown: ft.LastKnownGuest{Host: "a", Generation: 1}}}
	r.shows()
	timeline := incident.Of(r.ledger.Events)[0].Timeline
	if want := "a was lost and has booted again, and ran web and had shop shut off"; timeline[0].Text != want {
		t.Errorf("got %q, want %q", timeline[0].Text, want)
	}
	if back := timeline[1]; back.Kind != incident.Back || !back.At.Equal(booted) {
		t.Errorf("got %+v, want the return at %v", back, booted)
	}
}
