package records

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

func TestTheCatalogMarksOnlyGuestsThatWereStoppedIndividually(t *testing.T) {
	shutOff := ft.LastKnownGuest{Stopped: ft.StopShutOff}
	for _, test := range []struct {
		name     string
		state    overview.Service
		record   ft.FailoverRecord
		restores []ft.RestoreProgress
		want     bool
	}{
		{name: "running", state: overview.ServiceRunning},
		{name: "shut down", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: shutOff}, want: true},
		{name: "by stop --all", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: shutOff, StoppedWithAll: true}},
		{name: "with its host", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Stopped: ft.StopShutOff, StoppedWithHost: true}}},
		{name: "paused on a lost host", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Stopped: ft.StopPaused}}},
		{name: "crashed", state: overview.ServiceDown, record: ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Stopped: ft.StopCrashed}}},
		{name: "by a rollback", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: shutOff}, restores: []ft.RestoreProgress{{UUID: "1", Stage: ft.RestoreSaving}}},
		{name: "after a rollback", state: overview.ServiceOff, record: ft.FailoverRecord{LastKnown: shutOff}, restores: []ft.RestoreProgress{{UUID: "1", Stage: ft.RestoreDone}}, want: true},
	} {
		test.record.Pair = "db"
		status := overview.Status{Guests: []overview.GuestStatus{{Name: "db", Pair: "db", UUID: "1", Kind: "mirror", State: test.state}}, Restores: test.restores}
		view := ft.View{Protected: []ft.PairView{{Pair: "db"}}}
		catalog := archives.Catalog(&status, &view, &ledger.Ledger{FailoverRecords: []ft.FailoverRecord{test.record}}, ft.OpenedGuests{All: true})
		if len(catalog.Guests) != 1 || catalog.Guests[0].Stopped != test.want {
			t.Errorf("%s: got %+v, want stopped: %v", test.name, catalog.Guests, test.want)
		}
	}
}

func TestTheLastKnownStateSaysWhetherAGuestStoppedWithItsHost(t *testing.T) {
	type report struct {
		state     ft.GuestState
		shutsDown bool
	}
	running, off := report{state: ft.GuestRunning}, report{state: ft.GuestShutOff}
	offInShutdown := report{state: ft.GuestShutOff, shutsDown: true}
	for _, test := range []struct {
		name    string
		reports []report
		want    bool
	}{
		{"during the shutdown", []report{running, offInShutdown, offInShutdown}, true},
		{"before the shutdown", []report{running, off, offInShutdown}, false},
		{"after the next boot", []report{running, offInShutdown, running, off}, false},
	} {
		d := NewUpdater(&round.Round{Cluster: &assess.Cluster{View: &ft.View{}}})
		record := &reported.Record{FailoverRecord: &ft.FailoverRecord{}}
		for _, r := range test.reports {
			guest := reported.Instance{Host: &ft.HostView{Host: "host-a", ShutsDown: r.shutsDown}, Guest: &ft.Guest{State: r.state}}
			record.LastKnown = d.nextLastKnown(record, &guest, true)
		}
		if record.LastKnown.StoppedWithHost != test.want {
			t.Errorf("stopped %s: got %+v, want with its host: %v", test.name, record.LastKnown, test.want)
		}
	}
}
