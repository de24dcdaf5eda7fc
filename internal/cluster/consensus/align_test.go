package consensus_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// Entries that are written at the same time as the whole ledger are not lost on any voter.
func TestAlignLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		voters := c.startAll()
		lead, term := c.leader(voters)
		var all sync.WaitGroup
		for i := range 40 {
			all.Go(func() {
				time.Sleep(time.Duration(i%20) * 100 * time.Microsecond)
				e := ledger.Entry{Kind: ledger.EntryCordon, Term: term, Target: fmt.Sprintf("host-%d", i)}
				if err := lead.Propose(t.Context(), e); err != nil {
					t.Error(err)
				}
			})
		}
		for _, version := range []int{2, 3, ft.LedgerNewest, 2} { // the last one is late
			time.Sleep(400 * time.Microsecond)
			if err := lead.Align(t.Context(), ledger.Entry{Term: term, Version: version}); err != nil {
				t.Error(err)
			}
		}
		all.Wait()
		want := lead.Ledger()
		if n := len(want.Controls.Cordons); n != 40 || want.Version != ft.LedgerNewest {
			t.Errorf("%d cordons, version %d; want 40, %d", n, want.Version, ft.LedgerNewest)
		}
		c.within(time.Second, "all voters are alike", func() bool {
			for _, v := range voters {
				if !cmp.Equal(v.Ledger(), want) {
					return false
				}
			}
			return true
		})
	})
}
