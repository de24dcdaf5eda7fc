package archive

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/store"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// withShop returns an archive that has the application shop, and the workers of the offered guests.
func withShop(t *testing.T, names ...string) (a *Archive, workers []*guestWorker) {
	site := Site{Archive: config.DefaultArchive()}
	site.Directory = t.TempDir()
	site.Applications = []config.Application{{Name: "shop", Guests: ft.GuestPatterns{"db", "web-*"}}}
	a = New(site, &Cluster{allowedGuests: ft.OpenedGuests{Patterns: ft.GuestPatterns{"*"}}}, zerolog.Nop())
	offered := map[string]string{}
	for i, name := range names {
		g, _ := a.store.Guest(fmt.Sprint("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4", i))
		workers = append(workers, newGuestWorker(a, g))
		a.guestWorkers[g.UUID], offered[g.UUID] = workers[i], name
	}
	a.offer(offered)
	return a, workers
}

func TestAnApplicationHasOneInstantPerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, workers := withShop(t, "db", "web-1", "other")
		db, web, other := workers[0], workers[1], workers[2]
		for range 2 {
			first, _ := a.planner.nextWork(db, true)
			second, _ := a.planner.nextWork(web, false)
			if first == nil || second == nil || first.Instant != second.Instant || first.Separate() != "" {
				t.Fatalf("got the appointments %+v and %+v, want one instant", first, second)
			}
			for _, w := range []*guestWorker{db, other} {
				if at, _ := a.planner.nextWork(w, true); at != nil || (w.whyAlone(wire.PointRequest{}) != "") != (w == db) {
					t.Errorf("%s has the appointment %+v, and is separate because %q", w.name(), at, w.whyAlone(wire.PointRequest{}))
				}
			}
			time.Sleep(a.site.Every)
		}
	})
}

func TestTheBackupAfterARestoreIsNotSeparate(t *testing.T) {
	_, workers := withShop(t, "db")
	if workers[0].pullEarly(); workers[0].whyAlone(wire.PointRequest{}) != "" {
		t.Error("it would count towards the warning")
	}
}

func TestAMissingMemberSeparatesTheOthers(t *testing.T) {
	a, workers := withShop(t, "web-1")
	at, _ := a.planner.nextWork(workers[0], true)
	if !strings.Contains(at.Separate(), "does not offer db") {
		t.Errorf("got %q", at.Separate())
	}
	points := []store.Point{{Occasion: wire.Occasion{Separate: "old"}}, {Occasion: wire.Occasion{Instant: "i"}}}
	for count := 1; count <= separateWarningAfter; count++ {
		points = append(points, store.Point{Occasion: wire.Occasion{Separate: at.Separate()}})
		workers[0].state.staysSeparate = lastingSeparation(points)
		if got := a.planner.problems(); strings.Contains(fmt.Sprint(got), "does not offer db") != (count == separateWarningAfter) {
			t.Errorf("after %d separate restore points, got the warnings %q", count, got)
		}
	}
	if empty, _ := withShop(t, "other"); len(empty.planner.problems()) != 1 {
		t.Error("an application without guests has no warning")
	}
}

func TestAPatternExpectsAGuestUntilItIsDeleted(t *testing.T) {
	a, workers := withShop(t, "db", "web-1")
	web := workers[1]
	web.state.name = "web-1"
	onlyDB := map[string]string{workers[0].guest.UUID: "db"}
	if a.offer(onlyDB); !strings.Contains(a.planner.applications["shop"].missing, "web-1") {
		t.Errorf("got %+v for a guest that has lost its protection", a.planner.applications["shop"])
	}
	must(t, store.MakeDir(web.guest.Dir))
	must(t, web.guest.SetDeleted(time.Now()))
	if a.offer(onlyDB); a.planner.applications["shop"].missing != "" {
		t.Errorf("got %+v for a deleted guest", a.planner.applications["shop"])
	}
}

func TestOneRequestStartsAllItsGuests(t *testing.T) {
	a, workers := withShop(t, "db", "web-1", "other")
	request := wire.PointRequest{ID: "1", KeepS: 1, With: []string{workers[0].guest.UUID, workers[2].guest.UUID}}
	var ids []string
	for _, w := range []*guestWorker{workers[2], workers[0]} {
		progress, err := w.requestPoint(request)
		at, open := a.planner.nextWork(w, false)
		if !progress.Accepted || err != nil || at == nil || at.Separate() != "" || open.ID != "1" {
			t.Fatalf("%s: got %+v, %v and the appointment %+v", w.name(), progress, err, at)
		}
		ids = append(ids, at.ID)
	}
	if at, open := a.planner.nextWork(workers[1], false); ids[0] != ids[1] || at != nil || open.ID != "" {
		t.Errorf("got the instants %q, and for a guest that was not named %+v and %+v", ids, at, open)
	}
}

func TestOnlyARequestedInstantWaitsForAGuestThatFails(t *testing.T) {
	for id, wantRetries := range map[string]bool{"": false, "1": true} {
		synctest.Test(t, func(t *testing.T) {
			a, workers := withShop(t, "db", "web-1")
			db, hosts := workers[0], &leaderless{}
			must(t, a.store.Create())
			a.puller.Hosts = hosts
			request := wire.PointRequest{ID: id, With: []string{db.guest.UUID, workers[1].guest.UUID}}
			a.planner.begin(workers, request, "")
			at, _ := a.planner.nextWork(db, false)
			_, err := db.pull(t.Context(), request, at)
			if why := db.whyAlone(request); err == nil || (hosts.pulls > 2) != wantRetries || !strings.Contains(why, "no leader") {
				t.Errorf("request %q: got %v after %d attempts, and the reason %q", id, err, hosts.pulls, why)
			}
		})
	}
}

func TestARenameOutOfAnApplicationIsReported(t *testing.T) {
	a, _ := withShop(t)
	if got := describeReduction(a.site.Archive, []store.Point{{Guest: "web-1"}, {Guest: "www"}}); !strings.Contains(got, "no longer belong to the application shop") {
		t.Errorf("got %q", got)
	}
}
