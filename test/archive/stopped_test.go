//go:build lab

package archive

import (
	"context"
	"testing"

	"ftagent/internal/ft/wire"
)

// withStoppedGuests is a cluster whose guests were stopped individually.
type withStoppedGuests struct{ *rig }

func (c withStoppedGuests) Catalog(ctx context.Context, report *wire.ArchiveReport) (wire.Catalog, error) {
	catalog, err := c.rig.Catalog(ctx, report)
	for i := range catalog.Guests {
		catalog.Guests[i].Stopped = true
	}
	return catalog, err
}

func TestARestorePointRecordsThatItsGuestWasStopped(t *testing.T) {
	r := newRig(t)
	r.start(1 << 20)
	_, _, err := r.tryPullFrom(withStoppedGuests{r})
	must(t, err)
	r.pull()
	if points := r.points(); len(points) != 2 || !points[0].Stopped || points[1].Stopped {
		t.Errorf("got %+v, want that only the first of two restore points is of a stopped guest", points)
	}
}
