package notify

import (
	"time"

	"ftagent/internal/ft"
)

// alert is one alert in version 2 of Alertmanager's API.
type alert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations,omitempty"`
	StartsAt    time.Time         `json:"startsAt,omitzero"`
	EndsAt      time.Time         `json:"endsAt"`
}

// alertLifetime is how long Alertmanager keeps an alert firing without an update, for example while there is no leader.
// Normally ftagent resolves the alert explicitly before that.
const alertLifetime = 7 * 24 * time.Hour

// failoverAlertLifetime is how long the alert for a failover fires. It must be longer than Alertmanager's group_interval, which
// is 5 minutes by default.
const failoverAlertLifetime = 15 * time.Minute

// resolvedBackdating is how far the end of a resolved alert is backdated. Alertmanager ignores an end that is in its future, and its
// clock may be behind ours.
const resolvedBackdating = 24 * time.Hour

// alerts converts a message for Alertmanager. Alertmanager identifies an alert by its labels, which include the condition's key
// and severity. When the severity of a condition changes, the alert with the earlier severity must therefore be resolved.
func alerts(m Message) []alert {
	all := []alert{}
	for _, c := range m.Began {
		ends := m.At.Add(alertLifetime)
		if c.Kind == ft.ConditionFailover {
			ends = m.At.Add(failoverAlertLifetime)
		}
		all = append(all, alert{
			Labels: m.labels(c.Key, c.Severity.String()), StartsAt: m.At, EndsAt: ends,
			Annotations: map[string]string{"summary": oneLine(c.Text), "severity": c.Severity.String()},
		})
	}
	end := func(key, severity string) {
		all = append(all, alert{Labels: m.labels(key, severity), EndsAt: m.At.Add(-resolvedBackdating)})
	}
	for _, c := range m.Began {
		for _, severity := range m.earlierSeverities(c.Key) {
			if severity != c.Severity.String() {
				end(c.Key, severity)
			}
		}
	}
	for _, key := range m.resolvedKeys() {
		for _, severity := range m.earlierSeverities(key) {
			end(key, severity)
		}
	}
	return all
}

// earlierSeverities returns the severity labels under which Alertmanager may already have a condition. The empty string stands for
// an alert without a severity label, which may still be open after an upgrade.
func (m Message) earlierSeverities(key string) []string {
	if all, known := m.Labelled[key]; known {
		return all
	}
	return []string{"", ft.SeverityWarning.String(), ft.SeverityCritical.String()}
}

func (m Message) labels(key, severity string) map[string]string {
	l := map[string]string{"alertname": "ftagent", "condition": key}
	if m.Cluster != "" {
		l["cluster"] = m.Cluster
	}
	if severity != "" {
		l["severity"] = severity
	}
	return l
}
