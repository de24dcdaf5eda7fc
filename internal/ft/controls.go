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
	Until time.Time `json:"until,omitzero"` // Until is when the pause expires. Omitted if it lasts until an operator resumes.
}

// Over reports whether the pause has expired.
func (p *Pause) Over(now time.Time) bool { return !p.Until.IsZero() && !now.Before(p.Until) }

// String describes the pause in one line: "paused by ann@host-a until 14:30 CET (2 Jan): new switches".
func (p *Pause) String() string {
	s := "paused"
	if p.By != "" {
		s += " by " + p.By
	}
	if !p.Until.IsZero() {
		s += " until " + ZonedDate(p.Until)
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
