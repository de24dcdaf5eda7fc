package report

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/uptime"
)

// Time formats a time to the second, in the local time zone. Range names that zone.
func Time(t time.Time) string { return t.Local().Format(time.DateTime) }

// Date formats the day of a time in the local time zone.
func Date(t time.Time) string { return t.Local().Format(time.DateOnly) }

// zoned formats a time to the minute, with its zone.
func zoned(t time.Time) string { return t.Local().Format("2006-01-02 15:04 MST") }

// Range names the time that a report covers.
func Range(r *published.Report) string { return zoned(r.From) + " to " + zoned(r.To) }

// Caveat says which part of a report's time is not recorded. It is empty if all of it is.
func Caveat(r *published.Report) string {
	switch {
	case r.RecordedFrom.IsZero():
		return "Nothing is recorded yet."
	case r.RecordedFrom.After(r.From):
		return fmt.Sprintf("The record begins at %s. Earlier time is not counted.", zoned(r.RecordedFrom))
	}
	return ""
}

// Percent formats an availability, or returns "-" if no guest was expected to run.
func Percent(u published.Uptime) string {
	switch {
	case u.Percent == nil:
		return "-"
	case *u.Percent == 100:
		return "100 %"
	}
	return strconv.FormatFloat(*u.Percent, 'f', 3, 64) + " %"
}

// Length formats a number of seconds with its two largest units, such as "3 h 20 min". It returns "-" for zero.
func Length(seconds int64) string {
	units := []struct {
		seconds int64
		name    string
	}{{24 * 60 * 60, "d"}, {60 * 60, "h"}, {60, "min"}, {1, "s"}}
	for i, unit := range units {
		if seconds < unit.seconds {
			continue
		}
		length := fmt.Sprintf("%d %s", seconds/unit.seconds, unit.name)
		if rest := seconds % unit.seconds; rest > 0 && rest >= units[i+1].seconds {
			length += fmt.Sprintf(" %d %s", rest/units[i+1].seconds, units[i+1].name)
		}
		return length
	}
	return "-"
}

// Warnings returns the reasons why a guest is listed first.
func Warnings(g *published.ReportedGuest) (all []string) {
	if g.WithoutProtection {
		switch ft.ProtectionLevel(g.Protection) {
		case ft.ProtectionLevelDegraded, ft.ProtectionLevelSyncing, ft.ProtectionLevelSuspended, ft.ProtectionLevelStandbyOnly:
			all = append(all, g.Protection)
		default:
			all = append(all, "no protection")
		}
	}
	if g.WithoutBackups {
		all = append(all, "no backups")
	}
	if g.DataLosses > 0 {
		all = append(all, "data lost")
	}
	if hasFailedCheck(g) {
		all = append(all, "check failed")
	}
	if !g.WithoutBackups && backupTotal(g.Backups).Missed > 0 {
		all = append(all, "backups missed")
	}
	return all
}

// Remark says why a guest has less time than the report covers. It is empty for most guests.
func Remark(r *published.Report, g *published.ReportedGuest) string {
	var parts []string
	if g.From.After(r.From) && g.From.After(r.RecordedFrom.Add(time.Minute)) {
		parts = append(parts, "recorded since "+Time(g.From))
	}
	if g.Deleted {
		parts = append(parts, "deleted")
	}
	return strings.Join(parts, ", ")
}

// Outage describes a period that counts against a guest's availability, or in which the guest lost data.
type Outage struct {
	published.ReportedPeriod
	Lasted string // Lasted is the length, such as "at most 40 s".
	Data   string // Data says whether data was lost.
	Why    string
}

// Outages returns a guest's outages and its periods of unknown state, oldest first.
func Outages(g *published.ReportedGuest) (all []Outage) {
	for _, p := range g.Periods {
		state := uptime.State(p.State)
		if state != uptime.Down && state != uptime.Unknown && !p.DataLost {
			continue
		}
		o := Outage{ReportedPeriod: p, Lasted: Length(p.Seconds), Data: "no data lost", Why: p.Cause}
		if p.Bounded {
			o.Lasted = "at most " + o.Lasted
		}
		if p.Ongoing {
			o.Lasted += " so far"
		}
		switch {
		case p.DataLost:
			o.Data = "data lost"
		case p.Ongoing, state == uptime.Unknown:
			o.Data = ""
		}
		if state != uptime.Down {
			o.Why = strings.TrimSuffix("state "+p.State+"; "+o.Why, "; ")
		}
		if p.Count > 0 {
			o.Why = strings.TrimSuffix(fmt.Sprintf("the total of %d periods until %s; %s", p.Count, Time(p.To), o.Why), "; ")
		}
		all = append(all, o)
	}
	return all
}

// Share says how many of some restore points have a property, such as "all" or "3".
func Share(n, of int) string {
	switch n {
	case 0:
		return "none"
	case of:
		return "all"
	}
	return strconv.Itoa(n)
}

// Check formats the date and the result of a check, which may be nil.
func Check(c *published.ReportedCheck) string {
	switch {
	case c == nil:
		return "never"
	case c.Problem != "":
		return Date(c.At) + " failed"
	case c.Unconfirmed:
		return Date(c.At) + " not confirmed"
	}
	return Date(c.At)
}

// HasReplica reports whether a guest is of the kind whose replica can be verified and booted.
func HasReplica(g *published.ReportedGuest) bool { return g.Kind == ft.MechanismMirror.String() }
