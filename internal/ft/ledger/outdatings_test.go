package ledger

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Entries are replayed by the rules of their version, and version 5 keeps only four times.
func TestHowLongTheAgeOfAnOutdatedCopyIsKnown(t *testing.T) {
	began := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for version, want := range map[int]time.Time{5: {}, 6: began} {
		l, record := &Ledger{Version: version}, &ft.FailoverRecord{Revision: 2}
		for i := range 8 {
			l.outdate(record, ft.OutdatedSet{UpTo: i + 1}, began.Add(time.Duration(i)*time.Second))
		}
		if got := record.OutdatedAt(1); !got.Equal(want) {
			t.Errorf("version %d: the first copy was outdated at %v, want %v", version, got, want)
		}
	}
}
