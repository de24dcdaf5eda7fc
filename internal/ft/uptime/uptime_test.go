package uptime

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

const day = 24 * time.Hour

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(d time.Duration) time.Time { return start.Add(d) }

func (r Record) with(id string, now time.Duration, c Change) Record {
	c.Identity = Identity{ID: id, Name: id, Pair: id}
	return r.Apply(Update{Guests: []Change{c}}, at(now))
}

func (r Record) begins(id string, state State, from time.Duration) Record {
	return r.with(id, from, Change{Begun: []Period{{State: state, From: at(from)}}})
}

// read returns the account of the first guest, at a time when a leader has just confirmed the record.
func (r Record) read(from, to, now time.Duration) Account {
	return r.Apply(Update{}, at(now)).Read(at(from), at(to), at(now))[0]
}

func sizeOf(t *testing.T, r Record) int {
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	return len(text)
}

func TestAnOutageIsDatedBackAndCutToTheRange(t *testing.T) {
	before := Record{}.begins("web", Protected, 0).begins("web", Unprotected, 50*time.Second).begins("web", Unknown, 63*time.Second)
	r := before.with("web", 70*time.Second, Change{Begun: []Period{{State: Down, From: at(time.Minute), Cause: "loss of a"}}})
	r = r.with("web", 2*time.Minute, Change{DataLost: true, Begun: []Period{{State: Protected, From: at(2 * time.Minute)}}})
	got := r.read(0, 90*time.Second, time.Hour)
	want := []Period{
		{State: Unprotected, From: at(50 * time.Second), To: at(time.Minute)},
		{State: Down, From: at(time.Minute), To: at(90 * time.Second), Cause: "loss of a", DataLost: true},
	}
	if diff := cmp.Diff(want, got.Periods); diff != "" || got.Totals != (Totals{ProtectedS: 50, UnprotectedS: 10, DownS: 30, Outages: 1}) {
		t.Errorf("got %+v\n%s", got.Totals, diff)
	}
	if got := before.Guests[0].Periods[0].Seconds(); got != 13 {
		t.Errorf("the earlier record has changed: got %d s, want 13", got)
	}
}

func TestAnOutageIsNeverOverwritten(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).begins("web", Down, time.Minute).begins("web", Protected, time.Minute)
	r = r.with("web", time.Hour, Change{Begun: []Period{{State: Unknown, From: at(0)}}})
	if got := r.read(0, time.Hour, time.Hour).Totals; got != (Totals{ProtectedS: 60, DownS: 1, Outages: 1, UnknownS: 3539}) {
		t.Errorf("got %+v", got)
	}
}

func TestTimeWithoutALeaderIsUnknown(t *testing.T) {
	got := Record{}.begins("web", Protected, 0).Apply(Update{}, at(time.Minute)).Read(at(0), at(day), at(time.Hour))[0]
	if got.Totals != (Totals{ProtectedS: 60, UnknownS: 3540}) || !got.Ongoing {
		t.Errorf("got %+v", got)
	}
}

func TestRoutineWorkKeepsTheOutagesAndTheTotals(t *testing.T) {
	r := Record{}.begins("web", Protected, 0)
	for n := range time.Duration(800) {
		if n%10 == 0 {
			r = r.begins("web", Down, n*day+time.Hour).begins("web", Protected, n*day+time.Hour+time.Minute)
		}
		r = r.begins("web", Stopped, n*day+2*time.Hour).begins("web", Unprotected, n*day+3*time.Hour).begins("web", Protected, n*day+3*time.Hour+time.Second)
	}
	year := r.read(400*day, 800*day, 800*day)
	isSummarisedOutage := func(p Period) bool { return p.State == Down && p.Count > 0 }
	if year.Outages != 40 || !year.From.Equal(at(400*day)) || slices.ContainsFunc(year.Periods, isSummarisedOutage) {
		t.Errorf("got %d outages from %v, want 40 single ones in 400 days", year.Outages, year.From)
	}
	march := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC).Sub(start)
	if got := r.read(march, march+31*day, 800*day); got.StoppedS != 31*3600 || got.UnprotectedS != 31 {
		t.Errorf("got %+v for March, want 31 hours stopped and 31 s unprotected", got.Totals)
	}
	if size := sizeOf(t, r); size > 20_000 {
		t.Errorf("the record has %d bytes", size)
	}
}

func TestTooManyOutagesAreSummarised(t *testing.T) {
	r := Record{}.begins("web", Protected, 0)
	for n := range time.Duration(1000) {
		r = r.begins("web", Down, n*time.Hour)
		r = r.with("web", n*time.Hour+time.Minute, Change{DataLost: n == 3, Begun: []Period{{State: Protected, From: at(n*time.Hour + time.Minute)}}})
	}
	got := r.read(0, 100*day, 100*day)
	lossy := slices.DeleteFunc(slices.Clone(got.Periods), func(p Period) bool { return !p.DataLost })
	if got.Outages != 1000 || got.DownS != 60_000 || len(got.Periods) != outagesMax {
		t.Errorf("got %+v in %d periods", got.Totals, len(got.Periods))
	}
	if len(lossy) != 1 || lossy[0].Count != 0 {
		t.Errorf("got %+v with lost data, want a single outage", lossy)
	}
}

func TestShortLivedGuestsDoNotDisplaceADeletedGuestWithAnOutage(t *testing.T) {
	r := Record{}.begins("db", Down, 0).begins("db", Absent, time.Minute)
	var u Update
	for i := range deletedMax + 10 {
		u.Guests = append(u.Guests, Change{Identity: Identity{ID: fmt.Sprint("test-", i)}})
	}
	r = r.Apply(u, at(day))
	if got := r.read(0, day, day); len(r.Guests) != deletedMax || !got.Deleted || got.Totals != (Totals{DownS: 60, Outages: 1}) {
		t.Errorf("got %d guests and %+v", len(r.Guests), got)
	}
}

func TestBackupsAreCounted(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).with("web", 0, Change{Backups: []Seen{{Archive: "far", EveryS: 3600}}})
	take := func(from, to time.Duration) {
		for now := from; now <= to; now += time.Hour {
			r = r.with("web", now, Change{Backups: []Seen{{Archive: "far", EveryS: 3600, Newest: at(now)}}})
		}
	}
	take(time.Hour, 400*day)
	if size := sizeOf(t, r); size > 450 {
		t.Errorf("a guest without incidents has %d bytes", size)
	}
	take(400*day+4*time.Hour, 401*day)
	r = r.begins("web", Stopped, 401*day).begins("web", Protected, 402*day)
	take(402*day+time.Hour, 403*day)
	for _, tt := range []struct {
		from, to time.Duration
		want     BackupAccount
	}{
		{10 * day, 40 * day, BackupAccount{Taken: 720, LongestGapS: 3600}},
		{400 * day, 403 * day, BackupAccount{Taken: 45, Missed: 3, LongestGapS: 4 * 3600}},
		{403 * day, 404 * day, BackupAccount{Missed: 23, LongestGapS: 24 * 3600}},
	} {
		tt.want.Archive = "far"
		if got := r.read(tt.from, tt.to, 404*day).Backups; len(got) != 1 || got[0] != tt.want {
			t.Errorf("from %v: got %+v, want %+v", tt.from, got, tt.want)
		}
	}
}

func TestRestorePointsOfUnknownTimesMakeUpForNoMissedOne(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).with("web", 0, Change{Backups: []Seen{{Archive: "far", EveryS: 3600}}})
	for _, s := range []Seen{{Newest: at(time.Hour), Number: 3}, {Newest: at(time.Hour), Number: 4}, {Newest: at(time.Hour), Number: 4}, {Newest: at(5 * time.Hour), Number: 8}} {
		s.Archive, s.EveryS = "far", 3600
		r = r.with("web", s.Newest.Sub(start), Change{Backups: []Seen{s}})
	}
	if got := r.read(0, day, 5*time.Hour).Backups[0]; got != (BackupAccount{Archive: "far", Taken: 8, Missed: 3, LongestGapS: 4 * 3600, Bounded: true}) {
		t.Errorf("got %+v, want 8 taken and at most 3 missed", got)
	}
}

// reported returns the record after an archive has reported the newest restore points of web.
func (r Record) reported(now time.Duration, recent ft.RecentPoints) Record {
	return r.with("web", now, Change{Backups: r.Guest("web").UncountedPoints("far", recent)})
}

func TestARestorePointIsCountedOnce(t *testing.T) {
	const hourS = 3600
	r := Record{}.begins("web", Protected, 0).with("web", 0, Change{Backups: []Seen{{Archive: "far", EveryS: hourS}}})
	for _, tt := range []struct {
		name   string
		recent ft.RecentPoints
		taken  int64
	}{
		{"from before the record began", ft.RecentPoints{Newest: at(-time.Hour), Number: 500, WaitsS: []int64{hourS, hourS}}, 0},
		{"the next one", ft.RecentPoints{Newest: at(time.Hour), Number: 501, WaitsS: []int64{2 * hourS, hourS}}, 1},
		{"by a leader whose clock is ahead", ft.RecentPoints{Newest: at(time.Hour + time.Minute), Number: 501, WaitsS: []int64{2 * hourS}}, 1},
		{"two more", ft.RecentPoints{Newest: at(2*time.Hour + time.Minute), Number: 503, WaitsS: []int64{0, hourS}}, 3},
		{"the newest is damaged", ft.RecentPoints{Newest: at(2 * time.Hour), Number: 502, WaitsS: []int64{hourS}}, 3},
		{"all were deleted", ft.RecentPoints{Newest: at(4 * time.Hour), Number: 2, WaitsS: []int64{hourS}}, 5},
	} {
		r = r.reported(4*time.Hour, tt.recent)
		if got := r.read(0, day, 4*time.Hour).Backups[0].Taken; got != tt.taken {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.taken)
		}
	}
}

func TestTheTimeBetweenTwoProtectionsMissesNoBackup(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).with("web", 0, Change{Backups: []Seen{{Archive: "far", EveryS: 3600}}})
	r = r.with("web", 3*time.Hour, Change{Backups: []Seen{{Archive: "far"}}})
	r = r.with("web", day, Change{Backups: []Seen{{Archive: "far", EveryS: 3600}}})
	r = r.reported(day+time.Hour, ft.RecentPoints{Newest: at(day + time.Hour), Number: 4, WaitsS: []int64{22 * 3600, 3600, 3600}})
	if got := r.read(0, 2*day, day+time.Hour).Backups[0]; got != (BackupAccount{Archive: "far", Taken: 4, LongestGapS: 3600}) {
		t.Errorf("got %+v, want 4 taken and none missed", got)
	}
}

func TestTheHistoryTellsAStopFromAnUnknownState(t *testing.T) {
	r := Record{}.with("web", 0, Change{Begun: []Period{{State: Stopped, From: at(0)}}, Before: Totals{UnprotectedS: 7}}).Apply(Update{}, at(time.Hour))
	got := r.Exposures([]ft.PairExposure{{Pair: "web", Status: ft.PairUnknown, Since: at(0)}}, at(time.Hour))[0]
	if got.UnknownS != 0 || got.StoppedS != 3600 || got.UnprotectedS != 7 {
		t.Errorf("got %+v, want an hour stopped, and the 7 s from before the record", got)
	}
}

func TestTheTrendShowsASecondOfTrouble(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).begins("db", Stopped, 0).begins("web", Down, 90*time.Minute).begins("web", Protected, 90*time.Minute+time.Second)
	want := &Trend{From: start, Guests: 2, Exposed: make([]int, trendSpans)}
	want.Exposed[1] = 1
	if diff := cmp.Diff(want, r.Apply(Update{}, at(60*time.Hour)).Trend(at(60*time.Hour))); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkReadAYearOf2000Guests(b *testing.B) {
	r := Record{}.begins("web", Protected, 0)
	for n := range time.Duration(400) {
		r = r.begins("web", Down, n*day).begins("web", Stopped, n*day+time.Hour).begins("web", Unprotected, n*day+2*time.Hour).begins("web", Protected, n*day+3*time.Hour)
	}
	r.Guests = slices.Repeat(r.Guests, 2000)
	for b.Loop() {
		r.Read(at(35*day), at(400*day), at(400*day))
	}
}

func TestARestorePointOfUnknownTimeMayHaveEndedAnEarlierWait(t *testing.T) {
	r := Record{}.begins("web", Protected, 0).with("web", 0, Change{Backups: []Seen{{Archive: "far", EveryS: 3600}}})
	r = r.reported(time.Hour, ft.RecentPoints{Newest: at(time.Hour), Number: 1})
	r = r.with("web", 4*time.Hour, Change{Backups: []Seen{{Archive: "far"}}})
	r = r.reported(day, ft.RecentPoints{Newest: at(day), Number: 3})
	if got := r.read(0, day, day).Backups[0]; got != (BackupAccount{Archive: "far", Taken: 3, Missed: 2, LongestGapS: 3 * 3600, Bounded: true}) {
		t.Errorf("got %+v, want 3 taken and at most 2 missed", got)
	}
}
