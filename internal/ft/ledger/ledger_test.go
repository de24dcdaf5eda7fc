package ledger

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// book applies entries one minute apart, all in term 3.
type book struct {
	t      *testing.T
	ledger Ledger
	at     time.Time
}

func newBook(t *testing.T) *book { return &book{t: t, at: noon} }

func (b *book) apply(e Entry) error {
	e.Term, e.Leader, e.At = 3, "host-a", b.at
	b.at = b.at.Add(time.Minute)
	return b.ledger.Apply(3, e)
}

func (b *book) must(entries ...Entry) {
	b.t.Helper()
	for _, e := range entries {
		if err := b.apply(e); err != nil {
			b.t.Fatalf("%v: %v", e.Kind, err)
		}
	}
}

// story returns the texts of the events, except those about a new leader.
func (b *book) story() []string {
	var out []string
	for _, e := range b.ledger.Events {
		if e.Kind != ft.EventLeader {
			out = append(out, strings.TrimSpace(e.Text+" "+e.By))
		}
	}
	return out
}

func (b *book) wantStory(want ...string) {
	b.t.Helper()
	if diff := cmp.Diff(b.story(), want); diff != "" {
		b.t.Errorf("events (-got +want):\n%s", diff)
	}
}

func ann(reason string) ft.AuditInfo { return ft.AuditInfo{By: "ann@host-a", Reason: reason} }

func twoMoves() *ft.Run {
	return &ft.Run{Plan: ft.Plan{ID: "p-1", Moves: []ft.Move{
		{ID: 1, Pair: "vm-1", Domain: "vm-1s", From: "host-b", To: "host-c"},
		{ID: 2, Pair: "vm-5", Domain: "vm-5s", From: "host-c", To: "host-b"},
	}}}
}

const run1 = "p-1#3.1"

func intent(move, attempt int) Entry {
	return Entry{Kind: EntryIntent, RunName: run1, Move: move, Attempt: attempt}
}

func result(move int, phase ft.MovePhase, detail string) Entry {
	return Entry{Kind: EntryResult, RunName: run1, Move: move, Phase: phase, Detail: detail}
}

func TestLedgerTellsARun(t *testing.T) {
	b := newBook(t)
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), result(1, ft.MoveWaiting, "no route to host"), intent(1, 2), result(1, ft.MoveDone, ""),
		Entry{Kind: EntryCancel, RunName: run1, AuditInfo: ann("switch replaced")}, result(2, ft.MoveSkipped, "cancelled"),
		Entry{Kind: EntryEnd, RunName: run1, Outcome: ft.RunCancelled})
	b.wantStory("plan p-1 starts: 2 moves, auto",
		"move 1 vm-1s host-b -> host-c: starts",
		"move 1 vm-1s host-b -> host-c: failed, will be tried again; no route to host",
		"move 1 vm-1s host-b -> host-c: starts, attempt 2",
		"move 1 vm-1s host-b -> host-c: done",
		"plan p-1 is cancelled, running migrations continue ann@host-a",
		"move 2 vm-5s host-c -> host-b: skipped; cancelled",
		"plan p-1: cancelled")
	r := b.ledger.Run
	if r.Moves[0].Started != noon.Add(3*time.Minute) || r.Moves[0].Ended != noon.Add(4*time.Minute) || r.Ended != noon.Add(7*time.Minute) {
		t.Errorf("times of move 1 %v to %v, of the run to %v: want those of their entries", r.Moves[0].Started, r.Moves[0].Ended, r.Ended)
	}
	if first := b.ledger.Events[0]; first.Seq != 1 || b.ledger.Events[len(b.ledger.Events)-1].Seq != uint64(len(b.ledger.Events)) {
		t.Errorf("events are numbered from %d to %d, want from 1 without gaps", first.Seq, b.ledger.Events[len(b.ledger.Events)-1].Seq)
	}
}

// An entry that the ledger rejects leaves it unchanged.
func TestLedgerRefuses(t *testing.T) {
	running := []Entry{{Kind: EntryRun, Run: twoMoves()}, intent(1, 1)}
	tests := []struct {
		name  string
		entry Entry
		want  string
	}{
		{"a second run", Entry{Kind: EntryRun, Run: twoMoves()}, "already"},
		{"an attempt that skips one", intent(2, 2), "attempt 0"},
		{"an intent that is open", intent(1, 1), "it is intent"},
		{"to skip what is under way", result(1, ft.MoveSkipped, ""), "it is intent"},
		{"to fail what was never tried", result(2, ft.MoveFailed, ""), "it is waiting"},
		{"an end with open moves", Entry{Kind: EntryEnd, RunName: run1, Outcome: ft.RunDone}, "move 1 is intent"},
		{"another run's result", Entry{Kind: EntryResult, RunName: "p-1#2.1", Move: 1, Phase: ft.MoveDone}, "it is not running"},
		{"another run's cancel", Entry{Kind: EntryCancel, RunName: "p-9"}, "it is not running"},
		{"a cordon of nothing", Entry{Kind: EntryCordon}, "no target"},
		{"a kind of another version", Entry{Kind: 99}, "unknown kind"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBook(t)
			b.must(running...)
			before := b.ledger.Clone()
			err := b.apply(tt.entry)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want one with %q", err, tt.want)
			}
			if diff := cmp.Diff(b.ledger, before); diff != "" {
				t.Errorf("the ledger has changed (-got +want):\n%s", diff)
			}
		})
	}
	var l Ledger
	if err := l.Apply(4, Entry{Kind: EntryResume, Term: 3}); !errors.Is(err, ErrStaleTerm) {
		t.Errorf("entry of term 3 committed in term 4: %v, want %v", err, ErrStaleTerm)
	}
}

// A run that has ended with RunPartly can still be cancelled, so that no other run follows it.
func TestCancelOfWhatEndedPartly(t *testing.T) {
	b := newBook(t)
	cancel := Entry{Kind: EntryCancel, RunName: run1, Abort: true, AuditInfo: ann("not today")}
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), result(1, ft.MoveFailed, "busy"), result(2, ft.MoveSkipped, "no"),
		Entry{Kind: EntryEnd, RunName: run1, Outcome: ft.RunPartly}, cancel, cancel)
	b.wantStory("plan p-1 starts: 2 moves, auto", "move 1 vm-1s host-b -> host-c: starts", "move 1 vm-1s host-b -> host-c: failed; busy",
		"move 2 vm-5s host-c -> host-b: skipped; no", "plan p-1: partly", "plan p-1 is cancelled: no other plan follows it ann@host-a")
	if r := b.ledger.Run; r.Outcome != ft.RunPartly || r.Cancel == nil || r.Cancel.Reason != "not today" {
		t.Errorf("run %v, %+v: want it partly as before, with the operator's reason", r.Outcome, r.Cancel)
	}
	b = newBook(t)
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), result(1, ft.MoveDone, ""), intent(2, 1), result(2, ft.MoveDone, ""), Entry{Kind: EntryEnd, RunName: run1, Outcome: ft.RunDone})
	if err := b.apply(cancel); err == nil {
		t.Error("a run that is done was cancelled")
	}
}

func TestGivenUpBetweenTwoAttempts(t *testing.T) {
	b := newBook(t)
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), result(1, ft.MoveWaiting, "busy"), result(1, ft.MoveFailed, "given up"))
	if p := b.ledger.Run.Moves[0].Phase; p != ft.MoveFailed {
		t.Errorf("phase %v, want failed", p)
	}
}

// Guarantee 9: if a leader decides before it hears of an operator's command, no move starts after the
// command, because the ledger rejects the intent.
func TestNoMoveStartsAfterTheOperatorsCommand(t *testing.T) {
	pause := Entry{Kind: EntryPause, Until: noon.Add(time.Hour), AuditInfo: ann("")}
	open := []Entry{intent(1, 1), result(1, ft.MoveWaiting, "busy")}
	tests := []struct {
		name  string
		said  []Entry
		later time.Duration
		entry Entry
		want  string // empty: it is accepted
	}{
		{"cancelled", []Entry{{Kind: EntryCancel, RunName: run1}}, 0, intent(2, 1), "cancelled"},
		{"cancelled, a further attempt", append(open, Entry{Kind: EntryCancel, RunName: run1}), 0, intent(1, 2), "cancelled"},
		{"paused", []Entry{pause}, 0, intent(2, 1), "paused by ann@host-a"},
		{"the pause is over", []Entry{pause}, 2 * time.Hour, intent(2, 1), ""},
		{"the destination is cordoned", []Entry{{Kind: EntryCordon, Target: "host-c", AuditInfo: ann("")}}, 0, intent(1, 1), "host-c is cordoned"},
		{"another host is cordoned", []Entry{{Kind: EntryCordon, Target: "host-x", AuditInfo: ann("")}}, 0, intent(1, 1), ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBook(t)
			b.must(Entry{Kind: EntryRun, Run: twoMoves()})
			b.must(tt.said...)
			b.at = b.at.Add(tt.later)
			err := b.apply(tt.entry)
			if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("error %v, want %q", err, tt.want)
			}
		})
	}
	t.Run("what is open is taken over all the same", func(t *testing.T) {
		b := newBook(t)
		b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), Entry{Kind: EntryCancel, RunName: run1}, pause)
		e := intent(1, 1)
		e.Term = 9
		if err := b.ledger.Apply(9, e); err != nil {
			t.Error(err)
		}
	})
}

// A host stays forgotten until it is back. Each change creates one event.
func TestForgottenHosts(t *testing.T) {
	b := newBook(t)
	forget, back := Entry{Kind: EntryForgetHost, Target: "host-c", AuditInfo: ann("burnt")}, Entry{Kind: EntryHostBack, Target: "host-c"}
	b.must(back, forget, forget)
	if s := b.ledger.Controls; !s.Forgot("host-c") || s.Forgot("host-b") || s.Cordoned("host-c") {
		t.Errorf("controls %+v, want host-c forgotten alone", s)
	}
	b.must(back, back)
	if s := b.ledger.Controls; s.Forgot("host-c") {
		t.Errorf("controls %+v after it is back", s)
	}
	b.wantStory("host-c is forgotten, because it is gone for good ann@host-a", "host-c, which was forgotten, is back")
}

// An operator may repeat a command: nothing changes, and there is no second event.
func TestControls(t *testing.T) {
	b := newBook(t)
	cordon := Entry{Kind: EntryCordon, Target: "host-c", AuditInfo: ann("fan")}
	drain := Entry{Kind: EntryDrain, Target: "rack=p1/fd2", AuditInfo: ann("power")}
	b.must(cordon, cordon, drain, drain,
		Entry{Kind: EntryPause, Until: noon.Add(2 * time.Hour), AuditInfo: ann("upgrade")},
		Entry{Kind: EntryUncordon, Target: "host-b", AuditInfo: ann("")}) // was not cordoned
	s := b.ledger.Controls
	if !s.Cordoned("host-c") || s.Cordoned("host-b") {
		t.Errorf("cordons %v, want host-c alone", s.Cordons)
	}
	for _, tt := range []struct {
		labels ft.Labels
		want   bool
	}{{ft.Labels{Pod: "p1", Rack: "fd2"}, true}, {ft.Labels{Pod: "p2", Rack: "fd2"}, false}, {ft.Labels{}, false}} {
		if got := s.Draining("host-x", tt.labels); got != tt.want {
			t.Errorf("host with %+v is draining: %v, want %v", tt.labels, got, tt.want)
		}
	}
	if got := s.Pause.String(); got != "paused by ann@host-a until 14:00 UTC (1 Mar): upgrade" {
		t.Errorf("pause %q", got)
	}
	if s.Pause.Over(noon.Add(2*time.Hour-1)) || !s.Pause.Over(noon.Add(2*time.Hour)) {
		t.Error("the pause must end at its time, and not before")
	}
	if forever := (&ft.Pause{}); forever.Over(noon.AddDate(9, 0, 0)) {
		t.Error("a pause without end has ended")
	}
	b.must(Entry{Kind: EntryResume}, Entry{Kind: EntryResume}, Entry{Kind: EntryUndrain, Target: "rack=p1/fd2", AuditInfo: ann("")},
		Entry{Kind: EntryUncordon, Target: "host-c", AuditInfo: ann("")})
	if diff := cmp.Diff(b.ledger.Controls, ft.Controls{Cordons: []ft.Control{}, Drains: []ft.Control{}}); diff != "" {
		t.Errorf("controls (-got +want):\n%s", diff)
	}
	b.wantStory("cordon host-c ann@host-a", "drain rack=p1/fd2 ann@host-a", "paused by ann@host-a until 14:00 UTC (1 Mar): upgrade ann@host-a",
		"the pause has expired", "undrain rack=p1/fd2 ann@host-a", "uncordon host-c ann@host-a")
}

func TestCancelTwiceAddsTheAbortOnly(t *testing.T) {
	b := newBook(t)
	cancel := func(abort bool, by string) Entry {
		return Entry{Kind: EntryCancel, RunName: run1, Abort: abort, AuditInfo: ft.AuditInfo{By: by}}
	}
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, cancel(false, "ann"), cancel(false, "bob"), cancel(true, "eve"), cancel(false, "ann"))
	if c := b.ledger.Run.Cancel; c.By != "eve" || !c.Abort {
		t.Errorf("cancelled by %s, abort %v: want eve's abort to stand", c.By, c.Abort)
	}
	b.wantStory("plan p-1 starts: 2 moves, auto", "plan p-1 is cancelled, running migrations continue ann", "plan p-1 is cancelled, running migrations are aborted eve")
}

func TestPlansAreKeptByIDAndBounded(t *testing.T) {
	b := newBook(t)
	for i := range plansMax + 2 {
		b.must(Entry{Kind: EntryPlan, Plan: &ft.StoredPlan{Plan: ft.Plan{ID: fmt.Sprintf("p-%d", i)}}, AuditInfo: ann("")})
	}
	b.must(Entry{Kind: EntryPlan, Plan: &ft.StoredPlan{Plan: ft.Plan{ID: "p-2"}}, AuditInfo: ft.AuditInfo{By: "bob"}})
	if n := len(b.ledger.Plans); n != plansMax {
		t.Errorf("%d plans, want %d", n, plansMax)
	}
	if p := b.ledger.Stored("p-2"); p == nil || p.Stored.By != "bob" || b.ledger.Plans[plansMax-1].Plan.ID != "p-2" {
		t.Errorf("plan p-2: %+v, want bob's, at the end", p)
	}
	if b.ledger.Stored("p-1") != nil {
		t.Error("the oldest plan is still there")
	}
}

func TestRecordCountsSecondsOfEachStatus(t *testing.T) {
	b := newBook(t)
	see := func(status ft.PairCompliance, c ft.Compliance) Entry {
		return Entry{Kind: EntryObserved, Pairs: []ft.PairChange{{Pair: "vm-1", Status: status, Reason: "both halves in rack fd1"}}, Summary: &c}
	}
	good, bad := ft.Compliance{Pairs: 1, Compliant: 1}, ft.Compliance{Pairs: 1, NonCompliant: 1}
	b.must(see(ft.PairCompliant, good), see(ft.PairNonCompliant, bad), see(ft.PairNonCompliant, bad), see(ft.PairUnprotected, ft.Compliance{Pairs: 1, Unprotected: 1}), see(ft.PairCompliant, good))
	want := ft.PairExposure{Pair: "vm-1", Status: ft.PairCompliant, Since: noon.Add(4 * time.Minute), NonCompliantS: 120, UnprotectedS: 60}
	if diff := cmp.Diff(b.ledger.Compliance.Pairs, []ft.PairExposure{want}); diff != "" {
		t.Errorf("exposure (-got +want):\n%s", diff)
	}
	if n := len(b.ledger.Compliance.Samples); n != 4 {
		t.Errorf("%d samples, want 4: one a change", n)
	}
	b.wantStory("vm-1 is non-compliant: both halves in rack fd1", "vm-1 is unprotected: both halves in rack fd1", "vm-1 is compliant: both halves in rack fd1")
	// A leader whose clock is behind does not subtract time.
	if got := (ft.PairExposure{Status: ft.PairUnprotected, Since: noon}).At(noon.Add(-time.Hour)).UnprotectedS; got != 0 {
		t.Errorf("%d s unprotected by a clock that went back, want 0", got)
	}
	b.must(Entry{Kind: EntryObserved, Groups: []ft.PairChange{{Pair: "db", Status: ft.PairCompliant}}})
	b.must(Entry{Kind: EntryObserved, Groups: []ft.PairChange{{Pair: "db", Status: ft.PairNonCompliant, Reason: "2 of 3 in rack r1"}}})
	if e := b.ledger.Events[len(b.ledger.Events)-1]; e.Group != "db" || e.Pair != "" || e.Kind != ft.EventPair || e.Text != "group db is non-compliant: 2 of 3 in rack r1" {
		t.Errorf("event of a group: %+v", e)
	}
	if g := b.ledger.Compliance.Groups; len(g) != 1 || g[0].Status != ft.PairNonCompliant {
		t.Errorf("record of groups: %+v", g)
	}
	b.must(Entry{Kind: EntryObserved, Groups: []ft.PairChange{{Pair: "db", Gone: true}}})
	b.must(Entry{Kind: EntryObserved, Pairs: []ft.PairChange{{Pair: "vm-1", Gone: true}, {Pair: "vm-7", Gone: true}}})
	if len(b.ledger.Compliance.Pairs) != 0 {
		t.Errorf("%v, want none", b.ledger.Compliance.Pairs)
	}
}

// A clone does not change when entries are applied to the ledger.
func TestCloneIsNotChangedByApply(t *testing.T) {
	b := newBook(t)
	b.must(Entry{Kind: EntryRun, Run: twoMoves()}, intent(1, 1), Entry{Kind: EntryCordon, Target: "host-c"})
	clone, again := b.ledger.Clone(), b.ledger.Clone()
	want := fmt.Sprintf("%+v %+v", clone, *clone.Run)
	b.must(result(1, ft.MoveDone, ""), Entry{Kind: EntryCordon, Target: "host-b"}, Entry{Kind: EntryCancel, RunName: run1}, Entry{Kind: EntryPause})
	if got := fmt.Sprintf("%+v %+v", again, *again.Run); strings.ReplaceAll(got, fmt.Sprintf("%p", again.Run), "") != strings.ReplaceAll(want, fmt.Sprintf("%p", clone.Run), "") {
		t.Errorf("the clone has changed:\n%s\n%s", got, want)
	}
}

func TestLeaderChangeIsAnEvent(t *testing.T) {
	var l Ledger
	for _, e := range []Entry{{Term: 1, Leader: "host-a"}, {Term: 1, Leader: "host-a"}, {Term: 2, Leader: "host-b"}} {
		e.Kind, e.Target = EntryCordon, "host-c"
		if err := l.Apply(e.Term, e); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, e := range l.Events {
		if e.Kind == ft.EventLeader {
			got = append(got, e.Text)
		}
	}
	if diff := cmp.Diff(got, []string{"host-a leads (term 1)", "host-b leads (term 2)"}); diff != "" {
		t.Errorf("events (-got +want):\n%s", diff)
	}
}
