package ft

import (
	"errors"
	"slices"
	"testing"
)

func TestTheTextOfAReason(t *testing.T) {
	stuck := &ReasonKind{Code: "stuck", Text: "{guest} is stuck on {host}", Remedy: "run `ftctl failover {guest} --to {other}`, or check {host}"}
	for guest, want := range map[string]string{
		"web":        "run ftctl failover web --to host-b, or check host-a",
		"my web":     "run ftctl failover 'my web' --to host-b, or check host-a",
		"-web":       "run ftctl failover --to host-b -- -web, or check host-a",
		"`{other}%s": "run ftctl failover '`{other}%s' --to host-b, or check host-a",
	} {
		r := stuck.With(guest, HostID("host-a"), "host-b")
		if got := r.String(); got != guest+" is stuck on host-a" {
			t.Errorf("the text is %q", got)
		}
		if got := r.Remedy(); got != want {
			t.Errorf("the remedy is %q, want %q", got, want)
		}
	}
}

func TestAReasonHasTheCodesOfItsParts(t *testing.T) {
	dead, refused := &ReasonKind{Code: "dead", Text: "{host} is dead"}, &ReasonKind{Code: "refused", Text: "it cannot move: {why}"}
	r := refused.With(JoinReasons("; ", dead.With("a"), Reason{}, ReasonOf(errors.New("no {route}")), dead.With("b")))
	if got, want := r.String(), "it cannot move: a is dead; no {route}; b is dead"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := r.Fault(FaultRefused).ReasonCodes; !slices.Equal(got, []string{"refused", "dead"}) || !r.Has(dead) {
		t.Errorf("the codes are %q", got)
	}
	if none := JoinReasons("; ", Verbatim(""), ReasonOf(nil)); !none.IsZero() || none.String() != "" {
		t.Errorf("got %q, want no reason", none)
	}
}

func TestTheFirstClauseOfAReason(t *testing.T) {
	off := &ReasonKind{Code: "off", Text: "{guest} is off; nobody has stopped it"}
	down := &ReasonKind{Code: "down", Text: "it is down, because {why}, and waits"}
	for want, r := range map[string]Reason{
		"":                                    {},
		"a;b is off":                          off.With("a;b"),
		"it is down, because web is off":      down.With(off.With("web")),
		"it is down, because of x, and waits": JoinReasons("; ", down.With(Verbatim("of x")), off.With("web")),
	} {
		if got := r.FirstClause(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAReplicaThatHasJustBeenNamedIsNotNamedAgain(t *testing.T) {
	gone := &ReasonKind{Code: "gone", Text: "its replica on {host} is gone", OfReplica: "it is gone"}
	both := JoinReasons("; ", gone.With(HostID("a")), gone.With(HostID("b")))
	if got, want := both.OfReplicaOn("b"), "its replica on a is gone; it is gone"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAReportedReasonKeepsItsCode(t *testing.T) {
	full := &ReasonKind{Code: "full", Text: "{host} is full"}
	if r := Reported("full", "a {host} is full"); !r.Has(full) || r.String() != "a {host} is full" {
		t.Errorf("got %q with the codes %q", r, r.Codes())
	}
	if Reported("", "a is full").Has(full) {
		t.Error("a text without a code has a kind")
	}
}
