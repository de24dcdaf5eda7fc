package ft

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/enum"
)

// Severity says how urgent a condition is. The zero value is SeverityWarning.
type Severity uint8

// The severities.
const (
	SeverityWarning  Severity = iota // can wait until the morning
	SeverityCritical                 // a guest is down, or would be after the next failure
)

var severityNames = enum.Names{"warning", "critical"}

func (s Severity) String() string { return severityNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts warning and critical.
func (s *Severity) UnmarshalText(b []byte) error { return enum.Parse(severityNames, "severity", b, s) }

// The kinds of conditions.
const (
	ConditionPair        = "pair"
	ConditionGroup       = "group"
	ConditionHost        = "host"
	ConditionAlarm       = "alarm"
	ConditionPlan        = "plan"
	ConditionMaintenance = "maintenance"
	// ConditionUpgrade is only shown. Nobody is notified of it.
	ConditionUpgrade = "upgrade"
)

// ConditionKinds returns the kinds that people are notified of.
func ConditionKinds() []string {
	return []string{ConditionPair, ConditionGroup, ConditionHost, ConditionAlarm, ConditionPlan, ConditionMaintenance}
}

// Condition is a current problem that people can be notified of.
type Condition struct {
	Key  string `json:"key"`  // identifies it, and does not change while it lasts
	Kind string `json:"kind"` // `pair`, `group`, `host`, `alarm`, `plan` or `maintenance`
	// `critical`: a guest is down, or would be with the next failure; `warning`: it can wait until
	// the morning.
	Severity Severity `json:"severity"`
	Host     HostID   `json:"host,omitempty"`  // the host that it is about
	Pair     string   `json:"pair,omitempty"`  // the pair that it is about
	Group    string   `json:"group,omitempty"` // the group that it is about
	Text     string   `json:"text"`            // what is wrong, in a sentence
}

// About returns what a condition is about, from its key. A pair or group has one problem at a time: if
// that gets worse, the key is new, but About is the same. Any other condition is about itself, because
// a host can have several alarms that end one by one.
func About(key string) string {
	kind, _, _ := strings.Cut(key, "/")
	if i := strings.LastIndexByte(key, '/'); i > 0 && (kind == ConditionPair || kind == ConditionGroup) {
		return key[:i]
	}
	return key
}

// Conditions returns everything that is wrong, for notifications and the web page. What is wrong is found before: alarms in
// leader/view.go, pairs in fdmatrix.
func (s *Status) Conditions() (all []Condition) {
	add := func(c Condition, what string) {
		c.Key = strings.Join([]string{c.Kind, cmp.Or(c.Group, c.Pair, string(c.Host)), what}, "/")
		all = append(all, c)
	}
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.State == StateDead {
			add(Condition{Kind: ConditionHost, Severity: SeverityCritical, Host: h.Name, Text: fmt.Sprintf("%s is dead", h.Name)}, "dead")
		}
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if p.Exposed() {
			c := Condition{Kind: ConditionPair, Pair: p.Name, Text: fmt.Sprintf("%s is %v", p.Name, p.Protection.State)}
			if p.Protection.Reason != "" {
				c.Text += ": " + p.Protection.Reason
			}
			add(c, p.Protection.State.String())
		}
		if p.Status == PairCompliant || p.Suspended() {
			continue
		}
		c := Condition{Kind: ConditionPair, Pair: p.Name, Text: fmt.Sprintf("%s is %v", p.Name, p.Status)}
		if p.Critical() {
			c.Severity = SeverityCritical
		}
		if p.Reason != "" {
			c.Text += ": " + p.Reason
		}
		what := p.Status.String()
		if p.Lost != LostNothing {
			what += "-" + p.Lost.String()
		}
		add(c, what)
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Status == PairCompliant {
			continue
		}
		c := Condition{Kind: ConditionGroup, Group: g.Name, Text: fmt.Sprintf("group %s is %v: %s", g.Name, g.Status, g.Reason)}
		if g.Status == PairUnprotected {
			c.Severity = SeverityCritical
		}
		add(c, g.Status.String())
	}
	for _, a := range s.Alarms {
		c := Condition{Kind: ConditionAlarm, Host: a.Host, Pair: a.Pair, Text: a.Text}
		if slices.Contains([]string{AlarmSplitBrain, AlarmRoles, AlarmVoters, AlarmFailover, AlarmHypervisor, AlarmLink}, a.Code) {
			c.Severity = SeverityCritical
		}
		add(c, a.Code)
	}
	if text := s.AwaitingRelay(); text != "" {
		add(Condition{Kind: ConditionUpgrade, Text: text}, "relay")
	}
	if r := s.Run; r != nil && r.Outcome == RunPartly {
		add(Condition{Kind: ConditionPlan, Text: fmt.Sprintf("plan %s: %d of %d moves failed", r.Plan, r.Failed, r.Moves)}, r.Plan)
	}
	if s.Controls != nil && !s.Controls.Maintenance.Over() {
		m := s.Controls.Maintenance
		switch c := (Condition{Kind: ConditionMaintenance, Severity: SeverityCritical}); {
		case m.Phase == MaintenanceStopped:
			c.Text = "the maintenance has stopped: " + m.Detail
			add(c, "stopped")
		case m.Silent(time.Now()): // the clock of another host is good enough for this
			c.Text = fmt.Sprintf("the maintenance has stalled: nothing has been heard from %s since %s; to continue it, run ftctl maintain resume --here on another machine", m.On, m.Seen.Format("15:04 (2 Jan)"))
			add(c, "silent")
		}
	}
	slices.SortStableFunc(all, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Key, b.Key))
	})
	return slices.CompactFunc(all, func(a, b Condition) bool { return a.Key == b.Key })
}

// Notified records the current conditions that a recipient was notified of, by key.
type Notified struct {
	Target string   `json:"target"` // name of the [[notify]]
	Keys   []string `json:"keys"`
}
