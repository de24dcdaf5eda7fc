package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestTheLogGrowsIntoItsReserve(t *testing.T) {
	errFull := errors.New("the disk is full")
	var diskErr error
	o := Options{Full: func() error { return diskErr }, Reserve: 3 << 20}
	store, err := openLogStore(logPath(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	defer store.db.Close()
	for round := range 2 {
		diskErr = nil
		if err := o.checkLogSpace(store); err != nil {
			t.Fatal(err)
		}
		diskErr = errFull
		used, unused := store.space()
		entries := 0
		for ; entries < 100 && o.checkLogSpace(store) == nil; entries++ {
			if err := store.StoreLog(&raft.Log{Index: uint64(100*round + entries + 1), Data: make([]byte, 64<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		if entries < 20 || !errors.Is(o.checkLogSpace(store), errFull) {
			t.Errorf("%d entries of 64 KiB were accepted, with 2 MiB to spare", entries)
		}
		if usedNow, unusedNow := store.space(); usedNow+unusedNow > used+unused+16<<10 {
			t.Errorf("the log has taken %d bytes from the full disk", usedNow+unusedNow-used-unused)
		}
	}
}
