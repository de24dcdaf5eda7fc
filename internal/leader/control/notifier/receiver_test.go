package notifier

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Each step is what is wrong at a second, and the message that follows: +began -over.
func TestWhatAReceiverIsNotifiedOf(t *testing.T) {
	const (
		same  = "pair/web/non-compliant"
		alone = "pair/web/unprotected"
		disk  = "alarm/host-b/disk"
		cert  = "alarm/host-b/certificate"
	)
	type step struct {
		at   int
		now  string
		want string
	}
	for _, tt := range []struct {
		name, form, told string
		full             bool // the ledger cannot store anything
		steps            []step
	}{
		{name: "a problem that passes", steps: []step{{0, same, ""}, {20, "", ""}, {40, "", ""}}},
		{name: "a pair gets worse", told: same, steps: []step{{0, alone, ""}, {20, alone, ""}, {30, alone, "+" + alone}, {40, alone, ""}, {50, "", "-" + alone}}},
		{name: "a pair gets worse for a moment", told: same, steps: []step{{0, alone, ""}, {20, "", "-" + same}, {40, "", ""}}},
		{name: "one of a host's alarms ends", told: disk + " " + cert, steps: []step{{0, cert, "-" + disk}, {40, cert, ""}, {50, "", "-" + cert}}},
		{name: "a ledger that stores nothing", full: true, steps: []step{{0, disk, ""}, {30, disk, "+" + disk}, {40, disk, ""}, {99, disk, ""}, {100, "", "-" + disk}, {110, "", ""}, {120, disk, ""}, {150, disk, "+" + disk}}},
		{name: "Alertmanager", form: "alertmanager", told: same + " " + disk, steps: []step{
			{0, same + " " + disk, "+" + same + " +" + disk},
			{59, same + " " + disk, ""},
			{60, same + " " + disk, "+" + same + " +" + disk},
			{70, alone + " " + disk, "+" + disk + " -" + same},
			{100, alone + " " + disk, "+" + alone + " +" + disk},
			{110, "", "-" + alone + " -" + disk},
			{300, "", ""},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := receiver{cfg: ft.Receiver{Form: tt.form, After: 30 * time.Second}, firstSeenAt: map[string]time.Time{}}
			ledger := strings.Fields(tt.told)
			for _, s := range tt.steps {
				var now []ft.Condition
				for _, key := range strings.Fields(s.now) {
					now = append(now, ft.Condition{Key: key})
				}
				at := time.Unix(int64(1e9+s.at), 0)
				m, told := r.nextMessage(now, ledger, at)
				var got []string
				for _, is := range m.Began {
					got = append(got, "+"+is.Key)
				}
				for _, key := range m.Over {
					got = append(got, "-"+key)
				}
				if !slices.Equal(got, strings.Fields(s.want)) {
					t.Errorf("after %d s: got %q, want %q", s.at, got, s.want)
				}
				if len(got) == 0 {
					continue
				}
				r.recordSent(told, ledger, at)
				if r.uncommitted != nil && !tt.full {
					ledger, r.uncommitted = r.uncommitted.keys, nil
				}
			}
		})
	}
}

// What another leader has written counts more than what this one remembers.
func TestAnotherLeaderHasSentAMessage(t *testing.T) {
	r := receiver{firstSeenAt: map[string]time.Time{}}
	now := []ft.Condition{{Key: "alarm/host-b/disk"}}
	for i, ledger := range [][]string{nil, {"host/host-c/dead"}} {
		m, told := r.nextMessage(now, ledger, time.Unix(1e9, 0))
		if got := fmt.Sprint(len(m.Began), m.Over); got != fmt.Sprint(1, ledger) {
			t.Errorf("message %d: %s", i, got)
		}
		r.recordSent(told, ledger, time.Unix(1e9, 0))
	}
}

// A dead host is critical only until its guests are protected again.
func TestAProblemThatBecomesLessSevereIsNotOver(t *testing.T) {
	r := receiver{cfg: ft.Receiver{Severity: ft.SeverityCritical}, firstSeenAt: map[string]time.Time{}}
	known := []string{"host/host-c/dead"}
	m, stillKnown := r.nextMessage([]ft.Condition{{Key: known[0]}, {Key: "alarm/host-b/disk"}}, known, time.Unix(1e9, 0))
	if len(m.Began)+len(m.Over) > 0 || fmt.Sprint(stillKnown) != fmt.Sprint(known) {
		t.Errorf("got %+v and %v, want no message and %v", m, stillKnown, known)
	}
	if m, _ := r.nextMessage(nil, known, time.Unix(1e9, 0)); len(m.Over) != 1 {
		t.Errorf("got %+v, want the end of the problem", m)
	}
}
