package ft

import (
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
)

// Controls are the cluster-wide settings that operators have made, such as a pause, cordons and drains. They stay in effect
// until an operator removes them, even if the leader changes.
type Controls struct {
	Pause   *Pause    `json:"pause,omitempty"`   // Pause is set while an operator has paused new moves. Omitted otherwise.
	Cordons []Control `json:"cordons,omitempty"` // hosts that receive no new guests, sorted by target
	Drains  []Control `json:"drains,omitempty"`  // hosts and fault domains to be emptied, sorted by target
	// Forgotten lists the hosts that an operator has declared permanently gone, sorted by target. A host is removed when it is
	// seen alive again.
	Forgotten []Control `json:"forgotten,omitempty"`
	// Fenced lists the hosts that were powered off by fencing, sorted by target. A host is removed when it is seen again.
	Fenced []FencedHost `json:"fenced,omitempty"`
	// SwitchOffs lists the lost hosts that the leader is fencing automatically, sorted by target.
	SwitchOffs []SwitchOff `json:"switch_offs,omitempty"`
	// Maintenance is the current or most recent rolling maintenance. Omitted if there was none.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
}

// Pause stops all new moves, manual and automatic.
type Pause struct {
	AuditInfo
	// Until is when the pause expires, whatever the state of the cluster. Omitted unless an operator has given a duration.
	Until time.Time `json:"until,omitzero"`
	// EndsAfter is when a pause ends for which no duration was given. It continues while a host is offline, a QEMU hangs or the
	// primary of a replicated pair is off. Without this time and without `until`, the pause lasts until an operator resumes.
	EndsAfter time.Time `json:"ends_after,omitzero"`
}

// DefaultPause is how long a pause lasts if the operator has not said.
const DefaultPause = 2 * time.Hour

// End returns when the pause is meant to end, or the zero time if it lasts until an operator resumes.
func (p *Pause) End() time.Time {
	if p.Until.IsZero() {
		return p.EndsAfter
	}
	return p.Until
}

// UntilWords returns the words that introduce the result of End in a sentence.
func (p *Pause) UntilWords() string {
	if p.EndsAfter.IsZero() {
		return "until"
	}
	return "until at least"
}

// IsDue reports whether the time EndsAfter has come. The pause is still in effect until the leader has ended it.
func (p *Pause) IsDue(now time.Time) bool { return !p.EndsAfter.IsZero() && !now.Before(p.EndsAfter) }

// Over reports whether the pause has expired.
func (p *Pause) Over(now time.Time) bool { return !p.Until.IsZero() && !now.Before(p.Until) }

// String describes the pause in one line: "paused by ann@host-a until 14:30 CET (2 Jan): new switches".
func (p *Pause) String() string {
	s := "paused"
	if p.By != "" {
		s += " by " + p.By
	}
	if end := p.End(); !end.IsZero() {
		s += " " + p.UntilWords() + " " + ZonedDate(end)
	}
	if p.Reason != "" {
		s += ": " + text.Verbatim(p.Reason)
	}
	return s
}

// Control is an operator's setting for one host. A drain can also apply to a fault domain.
type Control struct {
	Target string `json:"target"` // the host's name, or LEVEL=DOMAIN of a fault domain
	AuditInfo
}

// Cordoned reports whether an operator has cordoned the host.
func (c Controls) Cordoned(host HostID) bool { return hasTarget(c.Cordons, string(host)) }

// Draining reports whether the host is being drained, either by name or as part of a fault domain.
func (c Controls) Draining(host HostID, labels Labels) bool {
	return slices.ContainsFunc(c.Drains, func(d Control) bool { return targetIncludes(d.Target, host, labels) })
}

// Forgot reports whether an operator has declared the host permanently gone.
func (c Controls) Forgot(host HostID) bool { return hasTarget(c.Forgotten, string(host)) }

// targetIncludes reports whether target, which is HOST or LEVEL=DOMAIN, includes the given host. DOMAIN is the full path of the
// fault domain, so a rack with the same name in another pod does not match.
func targetIncludes(target string, host HostID, labels Labels) bool {
	name, domain, isDomain := strings.Cut(target, "=")
	if !isDomain {
		return name == string(host)
	}
	level, err := ParseLevel(name)
	// The name is not a level such as rack, so it is the key of a custom label.
	if err != nil {
		values := labels.More.Values(name)
		return len(values) == 1 && values[0] == domain // A host with two values, such as two power feeds, survives the loss of one of them.
	}
	return domain != "" && labels.Domain(host, level) == Domain(domain)
}

func hasTarget(all []Control, target string) bool {
	return slices.ContainsFunc(all, func(s Control) bool { return s.Target == target })
}
