package notifier

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/notify"
)

// fakeAlertmanager keeps the alerts of one condition, by their label severity. Its clock is at now.
type fakeAlertmanager struct {
	mu      sync.Mutex
	now     time.Time
	firing  map[string]bool
	strange int // ends of alerts that it never had
}

func (a *fakeAlertmanager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []struct {
		Labels map[string]string
		EndsAt time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&all); err != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	for _, x := range all {
		switch severity := x.Labels["severity"]; {
		case x.EndsAt.After(a.now):
			a.firing[severity] = true
		case a.firing[severity]:
			delete(a.firing, severity)
		default:
			a.strange++
		}
	}
}

// Routes can match the severity, and no alert is left when it changes, or when the clocks differ.
func TestAlertmanagerHasExactlyTheCurrentAlerts(t *testing.T) {
	const key = "pair/web/non-compliant"
	for _, tt := range []struct {
		name   string
		before []string // what another leader has sent
		steps  string   // the severity at each minute; over: none; !: the answer is lost
	}{
		{name: "it passes", steps: "warning warning over"},
		{name: "it gets worse, and better", steps: "warning critical warning over"},
		{name: "an answer is lost", steps: "warning critical! warning over"},
		{name: "another leader has sent it", before: []string{"warning"}, steps: "critical over"},
		{name: "it is over when the leader changes", before: []string{"critical"}, steps: "over"},
		{name: "it is open without a severity label", before: []string{""}, steps: "critical over"},
		{name: "it is over, and has no severity label", before: []string{""}, steps: "over"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			at := time.Unix(1e9, 0)
			am := &fakeAlertmanager{now: at.Add(-time.Hour), firing: map[string]bool{}}
			s := httptest.NewServer(am)
			defer s.Close()
			var ledger []string
			for _, severity := range tt.before {
				am.firing[severity], ledger = true, []string{key}
			}
			r := receiver{cfg: ft.Receiver{Form: "alertmanager"}, firstSeenAt: map[string]time.Time{}}
			for step := range strings.FieldsSeq(tt.steps) {
				at = at.Add(notifyResendInterval)
				severity, lost := strings.CutSuffix(step, "!")
				var now []ft.Condition
				var want []string
				if is := (ft.Condition{Key: key}); is.Severity.UnmarshalText([]byte(severity)) == nil {
					now, want = []ft.Condition{is}, []string{severity}
				}
				m, told := r.nextMessage(now, ledger, at)
				err := r.deliver(m, ledger, func(m notify.Message) error {
					if err := notify.Send(t.Context(), config.Notify{Form: "alertmanager", URL: s.URL}, m); err != nil || !lost {
						return err
					}
					return errors.New("no answer")
				})
				if err == nil {
					r.recordSent(told, ledger, at)
					ledger, r.uncommitted = told, nil
				}
				am.mu.Lock()
				if got := slices.Sorted(maps.Keys(am.firing)); !slices.Equal(got, want) {
					t.Errorf("at %q: firing with severity %q, want %q", step, got, want)
				}
				if am.strange > 0 && tt.before == nil {
					t.Errorf("at %q: alerts were ended that never began", step)
				}
				am.mu.Unlock()
			}
		})
	}
}
