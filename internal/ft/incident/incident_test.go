package incident

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

var start = time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)

func at(seconds int, e ft.Event) ft.Event {
	e.At = start.Add(time.Duration(seconds) * time.Second)
	return e
}

func lost(host ft.HostID, affected ...ft.AffectedGuest) ft.Event {
	return ft.Event{Kind: ft.EventPair, Host: host, Presence: ft.PresenceLost, Affected: affected, Text: string(host) + " is lost" + DescribeAffected(affected)}
}

func back(host ft.HostID) ft.Event {
	return ft.Event{Kind: ft.EventPair, Host: host, Presence: ft.PresenceBack}
}

func failover(guest string, from, to ft.HostID, outcome string) ft.Event {
	return ft.Event{Kind: ft.EventFailover, Pair: guest, Guest: guest, From: from, Host: to, Remedy: ft.RemedyFailover, Outcome: outcome}
}

func protected(guest string) ft.Event {
	return ft.Event{Kind: ft.EventPair, Pair: guest, Milestone: ft.MilestoneProtected}
}

func TestOf(t *testing.T) {
	web, db := ft.AffectedGuest{Guest: "web", Pair: "web", Ran: true}, ft.AffectedGuest{Guest: "db", Pair: "db"}
	tests := []struct {
		name   string
		events []ft.Event
		want   []string
	}{
		{
			name: "a complete recovery",
			events: []ft.Event{
				at(0, ft.Event{Kind: ft.EventPair, Pair: "db"}),
				at(2, lost("a", db, web)),
				at(3, ft.Event{Kind: ft.EventPair, Pair: "other"}),
				at(9, failover("web", "a", "b", ft.OutcomeDone)),
				at(60, ft.Event{Kind: ft.EventPlan, Plan: "p"}),
				at(60, ft.Event{Kind: ft.EventMove, Plan: "p", Pair: "db"}),
				at(70, protected("db")),
				at(80, protected("web")),
				at(100, back("a")),
				at(200, ft.Event{Kind: ft.EventPair, Pair: "db"}),
			},
			want: []string{
				"loss of a, open false, events [1 2 4 5 6 7 8 9]",
				"2 a is lost, and ran web and had a replica of db", "9 web is restarted on b", "80 db, web are protected again", "100 a is online again",
			},
		},
		{
			name: "a failback to the lost host",
			events: []ft.Event{
				at(0, ft.Event{Kind: ft.EventPair, Pair: "db", Outcome: ft.OutcomeBegun}), at(9, lost("a", db)),
				at(12, ft.Event{Kind: ft.EventPair, Pair: "db", Outcome: ft.OutcomeFailed}),
			},
			want: []string{"loss of a, open true, events [2]", "9 a is lost, and had a replica of db", "db is not fully protected", "a is offline"},
		},
		{
			name:   "a rack, with a failover that ends before the loss is recorded",
			events: []ft.Event{at(0, failover("web", "a", "c", ft.OutcomeDone)), at(1, lost("a", web)), at(5, lost("b", db)), at(50, back("b"))},
			want: []string{
				"loss of a, b, open true, events [1 2 3 4]", "1 a, b are lost, and ran web and had a replica of db", "1 web is restarted on c", "50 b is online again",
				"db, web are not fully protected", "a is offline",
			},
		},
		{
			name:   "a failed failover keeps its own line",
			events: []ft.Event{at(0, lost("a", web)), at(9, failover("web", "a", "b", ft.OutcomeFailed))},
			want:   []string{"loss of a, open true, events [1]", "0 a is lost, and ran web", "web is not restarted", "a is offline"},
		},
		{
			name:   "a host fails twice",
			events: []ft.Event{at(0, lost("a")), at(10, back("a")), at(20, lost("a"))},
			want:   []string{"loss of a, open false, events [1 2]", "0 a is lost", "10 a is online again", "loss of a, open true, events [3]", "20 a is lost", "a is offline"},
		},
		{
			name: "hosts return at different times, one of them before there is a leader",
			events: []ft.Event{
				at(0, lost("a")), at(0, lost("b")), at(0, lost("c")), at(0, lost("d")), at(120, back("a")), at(125, back("b")),
				at(126, ft.Event{Kind: ft.EventPair, Host: "c", Presence: ft.PresenceBack, Since: start.Add(time.Minute)}), at(180, back("d")),
			},
			want: []string{
				"loss of a, b, c, d, open false, events [1 2 3 4 5 6 7 8]", "0 a, b, c, d are lost", "60 c is online again", "125 a, b are online again", "180 d is online again",
			},
		},
		{
			name: "an operator gives up",
			events: []ft.Event{
				at(0, lost("a", db)),
				at(70, ft.Event{Kind: ft.EventOperator, Host: "a", Milestone: ft.MilestoneForgotten}),
				at(80, ft.Event{Kind: ft.EventPair, Pair: "db", Milestone: ft.MilestoneUnprotected}),
			},
			want: []string{"loss of a, open false, events [1 3]", "0 a is lost, and had a replica of db", "70 a is forgotten", "80 db is unprotected or deleted by an operator"},
		},
		{
			name:   "a guest that is shut off",
			events: []ft.Event{at(0, lost("a", db, web)), at(5, back("a")), at(8, protected("web")), at(9, ft.Event{Kind: ft.EventPair, Pair: "db", Milestone: ft.MilestoneProtected, Caveat: true})},
			want: []string{
				"loss of a, open false, events [1 2 3 4]", "0 a is lost, and ran web and had a replica of db", "5 a is online again",
				"9 web is protected again; db is shut off, with all replicas complete again",
			},
		},
		{
			name:   "no host is lost",
			events: []ft.Event{at(0, back("a")), at(1, failover("web", "a", "b", ft.OutcomeDone))},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i := range tt.events {
				tt.events[i].Seq = uint64(i + 1)
			}
			var got []string
			for _, in := range Of(tt.events) {
				got = append(got, fmt.Sprintf("%s, open %v, events %v", in.Title, in.Open(), in.Events))
				for _, s := range in.Timeline {
					got = append(got, fmt.Sprintf("%.0f %s", s.At.Sub(start).Seconds(), s.Text))
				}
				got = append(got, in.Remaining()...)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestASiteFailureDoesNotJoinAnEarlierLossThatIsOver(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(1000+s, 0) }
	events := []ft.Event{
		{At: at(0), Host: "c", Presence: ft.PresenceLost},
		{At: at(8), Host: "c", Presence: ft.PresenceBack},
		{At: at(90), Host: "a", Presence: ft.PresenceLost, Since: at(20)},
		{At: at(92), Host: "a", Presence: ft.PresenceBack},
		{At: at(95), Host: "c", Presence: ft.PresenceLost, Since: at(20)},
	}
	if got := Of(events); len(got) != 2 || got[0].Title != "loss of c" || got[1].Title != "loss of a, c at this time or later" {
		t.Errorf("got %+v, want the loss of c, and then that of a and c", got)
	}
}
