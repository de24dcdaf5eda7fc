package report

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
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
	case !r.RecordedFrom.Before(r.To) && len(r.Guests) == 0:
		return fmt.Sprintf("Nothing is recorded for this time. The record begins at %s.", zoned(r.RecordedFrom))
	case len(r.Guests) == 0:
		return "Nothing is recorded for this time."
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

// Downtime describes the total of the outages. It says "never down" only if all of the time is known.
func Downtime(u published.Uptime) string {
	switch {
	case u.DownS > 0:
		return "down for " + unbrokenLength(u.DownS)
	case u.UnknownS > 0, u.Percent == nil:
		return "no outage is recorded"
	}
	return "never down"
}

// Missed formats the number of missed backups. It returns "-" if no backup was taken or missed.
func Missed(b published.BackupCount) string {
	if b.Taken+b.Missed == 0 {
		return "-"
	}
	return atMost(b.Bounded && b.Missed > 0, strconv.FormatInt(b.Missed, 10))
}

// LongestGap formats the longest wait for a restore point.
func LongestGap(b published.BackupCount) string {
	return atMost(b.Bounded && b.LongestGapS > 0, Length(b.LongestGapS))
}

func atMost(isBound bool, amount string) string {
	if isBound {
		return "at most " + amount
	}
	return amount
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

// mayBeLost describes a period with DataLost. The cluster cannot tell whether the guest had written anything that is missing now.
const mayBeLost = "data may be lost"

// Warnings returns the reasons why a guest is listed first.
func Warnings(g *published.ReportedGuest) (all []string) {
	if g.WithoutProtection {
		switch overview.ProtectionLevel(g.Protection) {
		case overview.ProtectionLevelDegraded, overview.ProtectionLevelSyncing, overview.ProtectionLevelSuspended, overview.ProtectionLevelStandbyOnly:
			all = append(all, g.Protection)
		default:
			all = append(all, "no protection")
		}
	}
	if g.WithoutBackups {
		all = append(all, "no backups")
	}
	if g.DataLosses > 0 {
		all = append(all, mayBeLost)
	}
	if hasFailedCheck(g) {
		all = append(all, "check failed")
	}
	switch count := backupTotal(g.Backups); {
	case g.WithoutBackups, count.Missed == 0:
	case count.Bounded:
		all = append(all, "backups may be missed")
	default:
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
	switch {
	case g.PartOf != "":
		parts = append(parts, "before it joined the pair "+g.PartOf)
	case g.Deleted && g.ID == uptime.PairID(g.Name):
		parts = append(parts, "no longer a pair")
	case g.Deleted:
		parts = append(parts, "deleted")
	}
	return strings.Join(parts, ", ")
}

// Outage describes a period that counts against a guest's availability, or in which the guest may have lost data.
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
		o := Outage{ReportedPeriod: p, Lasted: atMost(p.Bounded, Length(p.Seconds)), Data: "no data lost", Why: p.Cause}
		if p.Ongoing {
			o.Lasted += " so far"
		}
		switch {
		case p.DataLost:
			o.Data = mayBeLost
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
