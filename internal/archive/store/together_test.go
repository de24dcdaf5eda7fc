package store

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// twoMembers returns the guests app and db, which have the instants 1 to 4 on consecutive days.
func twoMembers(t *testing.T) (app, db Guest) {
	s := Store{Dir: t.TempDir()}
	app, _ = s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4a")
	db, _ = s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4b")
	err := errors.Join(s.Create(), MakeDir(app.Dir), MakeDir(db.Dir))
	for n := 1; n <= 4; n++ {
		p := Point{Number: n, Taken: newYear.AddDate(0, 0, n), Guest: "app", With: []string{db.UUID}}
		p.Instant = fmt.Sprint(n)
		err = errors.Join(err, app.writeManifest(manifest{p, stateListed}))
		p.Guest, p.With = "db", []string{app.UUID}
		err = errors.Join(err, db.writeManifest(manifest{p, stateListed}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return app, db
}

func TestTheRestorePointsOfAnInstantExpireTogether(t *testing.T) {
	for _, tt := range []struct {
		name            string
		dbRule          Rule
		prepare         func(db Guest) error
		wantApp, wantDB []int
	}{
		{name: "no guest keeps them", wantApp: []int{4}, wantDB: []int{4}},
		{name: "one has a longer retention", dbRule: Rule{Days: 1}, wantApp: []int{3, 4}, wantDB: []int{3, 4}},
		{name: "one is being restored", prepare: func(db Guest) error { return db.PinForRestore(2) }, wantApp: []int{2, 4}, wantDB: []int{2, 4}},
		{name: "one is retired", dbRule: Rule{Days: 1}, prepare: func(db Guest) error { return db.SetRetired(newYear) }, wantApp: []int{4}, wantDB: []int{3, 4}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			app, db := twoMembers(t)
			if tt.prepare != nil && tt.prepare(db) != nil {
				t.Fatal("the preparation has failed")
			}
			rules := Rules(func(name string) Rule { return map[string]Rule{"db": tt.dbRule}[name] })
			for g, want := range map[*Guest][]int{&app: tt.wantApp, &db: tt.wantDB} {
				err := g.Expire(rules)
				points, _ := g.Points()
				if !slices.EqualFunc(points, want, func(p Point, number int) bool { return p.Number == number }) || err != nil {
					t.Errorf("got %+v, %v, want %v", points, err, want)
				}
			}
		})
	}
}

func TestTheHoldOfAnotherGuestIsListedForAsLongAsItKeepsAnInstant(t *testing.T) {
	app, db := twoMembers(t)
	now := newYear.AddDate(0, 0, 5)
	for _, keep := range []time.Duration{30 * 24 * time.Hour, 0} {
		_, holdErr := db.PlaceHold(HoldRequest{Point: 2, Now: now, Keep: keep, MayShorten: true})
		points, readErr := app.Points()
		expiring, err := app.Expiring(Rule{})
		if err := errors.Join(holdErr, readErr, err); err != nil {
			t.Fatal(err)
		}
		isKept := !slices.ContainsFunc(expiring, func(p Point) bool { return p.Number == 2 })
		want := map[bool]string{true: "map[2:[{db 2}]]", false: "map[]"}[keep > 0]
		if got := fmt.Sprint(app.HoldsOfOthers(points, now)); got != want || isKept != (keep > 0) {
			t.Errorf("with a hold of %v: got %s, want %s; the restore point is kept: %t", keep, got, want, isKept)
		}
	}
}

func TestADayKeepsItsFirstInstantBesideASeparateRestorePoint(t *testing.T) {
	var points []Point
	for i, instant := range []string{"", "", "a", "b", "c"} {
		p := Point{Number: i + 1, Taken: newYear.Add(time.Duration(i) * time.Hour)}
		p.Instant, p.WholeApplication = instant, instant != ""
		points = append(points, p)
	}
	if got := (Rule{Days: 1}).Expired(points); !slices.Equal(got, []int{2, 4}) {
		t.Errorf("%v expire, want 2 and 4", got)
	}
}
