package archive

import (
	"context"
	"errors"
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

func TestRequestsForPointsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := Site{Archive: config.DefaultArchive()}
		site.Directory = t.TempDir()
		g, _ := site.Store().Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
		k := newGuestWorker(New(site, nil, zerolog.Nop()), g)
		first, second := wire.PointRequest{ID: "1", KeepS: 1 << 60}, wire.PointRequest{ID: "2", KeepS: 1}
		k.requestPoint(first)
		if is, err := k.requestPoint(second); is.Accepted || err != nil || k.requests.next().KeepS != int64(site.MaxKeep.Seconds()) {
			t.Errorf("got %+v, %v, and %+v is open; want only the first, within max_keep", is, err, k.requests.next())
		}
		for ; k.requests.next().ID != ""; time.Sleep(requestRetryInterval) {
			k.requests.recordResult(store.Point{}, errors.New("it has no replica"))
		}
		if _, err := k.requestPoint(first); err == nil || !strings.Contains(err.Error(), "no replica") {
			t.Errorf("got %v, want the error of the pulls", err)
		}
		k.archive.site.MaxRequested = 0
		if _, err := k.requestPoint(second); err == nil || !strings.Contains(err.Error(), "max_requested") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestARestoreHastensOnePoint(t *testing.T) {
	site := Site{Archive: config.DefaultArchive()}
	site.Directory = t.TempDir()
	g, _ := site.Store().Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
	k := newGuestWorker(New(site, nil, zerolog.Nop()), g)
	k.state.summary.Last = time.Now()
	point := func(request string) func() {
		return func() { k.state.recordPoint(k.currentState(), wire.PointRequest{ID: request}) }
	}
	for _, step := range []struct {
		after string
		do    func()
		isDue bool
	}{
		{"a restore", k.pullEarly, true},
		{"its point", point(""), false},
		{"a second report of it", k.pullEarly, false},
		{"an undo point", point("undo"), false},
		{"the next restore", k.pullEarly, true},
	} {
		if step.do(); k.timeUntilNextPull() <= 0 != step.isDue {
			t.Errorf("after %s, a point is due in %v", step.after, k.timeUntilNextPull())
		}
	}
}

// offering is a cluster that offers one guest for backup.
type offering struct {
	Hosts
	guest wire.CatalogGuest
}

func (o offering) Catalog(context.Context, *wire.ArchiveReport) (wire.Catalog, error) {
	return wire.Catalog{Guests: []wire.CatalogGuest{o.guest}}, nil
}

func TestTheDryRunOfARequestPredictsItsRefusal(t *testing.T) {
	for _, tt := range []struct {
		name                string
		maxRequested, count int
		hasReplica          bool
		want                string
	}{
		{name: "nothing is in the way", maxRequested: 2, count: 2, hasReplica: true},
		{name: "the limit is reached", count: 1, hasReplica: true, want: "max_requested allows no more"},
		{name: "only the first fits", maxRequested: 1, count: 2, hasReplica: true, want: "max_requested allows only 1 more"},
		{name: "no replica", maxRequested: 2, count: 1, want: "it has no in-sync replica"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			site := Site{Archive: config.DefaultArchive()}
			site.Directory = t.TempDir()
			site.MaxRequested = tt.maxRequested
			g, _ := site.Store().Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
			k := newGuestWorker(New(site, nil, zerolog.Nop()), g)
			guest := wire.CatalogGuest{UUID: g.UUID, Name: "db", Pair: "db"}
			if tt.hasReplica {
				guest.Replicas = map[ft.HostID]int{"host-b": 1}
			}
			k.archive.puller.Hosts = offering{guest: guest}
			err := k.checkRequests(t.Context(), tt.count)
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			if open := k.requests.next(); open.ID != "" {
				t.Errorf("the dry run has left the request %+v", open)
			}
		})
	}
}
