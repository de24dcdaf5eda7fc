package mirror

import (
	"slices"
	"testing"

	"ftagent/internal/host/protect/mirror/datapath"
)

func TestUndoFilesTogetherNeverFillTheirFileSystem(t *testing.T) {
	const free = 10 << 30
	var table undoTable
	used := uint64(0)
	for _, uuid := range []string{"a", "b", "c", "d", "e", "f"} {
		limit := table.allowance(uuid, free)
		table.set(uuid, datapath.UndoState{Limit: limit})
		if used += limit; limit == 0 || used > free-undoReserve {
			t.Fatalf("%s gets %d bytes, and all together %d", uuid, limit, used)
		}
	}
}

func TestASmallDiskLeavesItsShareToTheOthers(t *testing.T) {
	disks := []datapath.Disk{{Bytes: 1 << 40}, {Bytes: 512 << 10}, {Bytes: 1 << 30}}
	if got, want := shareAmong(disks, 102<<20), []uint64{50 << 20, 2 << 20, 50 << 20}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUndoFilesThatGrowFastAreGivenUpBeforeTheNextCheckIsTooLate(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want uint64 }{
		"the files do not grow":   {before: 1 << 30, after: 1 << 30},
		"the first check":         {after: 1 << 30},
		"a GiB between checks":    {before: 1 << 30, after: 2 << 30, want: undoReserve + 2<<30},
		"holes beyond their size": {before: 1 << 30, after: 1 << 40, want: undoReserve + 8<<30},
	} {
		if got := freeNeeded(datapath.UndoState{Saved: tt.before}, datapath.UndoState{Saved: tt.after, Limit: 8 << 30}); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
