package notifier

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

func TestWhenRescuesAreAnnounced(t *testing.T) {
	second := func(n int) time.Time { return time.Unix(int64(1e9+n), 0) }
	var book ledger.Ledger
	rescue := func(at int, guest string) {
		book.Events = append(book.Events, ft.Event{At: second(at), Remedy: ft.RemedyFailover, Pair: guest, From: "host-a"})
	}
	a := announcer{name: "pager", startedAt: second(0)}
	look := func(at, want int, why string) []ft.Event {
		t.Helper()
		got := a.dueRescues(&book, second(at))
		if len(got) != want {
			t.Fatalf("got %+v, want %d events, because %s", got, want, why)
		}
		return got
	}
	rescue(-60, "old")
	look(2, 0, "a new receiver gets no history")
	look(4, 0, "a new receiver gets no history")

	rescue(9, "web")
	book.FailoverRecords = []ft.FailoverRecord{{Failover: &ft.Failover{From: "host-a"}}}
	look(10, 0, "others may follow")
	look(12, 0, "another failover from that host is open")
	look(26, 1, "that failover takes too long")
	a.recordFailure(second(26))
	look(28, 0, "the receiver has just failed")
	a.recordSent(look(32, 1, "the message is repeated"))
	look(34, 0, "it was sent, although the ledger does not say so")

	book.FailoverRecords, book.Notified = nil, []ft.Notified{*a.uncommittedBookmark(&book)}
	a = announcer{name: "pager", startedAt: second(40)}
	rescue(5, "db")
	rescue(5, ft.SelftestName(ft.SelftestUUID(1)))
	look(42, 0, "others may follow")
	look(44, 1, "a new leader goes on from the bookmark, whatever the clocks say")
	look(100_000, 0, "it is no news any more")
}
