package uptimerecord

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/monitor/report"
)

const (
	backupEvery = 10 * time.Minute
	// tick is the step of a site's time. It is short enough for the record to stay confirmed.
	tick = 20 * time.Second
)

// site is a leader with one running guest, and an archive that keeps all restore points and reports once in each tick.
type site struct {
	*recording
	random  *rand.Rand
	archive ft.Archive
	points  []store.Point
	// backedUp has the beginning and the end of each time in which the guest has needed backups. The last end is zero while it lasts.
	backedUp [][2]time.Time

	archiveIsDown, linkIsDown, isDeleted bool
	omitsWaits                           bool // as an archive of 0.8 does
}

func newSite(t *testing.T, seed uint64) *site {
	s := &site{recording: newRecording(t), random: rand.New(rand.NewPCG(seed, 0)), archive: ft.Archive{Name: "far"}}
	s.protect()
	s.pass(tick)
	return s
}

func (s *site) protect() { s.backedUp = append(s.backedUp, [2]time.Time{s.now}) }

func (s *site) unprotect() { s.backedUp[len(s.backedUp)-1][1] = s.now }

func (s *site) isProtected() bool { return s.backedUp[len(s.backedUp)-1][1].IsZero() }

// take takes a restore point now, if the archive can.
func (s *site) take() {
	if !s.archiveIsDown && s.isProtected() {
		s.points = append(s.points, store.Point{Number: len(s.points) + 1, Taken: s.now})
	}
}

func (s *site) pass(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(tick) {
		if n := len(s.points); n == 0 || s.now.Sub(s.points[n-1].Taken) >= backupEvery {
			s.take()
		}
		if !s.archiveIsDown && !s.linkIsDown {
			s.receiveReport()
		}
		s.record()
	}
}

// receiveReport lets the leader receive a report from the archive, whose clock is a minute ahead.
func (s *site) receiveReport() {
	r := wire.ArchiveReport{Now: s.now.Add(time.Minute), EveryS: int64(backupEvery.Seconds())}
	if n := len(s.points); n > 0 {
		r.Guests = map[string]ft.Archived{"u": {Last: s.points[n-1].Taken.Add(time.Minute), LastNumber: n}}
		if !s.omitsWaits {
			r.WaitsS = map[string][]int64{"u": store.WaitsBefore(s.points[max(0, n-100):], n)}
		}
	}
	var catalog []wire.CatalogGuest
	if s.isProtected() {
		catalog = []wire.CatalogGuest{{UUID: "u"}}
	}
	s.archive = archives.WithReport(s.archive, s.now, r, catalog)
}

// record commits the leader's update in its stored form.
func (s *site) record() {
	status := overview.Status{Archives: []ft.Archive{s.archive}}
	if !s.isDeleted {
		status.Guests = []overview.GuestStatus{shopIs(overview.ServiceRunning)}
	}
	if s.isProtected() {
		status.Guests[0].Archived = []ft.Archived{{Archive: "far"}}
	}
	entry, isDue := Update(s.now, leader.State{Ledger: s.ledger}, &ft.View{Hosts: []ft.HostView{s.host}}, &status)
	if !isDue {
		return
	}
	entry.At = s.now
	var stored ledger.Entry
	text, _ := json.Marshal(entry)
	if err := json.Unmarshal(text, &stored); err != nil {
		s.t.Fatal(err)
	}
	if err := s.ledger.Apply(0, stored); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) reported() published.BackupCount {
	r, err := report.Build(report.Since(s.began.Add(-time.Hour)), s.ledger.Uptime, &overview.Status{}, s.now)
	if err != nil {
		s.t.Fatal(err)
	}
	return r.Total.BackupCount
}

// listed computes the figures from the archive's list. A restore point from the first instant of the record is before any report's range.
func (s *site) listed() (count published.BackupCount) {
	for _, p := range s.points {
		if p.Taken.After(s.began) {
			count.Taken++
		}
	}
	addWait := func(wait time.Duration, intervals time.Duration) {
		count.LongestGapS = max(count.LongestGapS, int64(wait.Seconds()))
		count.Missed += max(0, int64(intervals/backupEvery)-1)
	}
	for _, span := range s.backedUp {
		last, end := span[0], span[1]
		if end.IsZero() {
			end = s.now
		}
		for _, p := range s.points {
			if !p.Taken.Before(last) && !p.Taken.After(end) {
				addWait(p.Taken.Sub(last), p.Taken.Sub(last).Round(backupEvery))
				last = p.Taken
			}
		}
		addWait(end.Sub(last), end.Sub(last))
	}
	return count
}

// disturb does something at random, and then lets some time pass.
func (s *site) disturb() {
	switch s.random.IntN(6) {
	case 0, 1:
		for range 1 + s.random.IntN(2) {
			s.take()
		}
	case 2:
		s.archiveIsDown = !s.archiveIsDown
	case 3:
		s.linkIsDown = !s.linkIsDown
	case 4:
		if s.isProtected() {
			s.unprotect()
		} else {
			s.protect()
		}
		s.pass(tick)
	case 5:
		s.archive.Recent = nil // as after a change of leader
	}
	if s.random.IntN(2) == 0 {
		s.pass(time.Duration(s.random.IntN(100)) * tick)
	}
}

func TestTheReportAgreesWithTheArchivesList(t *testing.T) {
	var missed, exact int64
	for seed := range uint64(45) {
		s := newSite(t, seed)
		s.omitsWaits = seed%3 == 0
		for range 25 {
			s.disturb()
		}
		s.archiveIsDown, s.linkIsDown = false, false
		s.pass(2 * tick)
		got, want := s.reported(), s.listed()
		extraMissed, extraGapS := got.Missed-want.Missed, got.LongestGapS-want.LongestGapS
		switch {
		case got.Taken != want.Taken:
			t.Errorf("seed %d: got %+v, want %d taken", seed, got, want.Taken)
		case extraMissed < 0, extraGapS < 0:
			t.Errorf("seed %d: got %+v, which is better than %+v", seed, got, want)
		case got.Bounded:
		case extraMissed > 0, extraGapS > 0:
			t.Errorf("seed %d: got %+v, want %+v", seed, got, want)
		default:
			exact++
			missed += got.Missed
		}
	}
	if exact < 28 || missed == 0 {
		t.Errorf("only %d reports were exact, with %d missed backups", exact, missed)
	}
}

func TestARequestedBackupDoesNotHideAnOutageOfTheArchive(t *testing.T) {
	s := newSite(t, 0)
	s.pass(2*backupEvery + 7*time.Minute)
	s.archiveIsDown = true
	s.pass(6 * backupEvery)
	s.archiveIsDown = false
	s.take()
	s.take()
	s.pass(2 * tick)
	if got, want := s.reported(), (published.BackupCount{Taken: 4, Missed: 6, LongestGapS: 67*60 + 20}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTheLastRestorePointIsCountedAfterTheBackupsHaveEnded(t *testing.T) {
	for _, isDeleted := range []bool{false, true} {
		s := newSite(t, 0)
		s.pass(time.Minute)
		s.take()
		s.unprotect()
		s.isDeleted, s.linkIsDown = isDeleted, true
		s.pass(tick)
		s.linkIsDown = false
		s.pass(3 * backupEvery)
		if got, want := s.reported(), (published.BackupCount{Taken: 1, LongestGapS: 80}); got != want {
			t.Errorf("deleted %v: got %+v, want %+v", isDeleted, got, want)
		}
	}
}
