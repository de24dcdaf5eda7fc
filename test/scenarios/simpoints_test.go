package scenarios

import (
	"context"
	"path"
	"regexp"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// simPointsEvery is how often the simulated archive records a restore point of each guest, and reports to the leader.
const simPointsEvery = 10 * time.Second

// simPoint is the newest restore point of a guest.
type simPoint struct {
	Point
	name  string
	taken time.Time
}

// takePoints records which version each guest's replicas have, and reports the times to the leader as a real archive does.
func (a simArchive) takePoints(ctx context.Context) {
	for clock.Sleep(ctx, simPointsEvery) == nil {
		catalog, _ := a.cluster.Catalog(ctx, nil) // without a leader, it has no guests
		for _, g := range catalog.Guests {
			a.world.recordPoint(g)
		}
		a.cluster.Catalog(ctx, a.world.archiveReport())
	}
}

// recordPoint records one restore point of a guest, however many of its replicas are in sync.
func (w *simWorld) recordPoint(g wire.CatalogGuest) {
	previous := w.NewestPoint(g.UUID).Version
	for _, c := range w.Copies(g.UUID) {
		_, inSync := g.Replicas[c.Host]
		w.qemus.Lock()
		for image, version := range c.Versions {
			if inSync && c.Complete && !w.isolated[c.Host] && path.Ext(image) == ".qcow2" {
				w.points[g.UUID] = simPoint{Point{Exists: true, Version: version, Previous: previous}, g.Name, time.Now()}
			}
		}
		w.qemus.Unlock()
	}
}

func (w *simWorld) archiveReport() *wire.ArchiveReport {
	w.qemus.Lock()
	defer w.qemus.Unlock()
	report := &wire.ArchiveReport{Now: time.Now(), EveryS: int64(simPointsEvery.Seconds()), Guests: map[string]ft.Archived{}}
	for uuid, point := range w.points {
		report.Guests[uuid] = ft.Archived{Points: 1, Last: point.taken}
		report.Names = append(report.Names, point.name)
	}
	return report
}

func (w *simWorld) NewestPoint(uuid string) Point {
	w.qemus.Lock()
	defer w.qemus.Unlock()
	return w.points[uuid].Point
}

var restoredImage = regexp.MustCompile(`^(g\d)x*-vda(-\d+)?\.qcow2$`)

// uuidInName matches the part of a UUID that a replica's image gets if another guest's image has its path, and the number
// that follows if that name is taken too.
var uuidInName = regexp.MustCompile(`-[0-9a-f]{8}(?:-\d+)?(\.qcow2|\.raw)$`)

// imageName returns the name by which the model knows an image. A restore gives the first disk a new file, and a replica's file may
// have another name than the guest's. Both keep the original name in the model.
func imageName(file string) string {
	name := uuidInName.ReplaceAllString(path.Base(file), "$1")
	return restoredImage.ReplaceAllString(name, "$1.qcow2")
}

func TestImagesKeepTheirNamesInTheModel(t *testing.T) {
	for file, want := range map[string]string{
		"/images/g1.qcow2":                  "g1.qcow2",
		"/images/g1-01010101.qcow2":         "g1.qcow2",
		"/images/g1-01010101-2.qcow2":       "g1.qcow2",
		"/images/g1-vda-2-01010101-3.qcow2": "g1.qcow2",
		"/images/data12.raw":                "data12.raw",
		"/images/data12-01010101-2.raw":     "data12.raw",
	} {
		if got := imageName(file); got != want {
			t.Errorf("imageName(%q) = %q, want %q", file, got, want)
		}
	}
}
